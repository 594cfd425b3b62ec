// How two nodes prove to each other who they are, before either parses another byte of their connection.
//
//   dialer                                                       acceptor
//     OPEN       who I am, whom I want, a nonce              ──►
//                            ◄──  CHALLENGE  who I am, a nonce
//     PROOF      my proof, what I say of myself              ──►
//                            ◄──  WELCOME    my proof, what I say of myself
//
// The acceptor's answers begin with a verdict; one that is not OK is its last word. A proof is an HMAC (RFC 2104,
// SHA-256) with the cluster's secret over the role of whoever proves, the plane, both nodes and clusters, both
// nonces, and inside TLS the exporter value of that very connection (RFC 9266). So it can be neither replayed nor
// relayed, and a certificate need not be checked. With certificates alone TLS has proved the node's name already.
//
// Invariant: who has proved nothing has heard ids and random bytes, and nothing to try secrets on.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { bytesOfId, idAt, idOfBytes } from '../raft/types.ts';
import type { NodeId } from '../raft/types.ts';
import { Reader, readList, writeList, Writer } from '../wire/bytes.ts';
import { ProtocolError } from '../wire/errors.ts';
import { ID_SIZE } from '../wire/limits.ts';

/**
 * The cluster_id and node_id of nobody. A node that is in no cluster yet shows the first, and asks for the second, since it
 * cannot know who answers at an address. Such a connection carries questions about joining, and nothing else.
 */
export const NOBODY = '0'.repeat(2 * ID_SIZE);

/** Of everything that nodes say to each other on the planes R and B. */
export const PEER_VERSION = 1;

const NONCE_SIZE = 32;
const MAC_SIZE = 32;
const SIDE_SIZE = 2 * ID_SIZE + NONCE_SIZE;

/** u8 version, the dialer's side, id16 of the wanted node. */
export const OPEN_SIZE = 1 + SIDE_SIZE + ID_SIZE;
/** u8 verdict, u8 version, the acceptor's side. */
export const CHALLENGE_SIZE = 2 + SIDE_SIZE;
export const PROOF_SIZE = MAC_SIZE;
/** u8 verdict, the acceptor's proof. */
export const WELCOME_SIZE = 1 + MAC_SIZE;

/** Append only: the numbers go over the wire. */
export const Verdict = { OK: 0, VERSION: 1, OTHER_NODE: 2, OTHER_CLUSTER: 3, WRONG_SECRET: 4, CERTIFICATE: 5, UNKNOWN_NODE: 6, SECOND_PROCESS: 7, OLD_BUILD: 8, OTHER_NAME: 9 } as const;
export type Verdict = (typeof Verdict)[keyof typeof Verdict];

/** What is wrong, and what to do about it: true on whichever side it is read. */
const EXPLANATIONS: Readonly<Record<number, string>> = {
  [Verdict.VERSION]: 'the two nodes run versions that do not understand each other: run the same sidelog on all nodes',
  [Verdict.OTHER_NODE]: 'another node answers at this address: check the addresses of the nodes',
  [Verdict.OTHER_CLUSTER]: 'the two nodes belong to different clusters',
  [Verdict.WRONG_SECRET]: 'the two nodes have different cluster secrets: give all nodes the same --cluster-secret-file',
  [Verdict.CERTIFICATE]: 'the certificate does not name the node that it is used by: it needs the URI sidelog:///node/NAME, and --cluster-ca its authority',
  [Verdict.UNKNOWN_NODE]: 'one of the two nodes does not know the other: this is temporary after a join, but a node that was removed or replaced must rejoin with another, empty --data-dir',
  [Verdict.SECOND_PROCESS]: 'another process runs as the same node, or ran later: of a copied data directory only one may be used',
  [Verdict.OLD_BUILD]:
    'one of the two nodes runs a build from before 0.10 or the last "sidelog upgrade finalize": start it with a newer sidelog',
  [Verdict.OTHER_NAME]: 'the certificate names another node than the data directory belongs to: if volumes or certificates were swapped, give each node its own',
};

export function explainVerdict(verdict: number): string {
  return EXPLANATIONS[verdict] ?? `the other node gives a reason that this version does not know (${verdict})`;
}

export interface Side {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /** 32 unpredictable bytes, used once. */
  readonly nonce: Buffer;
}

export interface Open extends Side {
  readonly version: number;
  readonly wanted: NodeId;
}

export interface Challenge extends Side {
  readonly verdict: number;
  readonly version: number;
}

export function encodeOpen(self: Side, wanted: NodeId): Buffer {
  return Buffer.concat([Buffer.from([PEER_VERSION]), bytesOfSide(self), bytesOfId(wanted)]);
}

/** `bytes` has OPEN_SIZE. */
export function decodeOpen(bytes: Buffer): Open {
  return { version: bytes[0]!, ...sideAt(bytes, 1), wanted: idAt(bytes, 1 + SIDE_SIZE) };
}

export function encodeChallenge(verdict: Verdict, self: Side): Buffer {
  return Buffer.concat([Buffer.from([verdict, PEER_VERSION]), bytesOfSide(self)]);
}

/** `bytes` has CHALLENGE_SIZE. */
export function decodeChallenge(bytes: Buffer): Challenge {
  return { verdict: bytes[0]!, version: bytes[1]!, ...sideAt(bytes, 2) };
}

function bytesOfSide({ clusterId, nodeId, nonce }: Side): Buffer {
  return Buffer.concat([bytesOfId(clusterId), bytesOfId(nodeId), nonce]);
}

function sideAt(bytes: Buffer, at: number): Side {
  const nonceAt = at + 2 * ID_SIZE;
  return { clusterId: idAt(bytes, at), nodeId: idAt(bytes, at + ID_SIZE), nonce: Buffer.from(bytes.subarray(nonceAt, nonceAt + NONCE_SIZE)) };
}

export interface Exchange {
  /** 'R' or 'B' as its byte. */
  readonly plane: number;
  readonly dialer: Side;
  readonly acceptor: Side;
  /** What ties the proof to this TLS connection; empty in plaintext. */
  readonly binding: Buffer;
}

/** What `role` shows to prove that it knows the secret. */
export function proofOf(secret: Buffer, role: 'dialer' | 'acceptor', { plane, dialer, acceptor, binding }: Exchange): Buffer {
  const mac = createHmac('sha256', secret).update(`sidelog ${role} ${String.fromCharCode(plane)}\0`);
  return mac.update(bytesOfSide(dialer)).update(bytesOfSide(acceptor)).update(binding).digest();
}

/** Compares in constant time. Both have PROOF_SIZE. */
export function isSameProof(a: Buffer, b: Buffer): boolean {
  return timingSafeEqual(a, b);
}

/** Whether a certificate's URI, `sidelog://[CLUSTER_ID]/node/NAME`, is of this node. */
export function names(uri: string, clusterId: string, name: string): boolean {
  return uri === `sidelog:///node/${name}` || uri === `sidelog://${clusterId}/node/${name}`;
}

/** What a node says of itself once it has proved that it may. */
export interface Introduction {
  readonly name: string;
  /** Random ids of its process's start and those before it, newest last. */
  readonly starts: readonly string[];
  /** The highest version of a cluster that its build understands; missing = 1. */
  readonly activeVersionMax?: number;
}

/** No introduction is longer. */
export const INTRODUCTION_SIZE_MAX = 4096;

/** str name, list of id16 starts, u32 active_version_max if it is given; a newer version may add to it. */
export function encodeIntroduction({ name, starts, activeVersionMax }: Introduction): Buffer {
  const w = new Writer();
  w.str(name);
  writeList(w, starts, (writer, start) => writer.id16(bytesOfId(start)));
  if (activeVersionMax !== undefined) w.u32(activeVersionMax);
  return w.view();
}

/** Null when it is none. */
export function decodeIntroduction(bytes: Buffer): Introduction | null {
  const r = new Reader(bytes);
  try {
    const name = r.str('name');
    const starts = readList(r, 'starts', (reader) => idOfBytes(reader.id16('start')));
    return starts.length === 0 ? null : { name, starts, ...(r.remaining > 0 && { activeVersionMax: r.u32('active_version_max') }) };
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return null;
  }
}
