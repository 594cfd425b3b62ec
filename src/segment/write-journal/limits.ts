// The sizes and thresholds of the write journal. They are not settings; only tests use other values.
import { WRITE_NOW_SIZE_MAX } from '../../index/disk.ts';
import { FILE_BYTES_MAX, roundUpToPage } from './format.ts';

export interface JournalLimits {
  /** The size of each of the two files. A multiple of 4 KiB. */
  readonly fileBytes: number;
  /** A multiple of 4 KiB, and less than a file. */
  readonly frameBytes: number;
  /** A larger write group syncs its own segment, so that bulk data is written once. At most WRITE_NOW_SIZE_MAX. */
  readonly groupBytes: number;
  /** The node is crowded while this many syncs of segments are running or waiting. */
  readonly crowdedSyncs: number;
  /** The longest time between two checkpoints. */
  readonly checkpointMs: number;
  /** The files are created after this many groups of a crowded node within `checkpointMs`. */
  readonly startGroups: number;
  /**
   * A log joins after this many groups between two checkpoints, and leaves if it has fewer. Each checkpoint costs a
   * member two syncs, so a quieter log would gain nothing.
   */
  readonly memberGroups: number;
}

const FRAME_BYTES_MAX = 1024 * 1024;

/** A replay reads both files into memory, so they take at most half of the node's `bufferBytes`. */
export function journalLimits(bufferBytes: number): JournalLimits {
  const fileBytes = roundUpToPage(Math.min(FILE_BYTES_MAX, bufferBytes / 4));
  return {
    fileBytes,
    frameBytes: roundUpToPage(Math.min(FRAME_BYTES_MAX, fileBytes / 8)),
    groupBytes: WRITE_NOW_SIZE_MAX,
    crowdedSyncs: 4,
    checkpointMs: 10_000,
    startGroups: 256,
    memberGroups: 3,
  };
}
