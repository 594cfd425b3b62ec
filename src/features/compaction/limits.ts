// The sizes that shape compaction. They are not settings: only tests and the simulator use other values.

export interface CompactionLimits {
  /** The memory for the table of keys. Keys that need more go through a temporary file. */
  readonly tableBytes: number;
  /** The most records that one pass covers. Each needs one bit of memory. */
  readonly passRecordsMax: number;
  /** The size of one read from the log, and of the copies that wait for one commit. */
  readonly windowBytes: number;
  /** The table start stays until the records after it have reached this number or this size. */
  readonly moveRecordsMin: number;
  readonly moveBytesMin: number;
}

const TABLE_BYTES_MAX = 64 * 1024 * 1024;

/** `bufferBytes` is the node's memory for buffers, or Infinity. */
export function compactionLimits(bufferBytes: number): CompactionLimits {
  const tableBytes = Math.floor(Math.min(TABLE_BYTES_MAX, bufferBytes / 3));
  return {
    tableBytes,
    passRecordsMax: tableBytes,
    windowBytes: 256 * 1024,
    moveRecordsMin: 10_000,
    moveBytesMin: 16 * 1024 * 1024,
  };
}
