// A compacted log refuses new records without a key, because no table reader would get them and a pass would delete
// them. Mirrors, and records that were scheduled before the log was compacted, are not checked.
import { batchCompression, batchSize } from '../../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../../wire/limits.ts';
import { Compression } from '../../../wire/ops.ts';
import { RecordReader } from '../../../wire/record.ts';
import type { ReplicaState } from '../../state.ts';
import { COMPACTION } from './compaction.ts';

export const KEYLESS_REFUSAL = {
  field: 'key',
  reason: 'keyless',
  message: 'the log is compacted, so every record must have a key',
} as const;

const NO_BYTES = Buffer.alloc(0);
const reader = new RecordReader();

/**
 * Whether the log must refuse the valid batch at `buffer[start]`. The committed state decides, so the refusal need not
 * wait for an entry. A compacted log refuses compressed batches before this check.
 */
export function lacksRequiredKey({ modules }: ReplicaState, buffer: Buffer, start: number): boolean {
  if (!modules.has(COMPACTION) || batchCompression(buffer, start) !== Compression.NONE) return false;
  reader.reset(buffer, start + BATCH_HEADER_SIZE, start + batchSize(buffer, start));
  let hasKey = true;
  while (hasKey && reader.next()) hasKey = reader.keyStart >= 0;
  // The shared reader must not keep the request's buffer alive.
  reader.reset(NO_BYTES, 0, 0);
  return !hasKey;
}

export function keylessError(): ProtocolError {
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, KEYLESS_REFUSAL);
}

/** @throws ProtocolError INVALID_ARGUMENT */
export function requireKeys(state: ReplicaState, batch: Buffer): void {
  if (lacksRequiredKey(state, batch, 0)) throw keylessError();
}
