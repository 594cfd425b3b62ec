// Replaces the heartbeats of idle groups: one digest per pair of nodes and heartbeat interval says which groups both
// sides count as idle. When a side hears nothing, or a different digest, for the shortest election timeout, these
// groups send heartbeats again (core input `peerSilent`).
//
// After a difference the next frame names the groups, so that only those that differ wake up. The messages have the
// head of every message between nodes (raft/codec.ts), with zeros for log_uid and replica ids:
//
//   DIGEST     80  u64 round  u32 count  u32 xor  u32 sum          every heartbeat interval, while there are idle groups
//   DIGEST_ACK 81  u64 round  u8 agrees
//   NAMES      82  u64 round  u32 n  n × { id16 log_uid  u64 leader  u64 follower  u64 term }   after a difference
//   NAMES_ACK  83  u64 round  u32 n  n × { id16 log_uid }           those that are not asleep there
//
// Invariant: a group sleeps on only while both sides count it, with the same replicas and the same term.
import { beginMessage, endMessage, readMessage } from '../raft/codec.ts';
import type { Transport } from '../raft/driver/ports.ts';
import type { RaftSettings } from '../raft/settings.ts';
import { bytesOfId, idOfBytes } from '../raft/types.ts';
import type { Envelope, NodeId } from '../raft/types.ts';
import type { IdleGroup, IdleWatch, WatchedGroup } from '../replica/group/ports.ts';
import type { Reader } from '../wire/bytes.ts';
import { hexId, struct, u32, u64, type Values } from '../wire/layout.ts';
import { isBeatBetween } from './lane.ts';

export interface WatchOptions {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  readonly settings: RaftSettings;
  readonly transport: Transport;
}

/** Groups that this node leads and that are idle at one peer. */
interface Led {
  readonly set: SleepSet;
  round: number;
  answeredRound: number;
  /** When the peer last agreed. */
  heardMs: number;
  /** When the peer last answered, even to disagree. */
  answeredMs: number;
  /** The peer did not agree, so the next frame names the groups. */
  differs: boolean;
}

/** Groups that are asleep here under leaders on one peer. */
interface Followed {
  readonly set: SleepSet;
  heardMs: number;
  /** The round that this node agrees with and has not answered yet; 0 = none. */
  owedRound: number;
}

export class PeerWatch implements IdleWatch {
  /** Told after the groups that a connection to a node has ended. */
  onPeerReset: (nodeId: NodeId) => void = () => {};
  /** How often a group has woken up or was closed. */
  wakeCount = 0;
  readonly #options: WatchOptions;
  readonly #groups = new Map<string, WatchedGroup>();
  readonly #led = new Map<NodeId, Led>();
  readonly #followed = new Map<NodeId, Followed>();
  #tickedMs = 0;
  /** A late tick counts as two here: a pause of this process is no silence of the others (raft/tick.ts). */
  #nowMs = 0;

  constructor(options: WatchOptions) {
    this.#options = options;
  }

  join(logUid: string, group: WatchedGroup): void {
    this.#groups.set(logUid, group);
  }

  /** The connection to a node broke, so its process has probably died. */
  peerReset(nodeId: NodeId): void {
    for (const group of [...this.#groups.values()]) group.peerReset(nodeId);
    this.onPeerReset(nodeId);
  }

  /** A group that this node leads is idle at `nodeId`. */
  idleAt(nodeId: NodeId, sleeper: IdleGroup): void {
    let led = this.#led.get(nodeId);
    if (led === undefined) {
      led = { set: new SleepSet(), round: 0, answeredRound: 0, heardMs: -Infinity, answeredMs: -Infinity, differs: false };
      this.#led.set(nodeId, led);
    }
    led.set.add({ ...sleeper, sinceMs: this.#nowMs });
  }

  busyAt(nodeId: NodeId, logUid: string): void {
    this.#led.get(nodeId)?.set.remove(logUid);
  }

  /** A group is asleep here, under a leader on `nodeId`. */
  asleepUnder(nodeId: NodeId, sleeper: IdleGroup): void {
    let followed = this.#followed.get(nodeId);
    if (followed === undefined) {
      followed = { set: new SleepSet(), heardMs: -Infinity, owedRound: 0 };
      this.#followed.set(nodeId, followed);
    }
    followed.set.add({ ...sleeper, sinceMs: this.#nowMs });
  }

  awake(logUid: string): void {
    this.wakeCount++;
    for (const { set } of this.#followed.values()) set.remove(logUid);
  }

  /** Its replica is closed. */
  forget(logUid: string): void {
    this.#groups.delete(logUid);
    this.awake(logUid);
    for (const { set } of this.#led.values()) set.remove(logUid);
  }

  tick(monotonicMs: number): void {
    const { heartbeatMs, tickMs } = this.#options.settings;
    this.#nowMs += Math.min(monotonicMs - this.#tickedMs, 2 * tickMs);
    const isBeat = isBeatBetween(this.#tickedMs, monotonicMs, heartbeatMs);
    this.#tickedMs = monotonicMs;
    for (const [nodeId, led] of this.#led) {
      if (led.set.count === 0) continue;
      this.#wakeSilent(nodeId, led, led.answeredMs);
      if (led.set.count > 0 && isBeat) this.#speak(nodeId, led);
    }
    for (const [nodeId, followed] of this.#followed) {
      this.#wakeSilent(nodeId, followed);
      if (!isBeat || followed.owedRound === 0) continue;
      this.#send(nodeId, { kind: WatchKind.DigestAck, agrees: true }, followed.owedRound);
      followed.owedRound = 0;
    }
  }

  /** A message of this kind from another node. */
  receive(bytes: Buffer): void {
    const message = decodeWatch(bytes);
    const { clusterId, nodeId } = this.#options;
    if (message === null || message.clusterId !== clusterId || message.toNode !== nodeId) return;
    const { fromNode, round } = message;
    if (message.kind === WatchKind.Digest) this.#heardDigest(fromNode, message.digest, round);
    else if (message.kind === WatchKind.Names) this.#heardNames(fromNode, message.names, round);
    else this.#answered(message);
  }

  /** While the two agree round after round, the answer waits for this node's next beat and shares its packet. */
  #heardDigest(fromNode: NodeId, digest: Digest, round: number): void {
    const followed = this.#followed.get(fromNode);
    const agrees = followed !== undefined && followed.set.equals(digest);
    const mayWait = agrees && this.#nowMs - followed.heardMs < 2 * this.#options.settings.heartbeatMs;
    if (agrees) followed.heardMs = this.#nowMs;
    if (followed !== undefined) followed.owedRound = mayWait ? round : 0;
    if (!mayWait) this.#send(fromNode, { kind: WatchKind.DigestAck, agrees }, round);
  }

  #speak(nodeId: NodeId, led: Led): void {
    led.round++;
    if (!led.differs) return this.#send(nodeId, { kind: WatchKind.Digest, digest: led.set.digest }, led.round);
    led.differs = false;
    const names = led.set.all().map(({ logUid, leader, follower, term }) => ({ logUid, leader, follower, term }));
    this.#send(nodeId, { kind: WatchKind.Names, names }, led.round);
  }

  #heardNames(fromNode: NodeId, names: readonly Name[], round: number): void {
    const followed = this.#followed.get(fromNode);
    const unknown: string[] = [];
    for (const name of names) {
      const sleeper = followed?.set.get(name.logUid);
      const isSame = sleeper !== undefined && sleeper.leader === name.leader && sleeper.follower === name.follower && sleeper.term === name.term;
      if (isSame) sleeper.sinceMs = this.#nowMs;
      else unknown.push(name.logUid);
    }
    this.#send(fromNode, { kind: WatchKind.NamesAck, unknown }, round);
  }

  #answered(message: WatchMessage): void {
    const { fromNode, round, kind } = message;
    const led = this.#led.get(fromNode);
    // Over a slow network several rounds are under way. Each counts once, and none after a later one.
    if (led === undefined || round <= led.answeredRound || round > led.round) return;
    led.answeredRound = round;
    led.answeredMs = this.#nowMs;
    if (kind === WatchKind.DigestAck) {
      if (message.agrees) led.heardMs = this.#nowMs;
      else led.differs = true;
    } else if (kind === WatchKind.NamesAck) {
      for (const sleeper of led.set.all()) sleeper.sinceMs = this.#nowMs;
      for (const logUid of message.unknown) led.set.get(logUid)?.group.peerSilent(fromNode, 0);
    }
  }

  /**
   * Wakes the groups that the peer has not confirmed in time. Its silence counts from its last answer, because a leader
   * would otherwise step down whenever a difference takes long to resolve on a slow network.
   */
  #wakeSilent(nodeId: NodeId, { set, heardMs }: Led | Followed, answeredMs = heardMs): void {
    const nowMs = this.#nowMs;
    const { electionMinMs } = this.#options.settings;
    if (set.count === 0 || nowMs - heardMs < electionMinMs) return;
    for (const { sinceMs, group } of set.all()) {
      if (nowMs - Math.max(sinceMs, heardMs) < electionMinMs) continue;
      group.peerSilent(nodeId, nowMs - Math.max(sinceMs, answeredMs));
    }
  }

  #send(toNode: NodeId, fields: DistributiveFields, round: number): void {
    const { clusterId, nodeId, transport } = this.#options;
    transport.send(toNode, encodeWatch({ clusterId, fromNode: nodeId, toNode, round, ...fields }));
  }
}

type DistributiveFields = WatchMessage extends infer M ? (M extends WatchMessage ? Omit<M, 'clusterId' | 'fromNode' | 'toNode' | 'round'> : never) : never;

export const WatchKind = { Digest: 80, DigestAck: 81, Names: 82, NamesAck: 83 } as const;

/** Kinds from here on concern nodes, not a log. */
export const FIRST_WATCH_KIND = WatchKind.Digest;

const NO_LOG = '0'.repeat(32);
const NAME_SIZE = 40;

const nameCodec = struct({ logUid: hexId, leader: u64, follower: u64, term: u64 });
export type Name = Readonly<Values<typeof nameCodec>>;

const digestCodec = struct({ count: u32, xor: u32, sum: u32 });
export type Digest = Readonly<Values<typeof digestCodec>>;

interface Head {
  readonly clusterId: string;
  readonly fromNode: NodeId;
  readonly toNode: NodeId;
  /** Of the digest that this is, or answers. */
  readonly round: number;
}

export type WatchMessage = Head &
  (
    | { readonly kind: typeof WatchKind.Digest; readonly digest: Digest }
    | { readonly kind: typeof WatchKind.DigestAck; readonly agrees: boolean }
    | { readonly kind: typeof WatchKind.Names; readonly names: readonly Name[] }
    | { readonly kind: typeof WatchKind.NamesAck; readonly unknown: readonly string[] }
  );

export function encodeWatch(message: WatchMessage): Buffer {
  const { clusterId, fromNode, toNode, round, kind } = message;
  const size = kind === WatchKind.Names ? 16 + message.names.length * NAME_SIZE : 64;
  const w = beginMessage(kind, { clusterId, logUid: NO_LOG, from: 0, fromNode, to: 0, toNode, term: 0 }, size);
  w.u64(round);
  switch (kind) {
    case WatchKind.Digest:
      digestCodec.write(w, message.digest);
      break;
    case WatchKind.DigestAck:
      w.u8(message.agrees ? 1 : 0);
      break;
    case WatchKind.Names:
      w.u32(message.names.length);
      for (const name of message.names) nameCodec.write(w, name);
      break;
    case WatchKind.NamesAck:
      w.u32(message.unknown.length);
      for (const logUid of message.unknown) w.id16(bytesOfId(logUid));
      break;
  }
  return endMessage(w);
}

/** Null when this version does not understand the message. */
export function decodeWatch(buffer: Buffer): WatchMessage | null {
  return readMessage(buffer, 0, buffer.length, readFields);
}

function readFields(r: Reader, kind: number, { clusterId, fromNode, toNode }: Envelope): WatchMessage | null {
  const head = { clusterId, fromNode, toNode, round: r.u64('round') };
  switch (kind) {
    case WatchKind.Digest:
      return { kind, ...head, digest: digestCodec.read(r) };
    case WatchKind.DigestAck:
      return { kind, ...head, agrees: r.u8('agrees') !== 0 };
    case WatchKind.Names:
      return { kind, ...head, names: readMany(r, nameCodec.read) };
    case WatchKind.NamesAck:
      return { kind, ...head, unknown: readMany(r, (reader) => idOfBytes(reader.id16('log_uid'))) };
    default:
      return null;
  }
}

/** Each element takes bytes of the message, so the loop ends with the message, whatever the count claims. */
function readMany<T>(r: Reader, readOne: (r: Reader) => T): T[] {
  const count = r.u32('count');
  const list: T[] = [];
  for (let i = 0; i < count; i++) list.push(readOne(r));
  return list;
}

export interface Sleeper extends IdleGroup {
  /** When both sides last agreed on this group by name, or it fell asleep. */
  sinceMs: number;
}

/**
 * The idle groups between two nodes, as one of them counts them: one node leads, the other follows. Two nodes with the
 * same count and digest agree on every group, its replicas and its term.
 */
export class SleepSet {
  readonly #sleepers = new Map<string, Sleeper>();
  #xor = 0;
  #sum = 0;

  get count(): number {
    return this.#sleepers.size;
  }

  get digest(): Digest {
    return { count: this.count, xor: this.#xor, sum: this.#sum };
  }

  get(logUid: string): Sleeper | undefined {
    return this.#sleepers.get(logUid);
  }

  all(): Sleeper[] {
    return [...this.#sleepers.values()];
  }

  add(sleeper: Sleeper): void {
    this.remove(sleeper.logUid);
    this.#sleepers.set(sleeper.logUid, sleeper);
    this.#xor = (this.#xor ^ hashOf(sleeper, 0x811c_9dc5)) >>> 0;
    this.#sum = (this.#sum + hashOf(sleeper, 0x9747_b28c)) >>> 0;
  }

  remove(logUid: string): void {
    const sleeper = this.#sleepers.get(logUid);
    if (sleeper === undefined) return;
    this.#sleepers.delete(logUid);
    this.#xor = (this.#xor ^ hashOf(sleeper, 0x811c_9dc5)) >>> 0;
    this.#sum = (this.#sum - hashOf(sleeper, 0x9747_b28c)) >>> 0;
  }

  equals({ count, xor, sum }: Digest): boolean {
    return count === this.count && xor === this.#xor && sum === this.#sum;
  }
}

/** FNV-1a, with a last step that mixes all bits, over what both sides know of the group. */
function hashOf({ logUid, leader, follower, term }: Sleeper, seed: number): number {
  let hash = seed;
  const text = `${logUid} ${leader} ${follower} ${term}`;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
