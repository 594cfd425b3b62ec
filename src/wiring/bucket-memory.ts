// Sizes a bucket's transfers for the node's memory budget.
import { BUCKET_LIMITS, type BucketLimits, DOWNLOADS_MAX } from '../features/bucket/ports.ts';
import type { Settings } from '../start/config.ts';
import { memoryPlanOf } from '../start/memory-limit.ts';

/**
 * One bucket object may use at most 1/8 of the buffer memory, because an upload and a compaction can run
 * together, and each holds both an object's parts and the encoded object.
 */
const OBJECTS_IN_BUDGET = 8;
/** A download holds the received chunks and the assembled object. */
const COPIES_PER_DOWNLOAD = 2;

export function bucketLimitsOf(settings: Settings): BucketLimits {
  const { bufferBytes } = memoryPlanOf(settings);
  const objectSize = Math.min(BUCKET_LIMITS.objectSize, Math.floor(bufferBytes / OBJECTS_IN_BUDGET));
  return { ...BUCKET_LIMITS, objectSize };
}

/** The bucket may have been written by a node with more memory, so this assumes objects of the full size. */
export function downloadsMaxOf(settings: Settings): number {
  const { bufferBytes } = memoryPlanOf(settings);
  const fitting = Math.floor(bufferBytes / (COPIES_PER_DOWNLOAD * BUCKET_LIMITS.objectSize));
  return Math.max(1, Math.min(DOWNLOADS_MAX, fitting));
}
