// The state module of a compacted log (features/compaction/). The state is never removed, because retention would
// then delete current values.
import { type FieldError, invalidField } from '../../../wire/errors.ts';
import { listOf, str, struct, u64, type Values } from '../../../wire/layout.ts';
import { currentOf, type ModuleViews, type WholeModule, wholeModule } from '../whole-state.ts';

/** A pass needs free space for the copies of one segment before it can delete that segment. */
export const COMPACTED_SEGMENT_BYTES_MAX = 16 * 1024 * 1024;

/** Times are Unix milliseconds on the clock of append times. Sizes count records, without batch headers. */
const compactionCodec = struct({
  /** The retention time that the leader last saw, and when it first saw that value. */
  retainMs: u64,
  retainSinceMs: u64,
  /** Every record below this offset is garbage or has a copy, so the log may be trimmed up to it. */
  trimEnd: u64,

  /** The end of the log at the last count, the time of that count, and its results. */
  countedEnd: u64,
  countedMs: u64,
  liveKeys: u64,
  liveBytes: u64,
  garbageBytes: u64,
  keylessExpired: u64,

  /** The records from the log's start up to this offset have expired. The next three fields describe them. */
  expiredEnd: u64,
  expiredLiveBytes: u64,
  reclaimableBytes: u64,
  expiredTombstones: u64,

  /** The offset after the last trimmed tombstone, and that tombstone's time. */
  tombstoneEnd: u64,
  tombstoneMs: u64,
  /** While this is not 0, retained records below it may share a segment with an erased value. */
  sharedEnd: u64,
  /** A replica that has applied the last trim has no value that a tombstone before this time erased. */
  erasedBeforeMs: u64,
  /** The time of the oldest expired tombstone whose values some replica may still have, or 0. */
  unconfirmedMs: u64,
  /** The nodes that have missed the deadline of that tombstone. */
  overdueNodes: listOf(str),
});

export type Compaction = Readonly<Values<typeof compactionCodec>>;

export const COMPACTION: WholeModule<Compaction> = wholeModule<Compaction>(14, 6, compactionCodec);

export const NOTHING_EXPIRED = { expiredLiveBytes: 0, reclaimableBytes: 0, expiredTombstones: 0 };

export function firstState(logStart: number, retainMs: number, nowMs: number): Compaction {
  return {
    retainMs,
    retainSinceMs: nowMs,
    trimEnd: logStart,
    countedEnd: logStart,
    countedMs: 0,
    liveKeys: 0,
    liveBytes: 0,
    garbageBytes: 0,
    keylessExpired: 0,
    expiredEnd: logStart,
    ...NOTHING_EXPIRED,
    tombstoneEnd: 0,
    tombstoneMs: 0,
    sharedEnd: 0,
    erasedBeforeMs: 0,
    unconfirmedMs: 0,
    overdueNodes: [],
  };
}

/** Returns null unless the log is compacted. Pass `state.modules`, or `overlay.modules` for the leader's view. */
export function compactionOf(modules: ModuleViews): Compaction | null {
  return currentOf(modules, COMPACTION);
}

interface Views {
  readonly condition: { readonly writes: number };
  readonly state: { readonly modules: ModuleViews };
  readonly overlay: { readonly modules: ModuleViews };
}

/** On a leader, this includes a change that is not yet committed. */
export function isCompacted({ condition, state, overlay }: Views): boolean {
  return (condition.writes === 0 ? overlay : state).modules.has(COMPACTION);
}

/** `what` completes the sentence "the log is compacted, so it cannot …". */
export function notWhileCompacted(log: string, what: string, field = 'log'): FieldError {
  return invalidField(field, `${log} is compacted, so it cannot ${what}`);
}
