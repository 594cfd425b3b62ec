// Decides when to compact a schedule log. Compaction copies the pending records to the end of the log, so
// that everything before them can be trimmed.

/**
 * Compaction runs immediately if it frees this many bytes, and otherwise at most every SMALL_GAIN_EVERY_MS.
 */
const GAIN_BYTES_MIN = 4 * 1024 * 1024;
export const SMALL_GAIN_EVERY_MS = 30_000;

interface Usage {
  /** The size of the segments from the first needed entry onward. */
  readonly keptBytes: number;
  readonly liveBytes: number;
  /** The size of the records that have finished since the last compaction. */
  readonly finishedBytes: number;
  readonly isAtBudget: boolean;
}

/** Compaction never writes more bytes than have finished since the last one, so traffic bounds its cost. */
export function urgencyOfCompaction(usage: Usage): 'none' | 'low' | 'high' {
  const { keptBytes, liveBytes, finishedBytes, isAtBudget } = usage;
  if (finishedBytes === 0 || finishedBytes < liveBytes || keptBytes < 2 * liveBytes) return 'none';
  return isAtBudget || keptBytes - liveBytes >= GAIN_BYTES_MIN ? 'high' : 'low';
}

/** The rate at which a compaction that only erases may copy pending records, unless the deadline needs more. */
const ERASURE_BYTES_PER_MS = 32;

/** Returns the pause between two compactions that erase finished records. `retainMs` is that of the target. */
export function erasureEveryMs(retainMs: number, liveBytes: number): number {
  return Math.min(retainMs / 2, Math.max(SMALL_GAIN_EVERY_MS, liveBytes / ERASURE_BYTES_PER_MS));
}
