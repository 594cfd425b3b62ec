// The options, events and states of a segmented log. Types and constants only.
import type { Disk, DiskError } from '../index/disk.ts';
import type { SyncGate } from './gates.ts';
import type { HandleCache } from './handles.ts';
import type { SegmentHead } from './head.ts';
import type { SlabPool } from './tail.ts';
import type { WriteJournal } from './write-journal/journal.ts';

/** When an entry counts as durable: after a sync, after the write (synced every `ms`), after the write. */
export type Durability =
  | { readonly mode: 'fsync' }
  | { readonly mode: 'interval'; readonly ms: number }
  | { readonly mode: 'memory' };

/** Delays a small write for writers that are about to send (tls/gathering.ts). */
export interface GatheringPort {
  nowMs(): number;
  /** A small write that began at `beganMs` is durable, and its acknowledgments leave in this turn. */
  noteSync(beganMs: number): void;
  /** Returns null if the write should begin now. */
  wait(): Promise<void> | null;
}

export interface LogOptions {
  readonly disk: Disk;
  /** Folder of the segments, relative to the data directory. */
  readonly directory: string;
  readonly logUid: Buffer;
  /** Bytes after which a segment is complete; it holds at least one batch. */
  readonly segmentBytes: number;
  /** Milliseconds of append time after which a segment is complete. */
  readonly maxSegmentAgeMs: number;
  readonly durability: Durability;
  /** Bytes of memory kept for readers at the tail, beyond what is not yet durable. */
  readonly cacheBytes: number;
  /** Bounds the syncs in flight over all logs. */
  readonly syncGate: SyncGate;
  readonly gathering?: GatheringPort | undefined;
  /** Without it, every group syncs its own segment. */
  readonly writeJournal?: WriteJournal | undefined;
  /** Whether sealed segments get the flag of successor-flag.ts. Default: they do not. */
  readonly flagsSuccessors?: (() => boolean) | undefined;
  /**
   * Whether other replicas vote, by the entries visited so far. If so, a log whose end is unknown includes the valid
   * batches after a gap: it serves no reader, and the others may lack them. Default: no other replica votes.
   */
  readonly hasPeers?: (() => boolean) | undefined;
  /** Whether other nodes or a bucket may have a copy, from which a missing segment can be fetched. Default: false. */
  readonly mayHaveCopy?: boolean | undefined;
  /** Runs a task at the end of this turn of the event loop. */
  readonly defer: (task: () => void) => void;
  /** Resolves in a later turn, so that long work at opening does not block the process. Default: the next microtask. */
  readonly yieldTurn?: () => Promise<void>;
  /** Shared by all logs of a node; default: one of its own. */
  readonly slabs?: SlabPool;
  /** Shared by all logs of a node; default: one of its own. */
  readonly handles?: HandleCache;
}

/** Where a new log begins; all zero but `index` for one that was never written. */
export type LogStart = Omit<SegmentHead, 'logUid'>;

export const BEGINNING: LogStart = { firstIndex: 1, firstOffset: 0, termBefore: 0, appendTimeBefore: 0 };

/** Called in the turn in which a write ended, in order. */
export interface LogEvents {
  /**
   * Every entry up to `index` is durable as the log promises, if `generation` is still the log's. Otherwise a
   * truncation came between, and the entries may have been replaced.
   */
  durable(index: number, term: number, generation: number): void;
  /**
   * ENOSPC or EDQUOT: the entries above `durableIndex` are gone, `generation` is a new one, and the log accepts no
   * appends until `resumed`. Any other code: the log has stopped for good (`state` FAILED).
   */
  failed(error: DiskError): void;
  /** After ENOSPC: the truncation is synced, so no refused entry can return, and the log accepts appends again. */
  resumed?(): void;
}

export const LogState = {
  /** Accepts appends. */
  OPEN: 0,
  /** Being truncated after the disk was full. */
  FULL: 1,
  /** The end of the log is unknown (damage): it can be read, not written. */
  READ_ONLY: 2,
  /** A write or sync failed: nothing is written any more. */
  FAILED: 3,
  CLOSED: 4,
} as const;
export type LogState = (typeof LogState)[keyof typeof LogState];
