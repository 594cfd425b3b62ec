// What a node needs from the other nodes of its cluster, and what is said between them about the catalog.
import type { Command, Outcome } from '../../catalog/commands.ts';
import type { FoundingQuestion } from '../../catalog/founding.ts';
import type { Call } from '../../catalog/meeting.ts';
import type { Id, NodeFacts } from '../../catalog/types.ts';
import { CallError } from '../../peers/calls.ts';
import type { PeerNode, PeerView } from '../../peers/peers.ts';
import type { Transport } from '../../raft/driver/ports.ts';
import type { LogSettings } from '../../replica/settings.ts';
import type { NodeState } from '../../wire/ops.ts';
import { Impairment } from '../impairments.ts';

/** The other nodes (peers/peers.ts). */
export interface ClusterPeers extends Transport {
  readonly doubt: string;
  setNodes(nodes: readonly PeerNode[]): void;
  isAlive(nodeId: Id): boolean;
  startOf(nodeId: Id): string | undefined;
  stateOf(nodeId: Id): NodeState;
  /** Why no entries have passed between this node and that one for seconds; '' = they do. */
  whyApart?(nodeId: Id): string;
  /** The flags of ../impairments.ts; null if the node is not heard, or its release reports none. */
  impairmentsOf?(nodeId: Id): number | null;
  list(): PeerView[];
  unheard(): PeerNode[];
  withdraw(): void;
  /** Rejects with CallError. */
  askAt(address: string, question: Buffer, timeoutMs: number): Promise<Buffer>;
  /** Rejects with CallError. */
  ask(nodeId: Id, topic: number, question: Buffer, timeoutMs: number): Promise<Buffer>;
}

/** False for a node that is not heard, or whose release reports no impairments. */
export function reportsStuckDisk(peers: ClusterPeers, nodeId: Id): boolean {
  return ((peers.impairmentsOf?.(nodeId) ?? 0) & Impairment.DISK_STUCK) !== 0;
}

/**
 * What the catalog's leader is asked for. All of it can be asked again: a command that was applied already, or a log that
 * was made under the same uid, gives the same outcome.
 */
export type CatalogRequest =
  /** Nothing: only how far the catalog is. */
  | { readonly ask: 'read' }
  | { readonly ask: 'command'; readonly command: Command }
  /** The leader chooses the nodes. */
  | { readonly ask: 'create'; readonly uid: Id; readonly name: string; readonly settings: LogSettings }
  | { readonly ask: 'undelete'; readonly uid: Id; readonly newUid: Id; readonly name: string }
  /** The leader knows whether the former node of that name is gone. */
  | { readonly ask: 'join'; readonly node: NodeFacts }
  | { readonly ask: 'remove'; readonly node: string; readonly force: boolean; readonly acceptOneCopy: boolean };

export interface CatalogAnswer {
  /** Who asked waits until its own catalog has applied this entry. */
  readonly index: number;
  readonly outcome: Outcome;
}

export function encodeRequest(request: CatalogRequest): Buffer {
  return Buffer.from(JSON.stringify(request));
}

/** From a node that has proved that it belongs to the cluster, and runs a version that the catalog admits. */
export function decodeRequest(bytes: Buffer): CatalogRequest {
  return JSON.parse(bytes.toString('utf8')) as CatalogRequest;
}

export function encodeAnswer({ index, outcome }: CatalogAnswer): Buffer {
  const sent = outcome.ok ? outcome : { ...outcome, options: { ...outcome.options, logUid: outcome.options.logUid?.toString('hex') } };
  return Buffer.from(JSON.stringify({ index, outcome: sent }));
}

/** Throws CallError when the bytes are no answer. */
export function decodeAnswer(bytes: Buffer): CatalogAnswer {
  try {
    const { index, outcome } = JSON.parse(bytes.toString('utf8')) as { index: number; outcome: Outcome };
    if (outcome.ok || outcome.options.logUid === undefined) return { index, outcome };
    const logUid = Buffer.from(outcome.options.logUid as unknown as string, 'hex');
    return { index, outcome: { ...outcome, options: { ...outcome.options, logUid } } };
  } catch (error) {
    if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error;
    throw new CallError('the answer of the other node cannot be read', true);
  }
}

/** What strangers ask each other; as JSON. To a founding question a member only says that it is one. */
export type JoinQuestion =
  | FoundingQuestion
  | Call
  /** Releases before 0.11 do not send `hasPolicy`. */
  | { readonly kind: 'join'; readonly node: NodeFacts; readonly hasPolicy?: boolean | undefined };

export type JoinAnswer =
  | {
    readonly kind: 'joined';
    readonly clusterId: Id;
    readonly replicaId: number;
    readonly nodes: readonly PeerNode[];
    /** Of a catalog entry that lists the new node. */
    readonly index?: number | undefined;
    /** Of the cluster. */
    readonly activeVersion?: number;
  }
  /** It may ask again: the reason may pass. */
  | { readonly kind: 'refused'; readonly reason: string };
