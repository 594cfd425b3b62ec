// A full compacted log still accepts batches that have only tombstones, because nothing else erases a key or makes
// room. They may use a bounded reserve beyond the budget, and a quarter of the disk space that is kept for passes.
// The second half of each reserve is for keys that the log has, so other tombstones cannot block an erasure.
import { batchCompression, batchCount, batchSize } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import { Compression } from '../wire/ops.ts';
import { RecordReader } from '../wire/record.ts';
import { admitsRecords, BUDGET_SEGMENTS, isAtBudget } from './budget.ts';
import { RoomFor } from './context.ts';
import { COMPACTED_SEGMENT_BYTES_MAX, COMPACTION } from './modules/compaction/compaction.ts';
import type { LogReplica } from './replica.ts';

/** The smallest size at which each open log was found to be at its budget. */
const fullSizes = new WeakMap<LogReplica, { readonly budgetBytes: number; readonly bytes: number }>();

/** Like `admitsRecords`, for the valid or empty batch at `buffer[start]`. `size` includes its other entries. */
export function admitsBatch(replica: LogReplica, buffer: Buffer, start: number, size: number): boolean {
  if (admitsRecords(replica, size)) return true;
  if (!replica.overlay.modules.has(COMPACTION) || !fitsReserve(replica, size, 1)) return false;
  if (!hasOnlyTombstones(buffer, start)) return false;
  return fitsReserve(replica, size, 0.5) || mayDeleteKey(replica, buffer, start);
}

function fitsReserve(replica: LogReplica, size: number, share: number): boolean {
  const { context, descriptor, state } = replica;
  const { budgetBytes } = state.stream.rules;
  const segmentBytes = Math.min(descriptor.settings.segmentBytes, COMPACTED_SEGMENT_BYTES_MAX);
  if (!context.space.admits(RoomFor.RECORDS, size - (share * segmentBytes) / 2)) return false;
  if (!isAtBudget(replica)) return true;
  const reserveBytes = Math.max(
    context.maxBatchBytes,
    2 * Math.min(segmentBytes, budgetBytes / BUDGET_SEGMENTS),
  );
  return replica.log.sizeBytes < fullSizeOf(replica, budgetBytes) + share * reserveBytes;
}

/** A log can be far above its budget, for example if that was lowered, so the reserve begins at its own size. */
function fullSizeOf(replica: LogReplica, budgetBytes: number): number {
  const known = fullSizes.get(replica);
  const bytes = Math.min(replica.log.sizeBytes, known?.budgetBytes === budgetBytes ? known.bytes : Infinity);
  fullSizes.set(replica, { budgetBytes, bytes });
  return bytes;
}

function recordsAt(buffer: Buffer, start: number): RecordReader {
  return new RecordReader().reset(buffer, start + BATCH_HEADER_SIZE, start + batchSize(buffer, start));
}

function hasOnlyTombstones(buffer: Buffer, start: number): boolean {
  if (start === buffer.length || batchCompression(buffer, start) !== Compression.NONE) return false;
  const record = recordsAt(buffer, start);
  let tombstones = 0;
  while (record.next() && record.keyStart >= 0 && record.valueStart < 0) tombstones++;
  return tombstones === batchCount(buffer, start);
}

function mayDeleteKey({ derived }: LogReplica, buffer: Buffer, start: number): boolean {
  const record = recordsAt(buffer, start);
  while (record.next()) if (derived?.lacksKey?.(record.key()!) !== true) return true;
  return false;
}
