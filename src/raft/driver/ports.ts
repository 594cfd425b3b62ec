// What the loop (loop.ts) needs from outside: a log, a place for term and vote, a transport to other nodes, and a sink
// that is told what the core decides. Methods that are synchronous here must stay so, because the loop relies on it.
// The log reports back through the loop's methods `log…`.
import type { Configuration, ConfigEntry } from '../config.ts';
import type { Effects } from '../effects.ts';
import type { LogView } from '../log.ts';
import type { Append, Index, NodeId, ReplicaId, Term } from '../types.ts';

export interface LogPort extends LogView {
  readonly lastIndex: Index;
  /** Grows with each truncation. A completion names the generation in which its write began. */
  readonly generation: number;
  /** Whether the log can be appended to and truncated now. `RaftLoop.logReady` is called when it can again. */
  readonly ready: boolean;
  /** Appends the entry that begins a term. */
  appendNoop(term: Term): void;
  appendConfig(term: Term, config: Configuration): void;
  /** Appends the entries `from … to` out of a message that `inspect` has accepted. */
  appendFrom(message: Append, from: Index, to: Index): void;
  /** Removes the entries after `afterIndex`. `ready` may be false until the truncation has read its place from disk. */
  truncateAfter(afterIndex: Index): void;
  /** The entries' bytes, if they are in memory, valid until the caller returns; null = ask `load`. */
  read(from: Index, to: Index): readonly Buffer[] | null;
  /** The same from disk; null when they cannot be had (damage, compacted away, a failed read). */
  load(from: Index, to: Index): Promise<readonly Buffer[] | null>;
  /**
   * Checks the bytes of an Append: every checksum, and that they are its entries. Returns the configurations among
   * them, or null when anything is wrong.
   */
  inspect(message: Append): readonly ConfigEntry[] | null;
}

export type Stored = 'stored' | 'full' | 'failed';

/** Term and vote of this replica. One `put` at a time; `stored` = synced, in both copies. */
export interface HardStatePort {
  put(term: Term, vote: ReplicaId): Promise<Stored>;
}

/** Ends a turn, whether or not anything was sent. */
export type EndTurn = () => void;

/** Sends a message to a node. It may be lost, delayed, repeated or overtaken; it is never changed. */
export interface Transport {
  send(nodeId: NodeId, message: Buffer): void;
  /**
   * Null: entries may be sent to the node now. Otherwise too much is under way to it, and all logs take turns: resolves
   * when it is the caller's turn, or with null when the connection was lost.
   */
  turn?(nodeId: NodeId): Promise<EndTurn | null> | null;
}

/** How fast a node sends what other replicas have missed, over all its logs. */
export interface Pace {
  /** Counts bytes that were sent. Resolves when more may be, or soon after `isPaced` has become false. */
  after(bytes: number, isPaced: () => boolean): Promise<void>;
}

/** Is told what the core has decided. */
export interface LoopSink {
  /**
   * Called after every input, before `decided`: the core's term, and whether entries are accepted, may have changed.
   */
  changed(): void;
  /** Carries out the effects from the commits on, in their order. They are valid during the call only. */
  decided(effects: Effects): void;
  /** Term or vote could not be stored: because the disk is full (`retry` tries again), or for ever. */
  notStored(full: boolean): void;
}

export interface LoopPorts {
  readonly log: LogPort;
  readonly hardState: HardStatePort;
  readonly transport: Transport;
  readonly pace?: Pace;
  readonly sink: LoopSink;
  /** Runs a task at the end of this turn of the event loop. */
  readonly defer: (task: () => void) => void;
}

/** The transport of a node that takes no others. */
export const NO_PEERS: Transport = { send: () => {} };
