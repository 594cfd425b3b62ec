// An entry at which every replica of a schedule log starts a new segment. Replicas roll their segments
// independently and delete only whole ones. Without this entry, a follower would keep finished records in the
// same file as the copies of the pending ones. Ordered compaction writes it before a block that has no copies.
import { batchSize, buildControlBatch } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import type { Control } from './control.ts';
import { ControlType, encodeControl } from './control.ts';

/** A trim that deletes nothing. */
export const SEGMENT_BREAK: Control = { type: ControlType.TRIM, offset: 0 };

const BATCH = buildControlBatch(encodeControl(SEGMENT_BREAK));

/** Whether the batch at source[at] is a segment break. No batch of records is this short. */
export function isSegmentBreak(source: Buffer, at: number): boolean {
  if (batchSize(source, at) !== BATCH.length) return false;
  return BATCH.compare(source, at + BATCH_HEADER_SIZE, at + BATCH.length, BATCH_HEADER_SIZE) === 0;
}
