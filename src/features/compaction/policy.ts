// The rules of compaction, as functions of the replicated state: when the leader counts a log's keys, when it runs a
// pass, and when an erasure is complete or overdue.
import { type Compaction, NOTHING_EXPIRED } from '../../replica/modules/compaction/compaction.ts';
import { lagDelayMsOf } from '../../replica/modules/kafka/compaction-lag.ts';
import type { LogReplica } from '../../replica/replica.ts';

/** A count that only refreshes the statistics runs at most this often, and reads this much per ms on average. */
const COUNT_EVERY_MS_MIN = 10_000;
const COUNT_BYTES_PER_MS = 256;
/** Expired segments of at least this size are compacted if they take three times the size of their live records. */
const SPARSE_BYTES_MIN = 1024 * 1024;
/** The time that an erasure's deadline allows for one pass: a fixed part, and a part that grows with the log. */
const PASS_MS_MIN = 60_000;
const PASS_BYTES_PER_MS = 5_000;

/** The result of reading a whole log. Sizes count records, without batch headers. */
export interface Count {
  readonly end: number;
  readonly expiredEnd: number;
  bytes: number;
  liveKeys: number;
  liveBytes: number;
  expiredBytes: number;
  expiredLiveBytes: number;
  expiredTombstones: number;
  /** The append time of the first expired tombstone, or 0. */
  firstTombstoneMs: number;
  /** True if an expired record is not a copy. */
  hasExpiredOriginals: boolean;
}

/** What one trim of a pass deletes. */
export interface Trim {
  end: number;
  liveBytes: number;
  garbageBytes: number;
  keyless: number;
  tombstones: number;
  /** The offset after the last tombstone, and its append time. Both are 0 if there is none. */
  tombstoneEnd: number;
  tombstoneMs: number;
}

/** What remains of the log after a trim. */
export interface Remainder {
  /** The append time of the first retained record, or of the next entry if there is none. */
  readonly firstMs: number;
  readonly nextOffset: number;
  /** The first offset in the leader's segment that has the first retained record, or Infinity if there is none. */
  readonly segmentStart: number;
  readonly segmentAgeMsMax: number;
}

/** Under a longer retention time, the records that had expired must expire again. */
export function withRetention(state: Compaction, retainMs: number, nowMs: number): Compaction {
  const changed = { ...state, retainMs, retainSinceMs: nowMs };
  const isLonger = retainMs === 0 || retainMs > state.retainMs;
  return isLonger ? { ...changed, expiredEnd: state.trimEnd, ...NOTHING_EXPIRED } : changed;
}

/**
 * Whether a pass should delete the expired records. To reclaim space, it must free as much as it copies. A log that
 * refuses appends for lack of room accepts a smaller gain, because no further garbage can arrive.
 */
export function isPassDue(state: Compaction, lacksRoom: boolean): boolean {
  const { expiredEnd, trimEnd, expiredTombstones, sharedEnd, reclaimableBytes, expiredLiveBytes } = state;
  if (expiredEnd <= trimEnd) return false;
  if (expiredTombstones > 0 || sharedEnd > 0) return true;
  return reclaimableBytes > 0 && reclaimableBytes * (lacksRoom ? 8 : 1) >= expiredLiveBytes;
}

/** Returns how many bytes of records other than copies must expire before the garbage is counted again. */
export function recountBytes(state: Compaction, lacksRoom: boolean): number {
  return lacksRoom || state.sharedEnd > 0 ? 1 : Math.max(1, state.expiredLiveBytes / 4);
}

/** Whether the last count is old enough to be repeated, provided that the log has changed. */
export function isCountOld({ countedMs }: Compaction, nowMs: number, logBytes: number): boolean {
  return Math.abs(nowMs - countedMs) >= Math.max(COUNT_EVERY_MS_MIN, logBytes / COUNT_BYTES_PER_MS);
}

/** `expiredSegmentBytes` is the size of the segments in which every record has expired. */
export function withCount(
  state: Compaction,
  count: Count,
  expiredSegmentBytes: number,
  nowMs: number,
): Compaction {
  const { liveKeys, liveBytes, expiredEnd, expiredLiveBytes, expiredTombstones } = count;
  // Batch headers and control entries can outweigh small records. Copies alone must not cause another pass.
  const isSparse =
    count.hasExpiredOriginals && expiredSegmentBytes >= Math.max(SPARSE_BYTES_MIN, 3 * expiredLiveBytes);
  const expiredBytes = Math.max(count.expiredBytes, isSparse ? expiredSegmentBytes : 0);
  return {
    ...withExpiredTombstone(state, count.firstTombstoneMs),
    countedEnd: count.end,
    countedMs: nowMs,
    liveKeys,
    liveBytes,
    garbageBytes: count.bytes - liveBytes,
    expiredEnd,
    expiredLiveBytes,
    reclaimableBytes: expiredBytes - expiredLiveBytes,
    expiredTombstones,
  };
}

/** Starts the deadline of an erasure, unless an earlier one is running. A `tombstoneMs` of 0 changes nothing. */
export function withExpiredTombstone(state: Compaction, tombstoneMs: number): Compaction {
  if (tombstoneMs === 0 || state.unconfirmedMs > 0) return state;
  return { ...state, unconfirmedMs: Math.max(tombstoneMs, state.retainSinceMs) };
}

export function withTrim(state: Compaction, trim: Trim, remainder: Remainder): Compaction {
  const expired = {
    expiredLiveBytes: Math.max(0, state.expiredLiveBytes - trim.liveBytes),
    reclaimableBytes: Math.max(0, state.reclaimableBytes - trim.garbageBytes),
    expiredTombstones: Math.max(0, state.expiredTombstones - trim.tombstones),
  };
  const { tombstoneEnd, tombstoneMs } = trim;
  const trimmed = {
    ...state,
    trimEnd: trim.end,
    garbageBytes: Math.max(0, state.garbageBytes - trim.garbageBytes),
    keylessExpired: state.keylessExpired + trim.keyless,
    ...(trim.end < state.expiredEnd ? expired : NOTHING_EXPIRED),
    ...(trim.tombstones > 0 ? { tombstoneEnd, tombstoneMs, sharedEnd: remainder.nextOffset } : {}),
  };
  return trimmed.sharedEnd === 0 ? trimmed : withErasureProgress(trimmed, remainder);
}

/**
 * A trim deletes only whole segments, so a retained record can keep an erased value on disk. Replicas start their
 * segments independently, but none appends to a segment beyond its maximum age. If append times do not advance
 * because of a wrong clock, `sharedEnd` ends the passes instead.
 */
function withErasureProgress(state: Compaction, remainder: Remainder): Compaction {
  const { firstMs, segmentStart, segmentAgeMsMax } = remainder;
  if (segmentStart < state.tombstoneEnd) return state;
  const erasedBeforeMs = Math.max(0, firstMs - segmentAgeMsMax);
  // A segment from before a change of the retention time may be older than today's maximum.
  const isComplete =
    state.trimEnd >= state.sharedEnd || erasedBeforeMs > Math.max(state.tombstoneMs, state.retainSinceMs);
  return { ...state, erasedBeforeMs, sharedEnd: isComplete ? 0 : state.sharedEnd };
}

/** Returns `unconfirmedMs` for the case that every replica has the last trim. */
export function unconfirmedAfterReplication(state: Compaction): number {
  if (state.expiredTombstones > 0) return state.unconfirmedMs;
  return state.sharedEnd === 0 ? 0 : Math.max(state.unconfirmedMs, state.erasedBeforeMs);
}

/** Returns the time by which the values that a tombstone erases must have left every running replica. */
export function erasureDeadlineMs(state: Compaction, tombstoneMs: number, replica: LogReplica): number {
  if (state.retainMs === 0) return Infinity;
  const passMs = PASS_MS_MIN + replica.log.sizeBytes / PASS_BYTES_PER_MS;
  const lagMs = lagDelayMsOf(replica.state.modules, state.retainMs);
  return Math.max(tombstoneMs, state.retainSinceMs) + 2 * (state.retainMs + lagMs) + passMs;
}
