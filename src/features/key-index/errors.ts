// The errors that reads by key and conditional appends have in common.
import { isShortage } from '../../index/disk.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { messageOf } from '../../segment/damage.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { KeyIndex } from './key-index.ts';

/**
 * A read from the start offset of a compacted log skips copies, so advice must never name that offset. A key whose
 * tombstone was trimmed has no record at all, so a new read alone would not remove its value.
 */
export const COMPACTED_READ_ADVICE =
  'the key may have been deleted, so discard its value, and then read its last record, or read it from "earliest"';

export function noKeyIndex({ name }: LogReplica): ProtocolError {
  const message =
    `the log has no key index. To search without one, run "sidelog consume ${name} --key KEY --scan", or ` +
    'add scan=true over HTTP. Before you enable the index (--key-index), turn compression off in all ' +
    'producers, because an indexed log refuses compressed batches';
  return new ProtocolError(ErrorCode.NO_KEY_INDEX, { message });
}

/** The error for a request that has waited in vain for the index. */
export function indexNotReady(replica: LogReplica, index: KeyIndex | null): ProtocolError {
  const progress = `it has reached offset ${index?.endOffset ?? 0} of ${replica.committedEnd}`;
  const failure = index?.failure ?? null;
  const message =
    failure === null
      ? `the key index is being built, and ${progress}: try again`
      : `the key index cannot be built at the moment, and ${progress}: ${messageOf(failure)}`;
  return new ProtocolError(ErrorCode.OVERLOADED, { retryAfterMs: 500, message });
}

/** Translates the failure of a search. The request has had no effect. */
export function searchFailure(replica: LogReplica, error: unknown): ProtocolError {
  if (error instanceof ProtocolError) return error;
  if (isShortage(error)) {
    return new ProtocolError(ErrorCode.OVERLOADED, { retryAfterMs: 500, message: messageOf(error) });
  }
  const { code, options } = replica.readFailure(error);
  return new ProtocolError(code, options);
}
