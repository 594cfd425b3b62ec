// Translates the responses of the ops for streams under a key into the terms of the HTTP handlers.
import { KeyOutcome, type StreamDescription } from '../../../features/key-streams/operations.ts';
import { writeU64 } from '../../../wire/bytes.ts';
import { ErrorCode, hasCode } from '../../../wire/errors.ts';
import { HttpError } from '../../http-error.ts';
import type { StreamInfo } from '../stream-offset.ts';

/** Returns the bytes that take the place of the log_uid in offsets and entity tags. */
export function uidOf({ id }: StreamDescription): Buffer {
  const uid = Buffer.allocUnsafe(8);
  writeU64(uid, 0, id);
  return uid;
}

export function infoOf(stream: StreamDescription): StreamInfo {
  const { properties, start, end, closed } = stream;
  return { logUid: uidOf(stream), logStart: start, nextOffset: end, closed, ...properties };
}

/** Throws HttpError if the outcome says that the key does not hold the requested stream. */
export function requireStream(outcome: number): void {
  if (outcome === KeyOutcome.NOT_FOUND) {
    throw new HttpError(
      404,
      'there is no stream under this key: a PUT creates one',
      {},
      { code: 'LOG_NOT_FOUND' },
    );
  }
  if (outcome === KeyOutcome.PLAIN_RECORD) {
    const message =
      'this key has a record that is not part of a stream: DELETE the stream, or use another key';
    throw new HttpError(409, message, {}, { code: 'KEY_CHANGED' });
  }
  if (outcome === KeyOutcome.REPLACED) {
    const cause = 'the stream was recreated or its log was restored';
    const message = `this offset belongs to another stream, or ${cause}: read again from offset=-1`;
    throw new HttpError(410, message, {}, { code: 'LOG_CHANGED' });
  }
}

/** Replaces the usual advice for a missing log or index. A PUT creates neither, and a scan cannot read a stream. */
export function explainUnusableLog(error: unknown, log: string): unknown {
  if (hasCode(error, ErrorCode.NO_KEY_INDEX)) {
    const message =
      `a stream under a key needs a key index, and the log ${log} has none: ` +
      'create a log for streams with "sidelog log create NAME --key-index"';
    return new HttpError(409, message, {}, { code: error.code });
  }
  if (!hasCode(error, ErrorCode.LOG_NOT_FOUND)) return error;
  const advice =
    `create it with "sidelog log create ${log} --key-index", or give the stream a log of its own by using ` +
    'only the characters A-Z a-z 0-9 . _ - and no slash';
  const message = `this path names a stream under a key of the log ${log}, which does not exist: ${advice}`;
  return new HttpError(404, message, {}, { code: error.code });
}
