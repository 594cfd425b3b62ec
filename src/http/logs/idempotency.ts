// The Idempotency-Key header on HTTP appends: a request that is repeated within the log's window stores
// nothing. If a key cannot be stored, it is ignored, and the response says so.
import type { IncomingHttpHeaders } from 'node:http';
import { digestOf, IDEMPOTENCY_KEY_SIZE_MAX } from '../../wire/idempotency.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import type { Append, LogRef, Logs } from '../../wire/session/logs.ts';
import type { AppendStreamResponse } from '../../wire/streams/stream.ts';
import { isNoted, NO_NOTE, Outcome } from '../../wire/streams/stream.ts';
import { untracedRecords } from '../../wire/trace-headers.ts';
import type { Headers } from '../http-error.ts';
import type { RecordSource } from '../new-batch.ts';
import { batchOf } from '../new-batch.ts';
import { traceOf } from '../streams/stream-headers.ts';

export interface Idempotency {
  readonly key: Buffer;
  readonly fingerprint: Buffer;
}

export interface Appended extends AppendStreamResponse {
  /** Missing for a request without a key. */
  readonly keyStatus?: 'stored' | 'duplicate' | 'ignored';
  /** Why the key was ignored, and how to fix that. */
  readonly warning?: string;
}

export const KEY_PARAMETER = {
  name: 'Idempotency-Key',
  in: 'header',
  description:
    "A repeat within the log's idempotencyWindowMs stores nothing and gets the first response. " +
    "The answer's header Idempotency-Status says stored, duplicate or ignored.",
  schema: { type: 'string' },
};

const WITH_NOTE =
  'Idempotency-Key was ignored: it cannot be combined with Producer-Id, Stream-Seq or Stream-Closed';

/**
 * Returns the request's key, without surrounding quotes. `scope` is a prefix that keeps equal keys distinct.
 */
export function idempotencyKeyOf(headers: IncomingHttpHeaders, scope = ''): Buffer | undefined {
  const given = headers['idempotency-key'];
  if (given === undefined) return undefined;
  const text = String(given).replace(/^"(.*)"$/, '$1');
  if (text === '') return undefined;
  return storedKeyOf(Buffer.from(scope + text, 'latin1'));
}

/** Replaces a key that is too long for the protocol by its digest. */
export function storedKeyOf(key: Buffer): Buffer {
  return key.length > IDEMPOTENCY_KEY_SIZE_MAX ? digestOf(key) : key;
}

/** Returns null if the request has no key. `fingerprint` is called only if it has one. */
export function idempotencyOf(
  headers: IncomingHttpHeaders,
  fingerprint: () => Buffer,
  scope = '',
): Idempotency | null {
  const key = idempotencyKeyOf(headers, scope);
  return key === undefined ? null : { key, fingerprint: fingerprint() };
}

/**
 * Returns the request's key, if any, with a fingerprint that ignores the trace context, because a retry has its
 * own trace. `batch` was built from `source`. `digest` turns encoded records into a fingerprint.
 */
export function untracedIdempotencyOf(
  headers: IncomingHttpHeaders,
  { batch, source }: { batch: Buffer; source: RecordSource },
  digest: (records: Buffer) => Buffer,
): Idempotency | null {
  const key = idempotencyKeyOf(headers);
  if (key === undefined) return null;
  const given = traceOf(headers) === undefined ? batch : batchOf(source, NO_NOTE, undefined, batch.length);
  return { key, fingerprint: digest(untracedRecords(given) ?? given.subarray(BATCH_HEADER_SIZE)) };
}

/**
 * Like `logs.append`, but with an optional idempotency key. For a duplicate, `nextOffset` is that of the
 * first response.
 */
export function appendOnce(
  logs: Logs,
  ref: LogRef,
  append: Append,
  idempotency: Idempotency | null,
): Promise<Appended> {
  return idempotency === null ? logs.append(ref, append) : appendWithKey(logs, ref, append, idempotency);
}

async function appendWithKey(
  logs: Logs,
  ref: LogRef,
  append: Append,
  idempotency: Idempotency,
): Promise<Appended> {
  const { batch, expectedOffset, expectedTerm } = append;
  const hasNote = batch.length === 0 || isNoted(batch, 0);
  if (hasNote) return { ...(await logs.append(ref, append)), keyStatus: 'ignored', warning: WITH_NOTE };
  const { key: idempotencyKey, fingerprint } = idempotency;
  const batches = [{ idempotencyKey, fingerprint, batch }];
  const { receipts, ...end } = await logs.appendOnce(ref, batches, expectedOffset, expectedTerm);
  const answer = { ...end, epoch: NONE, seq: NONE };
  if (receipts[0] === undefined) return answer;
  const { duplicate, nextOffset } = receipts[0];
  if (duplicate === 0) return { ...answer, keyStatus: 'stored' };
  // A duplicate repeats the original response, so it reports the log as open even if it was closed since.
  return { ...answer, nextOffset, closed: 0, outcome: Outcome.DUPLICATE, keyStatus: 'duplicate' };
}

export function keyHeaders({ keyStatus }: Appended): Headers {
  return keyStatus === undefined ? {} : { 'Idempotency-Status': keyStatus };
}
