// Decides how far soft positions hold back drop-read, and when they yield.
//
// Invariant: the records that only soft positions keep never make a log refuse records.
import type { SegmentSummary } from '../../segment/list.ts';
import type { ReplicaClock } from '../context.ts';
import { SOFT_POSITIONS, type SoftPosition } from '../modules/soft-positions.ts';
import type { LogReplica } from '../replica.ts';

/** Soft positions yield when the log reaches this share of its budget. */
const BUDGET_SHARE = 3 / 4;
/** In a log without a budget, they keep at most this many bytes. */
const HELD_BYTES_MAX = 1024 ** 3;
/** A soft position keeps no record once its reader has been absent for this long. */
export const ABSENCE_MS_MAX = 7 * 86_400_000;

type Segments = readonly Pick<SegmentSummary, 'bytes' | 'firstOffset' | 'nextOffset'>[];

export function hasExpired({ seenMs }: SoftPosition, clock: ReplicaClock): boolean {
  return clock.ageMs(seenMs) >= ABSENCE_MS_MAX;
}

/** For a leader: returns how far drop-read may trim, given that all other readers have reached `readOffset`. */
export function limitBySoftPositions(replica: LogReplica, readOffset: number): number {
  const { context, state, overlay, log } = replica;
  if (!state.modules.has(SOFT_POSITIONS) && !overlay.modules.has(SOFT_POSITIONS)) return readOffset;
  if (context.space.isLow === true) return readOffset;
  let lowest = readOffset;
  // A move that is not committed yet releases no record.
  for (const { modules } of [state, overlay]) {
    for (const row of modules.of(SOFT_POSITIONS).values())
      if (row.offset < lowest && !hasExpired(row, context.clock)) lowest = row.offset;
  }
  if (lowest === readOffset) return readOffset;
  const yielded = yieldOffset(log.segmentSummaries(), readOffset, overlay.stream.rules.budgetBytes);
  return Math.min(readOffset, Math.max(lowest, yielded));
}

/** Returns the offset below which soft positions keep no record. They give up the oldest segments first. */
export function yieldOffset(segments: Segments, readOffset: number, budgetBytes: number): number {
  const counted = budgetBytes > 0 ? segments : segments.filter(({ firstOffset }) => firstOffset < readOffset);
  return startOfNewest(counted, budgetBytes > 0 ? budgetBytes * BUDGET_SHARE : HELD_BYTES_MAX);
}

/** Returns the offset at which the newest segments begin that together have less than `bytesMax`, or 0 if all do. */
export function startOfNewest(segments: Segments, bytesMax: number): number {
  let roomBytes = bytesMax;
  for (const { bytes, nextOffset } of segments.toReversed()) {
    roomBytes -= bytes;
    if (roomBytes <= 0) return nextOffset;
  }
  return 0;
}

/**
 * Returns the size of the segments that the log would have deleted without its soft positions. The budget ignores them,
 * because a burst of records can arrive before the positions have yielded and the files are gone.
 */
export function bytesKeptForSoftPositions({ state, log }: LogReplica): number {
  const { modules, positions, stream } = state;
  if (!stream.rules.dropRead || !modules.has(SOFT_POSITIONS) || modules.of(SOFT_POSITIONS).size === 0)
    return 0;
  let readOffset = modules.lowestOffset;
  for (const { offset } of positions.values()) readOffset = Math.min(readOffset, offset);
  if (readOffset === Infinity) return 0;
  const read = log.segmentSummaries().filter(({ nextOffset }) => nextOffset <= readOffset);
  const bytes = read.reduce((sum, segment) => sum + segment.bytes, 0);
  return Math.min(bytes, stream.rules.budgetBytes * BUDGET_SHARE);
}
