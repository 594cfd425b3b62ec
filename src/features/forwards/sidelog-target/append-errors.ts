// Interprets the errors of an append to a sidelog upstream.
import { batchCompression } from '../../../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { Compression } from '../../../wire/ops.ts';
import type { CursorAnswer } from '../upstream.ts';
import { KEYLESS_REFUSAL } from '../../../replica/modules/compaction/keyless.ts';

/** Rethrows an error that is about neither the batch nor the cursor. */
export function answerForError(error: unknown, batch: Buffer): CursorAnswer {
  if (!(error instanceof ProtocolError)) throw error;
  if (isAboutBatch(error, batch)) return { outcome: 'refused', reason: error.message };
  if (error.status === ErrorCode.INVALID_ARGUMENT && error.detail.field === KEYLESS_REFUSAL.field)
    return { outcome: 'refused', reason: error.message, isAboutContent: true };
  if (error.status !== ErrorCode.CURSOR_MISMATCH) throw error;
  const { nextOffset: next, check = Buffer.alloc(0) } = error.detail;
  return { outcome: 'mismatch', cursor: next === undefined ? null : { next, check } };
}

/**
 * Returns whether the error is specific to this batch. Refusing an uncompressed batch for its compression is
 * not, because that log would refuse every record.
 */
function isAboutBatch({ status }: ProtocolError, batch: Buffer): boolean {
  if (status === ErrorCode.BATCH_TOO_LARGE) return true;
  return status === ErrorCode.UNSUPPORTED_COMPRESSION && batchCompression(batch, 0) !== Compression.NONE;
}
