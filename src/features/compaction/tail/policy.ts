// The rules for the records that have not expired, as functions of the replicated state: which tombstones wait for
// their erasure, and when and how far the table start moves.
import type { Compaction } from '../../../replica/modules/compaction/compaction.ts';
import type { Tail, TombstoneSpan } from '../../../replica/modules/compaction/compaction-tail.ts';
import type { CompactionLimits } from '../limits.ts';
import type { Count } from '../policy.ts';

/** A span's deadline is that of its first tombstone, so it may cover only a small part of the retention time. */
const SPANS_PER_RETENTION = 8;
const SPANS_MAX = 32;
/** The table start moves when the records after it have this many times the size of the live ones. */
const TABLE_RATIO_MAX = 6;
/** A move leaves this many times that size, in which most keys that change at all have a record. */
const TABLE_RATIO_KEPT = 3;

/** Returns the stored state, or an empty one, without what the passes have trimmed since. */
export function tailAfterTrims(stored: Tail | null, { trimEnd, keylessExpired }: Compaction): Tail {
  const tail = stored ?? {
    scannedEnd: 0,
    keyless: 0,
    tombstones: [],
    tableStart: 0,
    tableBytes: 0,
    liveBytes: 0,
  };
  return {
    ...tail,
    scannedEnd: Math.max(tail.scannedEnd, trimEnd),
    keyless: Math.max(tail.keyless, keylessExpired),
    tombstones: tail.tombstones.filter(({ end }) => end > trimEnd),
    tableStart: Math.max(tail.tableStart, trimEnd),
  };
}

/** Adds the tombstones of one batch, which have the append time `timeMs` and lie below `end`. */
export function withTombstones(
  spans: readonly TombstoneSpan[],
  end: number,
  timeMs: number,
  retainMs: number,
): TombstoneSpan[] {
  const last = spans.at(-1);
  if (last !== undefined && timeMs - last.firstMs <= retainMs / SPANS_PER_RETENTION) {
    return [...spans.slice(0, -1), { end, firstMs: last.firstMs }];
  }
  const added = [...spans, { end, firstMs: timeMs }];
  return added.length > SPANS_MAX ? withClosestMerged(added) : added;
}

function withClosestMerged(spans: readonly TombstoneSpan[]): TombstoneSpan[] {
  const gaps = spans.slice(1).map(({ firstMs }, at) => firstMs - spans[at]!.firstMs);
  const at = gaps.indexOf(Math.min(...gaps));
  return spans.toSpliced(at, 2, { end: spans[at + 1]!.end, firstMs: spans[at]!.firstMs });
}

/** Whether an erasure can continue only after more records have expired. */
export function awaitsExpiry({ tombstones }: Tail, { retainMs, expiredEnd, sharedEnd }: Compaction): boolean {
  return retainMs > 0 && Math.max(tombstones.at(-1)?.end ?? 0, sharedEnd) > expiredEnd;
}

/** Whether a new reader would read so much garbage that the live records should be counted. */
export function isTableLong(tail: Tail, limits: CompactionLimits): boolean {
  const { scannedEnd, tableStart, tableBytes, liveBytes } = tail;
  const isLarge = scannedEnd - tableStart >= limits.moveRecordsMin || tableBytes >= limits.moveBytesMin;
  return isLarge && tableBytes > 0 && tableBytes >= TABLE_RATIO_MAX * liveBytes;
}

/** Returns the offset to which the table start should move, if that needs few copies. */
export function preferredStart({ scannedEnd, tableStart, tableBytes, liveBytes }: Tail): number {
  const keptShare = Math.min(1, (TABLE_RATIO_KEPT * liveBytes) / tableBytes);
  return scannedEnd - Math.floor((scannedEnd - tableStart) * keptShare);
}

/**
 * Returns the offset to which the table start moves, or null if it stays. `count` covers the records from the table
 * start on, and treats those below `preferredStart` as expired. If many of those are live, the move copies all live
 * records instead. Either way it copies about a sixth of what it passes, so copies add at most a fifth to the writes.
 */
export function nextStart(count: Count): number | null {
  const { expiredEnd, expiredBytes, expiredLiveBytes, end, bytes, liveBytes } = count;
  if (expiredBytes > 0 && expiredBytes >= TABLE_RATIO_MAX * expiredLiveBytes) return expiredEnd;
  // With the same ratio as `isTableLong`, a table that grows slowly would be counted again and again.
  return bytes >= (TABLE_RATIO_MAX - 1) * liveBytes ? end : null;
}
