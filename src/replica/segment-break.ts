// An entry at which every replica of a schedule log begins a new segment. Replicas cut their segments by
// themselves and delete only whole ones, so without it a follower would keep finished records in the file that
// also has the copies of the pending ones.
import { batchSize, buildControlBatch } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import type { Control } from './control.ts';
import { ControlType, encodeControl } from './control.ts';

/** A trim that deletes nothing. */
export const SEGMENT_BREAK: Control = { type: ControlType.TRIM, offset: 0 };

const BATCH = buildControlBatch(encodeControl(SEGMENT_BREAK));

/** Of the batch at source[at]. No batch of records is as short. */
export function isSegmentBreak(source: Buffer, at: number): boolean {
  if (batchSize(source, at) !== BATCH.length) return false;
  return BATCH.compare(source, at + BATCH_HEADER_SIZE, at + BATCH.length, BATCH_HEADER_SIZE) === 0;
}
