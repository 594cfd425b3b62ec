// The sizes that shape a key index. They are not settings: only tests and the simulator use other values.

export interface IndexLimits {
  /** Fewer bits than 64 provoke hash collisions. */
  readonly hashBits: 8 | 64;
  /** A table is written as a run once it has this many rows, or covers this many bytes of the log. */
  readonly tableRowsMax: number;
  readonly tableLogBytesMax: number;
  /** The memory that all tables, block directories and filters of a node share. */
  readonly memoryBytes: number;
  /** The upper limits of the node's two caches. The memory budget may keep them smaller. */
  readonly blockCacheBytes: number;
  readonly recordCacheBytes: number;
}

const KEY_INDEX_MEMORY_BYTES = 32 * 1024 * 1024;

export const INDEX_LIMITS: IndexLimits = {
  hashBits: 64,
  tableRowsMax: 65_536,
  tableLogBytesMax: 16 * 1024 * 1024,
  memoryBytes: KEY_INDEX_MEMORY_BYTES,
  blockCacheBytes: 24 * 1024 * 1024,
  recordCacheBytes: 4 * 1024 * 1024,
};

/** How long a request waits for an index that is being built before it fails with a retriable error. */
export const INDEX_WAIT_MS = 5_000;
