// Appends that name a due time: `?at=` and `?after=` on /v1/logs/LOG/records, and the spool's Sidelog-At and
// Sidelog-After. They answer with ids, since the records have no offsets yet.
import type { IncomingHttpHeaders } from 'node:http';
import { parseDuration, parseTime } from '../../text/units.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import type { DueTime } from '../../wire/schedules.ts';
import { fingerprintOfSchedule, timeFieldsOf } from '../../wire/schedules.ts';
import type { Append, LogRef } from '../../wire/session/logs.ts';
import type { Scheduled } from '../../wire/session/schedules.ts';
import { isNoted, NO_NOTE } from '../../wire/stream.ts';
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import type { Field } from '../fields.ts';
import { text } from '../fields.ts';
import type { Headers } from '../http-error.ts';
import { HttpError } from '../http-error.ts';
import type { Idempotency } from '../logs/idempotency.ts';
import { idempotencyOf } from '../logs/idempotency.ts';
import type { RecordSource } from '../new-batch.ts';
import { batchOf } from '../new-batch.ts';

const AT = text(
  'Schedules the records: they enter the log at this time, which is UTC unless it names a zone.',
  /^([0-9]{12,14}|[0-9]{4}-[0-9]{2}-[0-9]{2}([Tt ][0-9:.Zz+ -]{5,30})?)$/,
  'a time that exists, such as 2027-03-01T09:00Z, or milliseconds since 1970',
  // A plus sign that was not escaped arrives as a space.
  (time) => parseTime(time.replace(/(?<=:.*) /, '+')),
);

const AFTER = text(
  'Schedules the records: they enter the log after this time, as 30s, 10m or 7d.',
  /^(0|[0-9]{1,12}(\.[0-9]{1,3})?(ms|s|m|h|d))$/,
  'a duration with its unit, such as 30s, 10m or 7d',
  parseDuration,
);

export const DUE_QUERY = { at: AT, after: AFTER };

/** The spool's query belongs to the upstream. */
const DUE_HEADERS: Readonly<Record<string, Field<number>>> = { 'Sidelog-At': AT, 'Sidelog-After': AFTER };

export const DUE_HEADER_PARAMETERS = Object.entries(DUE_HEADERS).map(([name, field]) => {
  const { description, ...schema } = field.schema;
  return { name, in: 'header', description, schema };
});

/** `name` is in lower case. */
export function isDueHeader(name: string): boolean {
  return name === 'sidelog-at' || name === 'sidelog-after';
}

export function hasDueHeader(headers: IncomingHttpHeaders): boolean {
  return (headers['sidelog-at'] ?? headers['sidelog-after']) !== undefined;
}

/** Null for a plain append. Throws HttpError 400. */
export function dueOf(at: number | undefined, afterMs: number | undefined): DueTime | null {
  if (at === undefined) return afterMs === undefined ? null : { afterMs };
  if (afterMs === undefined) return { at };
  throw new HttpError(400, 'a record is due either at a time or after one: give one of the two');
}

/** The same from the spool's headers. */
export function dueInHeaders(headers: IncomingHttpHeaders): DueTime | null {
  if (!hasDueHeader(headers)) return null;
  const [at, afterMs] = Object.entries(DUE_HEADERS).map(([name, field]) => {
    const given = headers[name.toLowerCase()];
    const value = field.read(given);
    if (given === undefined || value !== undefined) return value;
    throw new HttpError(400, `${name} is not accepted; expected ${field.expected}`);
  });
  return dueOf(at, afterMs);
}

/** For a route that takes a due time in another way or not at all, and would append at once. Throws HttpError 400. */
export function refuseDueTime(isGiven: boolean): void {
  if (!isGiven) return;
  throw new HttpError(400, 'to schedule records, POST them to /v1/logs/NAME/records?after=10m or ?at=TIME');
}

/** Answers a POST of records, whose batch was made from `source`. */
export async function scheduleRecords(
  call: Call,
  ref: LogRef,
  { batch, expectedOffset }: Pick<Append, 'batch' | 'expectedOffset'>,
  source: RecordSource,
  due: DueTime,
): Promise<void> {
  if (expectedOffset !== NONE || isNoted(batch, 0)) {
    const others = 'expectedOffset, Producer-Id, Stream-Seq or Stream-Closed';
    throw new HttpError(
      400,
      `at and after do not go with ${others}: to repeat safely, send an Idempotency-Key`,
    );
  }
  // A retry has a trace of its own, and is a repeat all the same.
  const idempotency = idempotencyOf(call.request.headers, () => {
    const untraced = batchOf(source, NO_NOTE, undefined, batch.length);
    return fingerprintOfSchedule(timeFieldsOf(due), untraced.subarray(BATCH_HEADER_SIZE));
  });
  const { scheduled, headers } = await schedule(call, ref, batch, due, idempotency);
  const { isDuplicate: duplicate, logUid, ...ids } = scheduled;
  answerJson(call.response, 202, { ...ids, duplicate, logUid: logUid.toString('hex') }, headers);
}

/** `headers` are for the answer. */
export async function schedule(
  { logs }: Call,
  ref: LogRef,
  batch: Buffer,
  due: DueTime,
  idempotency: Idempotency | null,
): Promise<{ scheduled: Scheduled; headers: Headers }> {
  const keyed = { idempotencyKey: idempotency?.key, fingerprint: idempotency?.fingerprint };
  const scheduled = await logs.schedules.add(ref, { batch, due, ...keyed });
  const headers: Headers = { 'Sidelog-Scheduled-Id': String(scheduled.firstId) };
  if (idempotency !== null) headers['Idempotency-Status'] = scheduled.isDuplicate ? 'duplicate' : 'stored';
  return { scheduled, headers };
}
