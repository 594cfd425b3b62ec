// An entry at which every replica of a schedule log starts a new segment. Replicas roll their segments
// independently and delete only whole ones. Without this entry, a follower would keep finished records in the
// same file as the copies of the pending ones. Ordered compaction writes it before a block that has no copies, and
// an erasure writes it while append times do not advance.
import { baseOffset, batchSize, buildControlBatch, isControl } from '../wire/batch.ts';
import { readU64 } from '../wire/bytes.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import type { Control } from './control.ts';
import { ControlType, encodeControl } from './control.ts';

/** A trim that deletes nothing. */
export const SEGMENT_BREAK: Control = { type: ControlType.TRIM, offset: 0 };

const BATCH = buildControlBatch(encodeControl(SEGMENT_BREAK));
/** A trim ends with its offset. */
const OFFSET_SIZE = 8;

/** Whether the batch at source[at] is a segment break. No batch of records is this short. */
export function isSegmentBreak(source: Buffer, at: number): boolean {
  if (batchSize(source, at) !== BATCH.length) return false;
  return BATCH.compare(source, at + BATCH_HEADER_SIZE, at + BATCH.length, BATCH_HEADER_SIZE) === 0;
}

/** Whether the stamped batch at source[at] is a trim of all records that precede it. */
export function isTrimToEnd(source: Buffer, at: number): boolean {
  if (batchSize(source, at) !== BATCH.length || !isControl(source, at)) return false;
  const typeEnd = BATCH.length - OFFSET_SIZE;
  if (BATCH.compare(source, at + BATCH_HEADER_SIZE, at + typeEnd, BATCH_HEADER_SIZE, typeEnd) !== 0)
    return false;
  return readU64(source, at + typeEnd) === baseOffset(source, at);
}
