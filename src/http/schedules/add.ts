// Appends with a due time: `?at=` and `?after=` on /v1/logs/LOG/records, and the spool's Sidelog-At and
// Sidelog-After headers. The responses contain ids, because the records have no offsets yet.
import type { IncomingHttpHeaders } from 'node:http';
import { receiptFlagsOf } from '../../wire/schedules/described-schedules.ts';
import { NONE } from '../../wire/limits.ts';
import { SCHEDULE } from '../../wire/operations/schedules.ts';
import type { DebounceFields, DueTime, ScheduleResponse } from '../../wire/schedules/schedules.ts';
import { fingerprintOfSchedule, SCHEDULE_REPLACE, timeFieldsOf } from '../../wire/schedules/schedules.ts';
import type { Append, LogRef } from '../../wire/session/logs.ts';
import { isNoted } from '../../wire/streams/stream.ts';
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { type Field, oneOf, text, type Values } from '../fields.ts';
import type { Headers } from '../http-error.ts';
import { HttpError } from '../http-error.ts';
import type { Idempotency } from '../logs/idempotency.ts';
import { storedKeyOf, untracedIdempotencyOf } from '../logs/idempotency.ts';
import type { RecordSource } from '../new-batch.ts';
import { durationField, timeField } from '../time-fields.ts';

const AT = timeField(
  'Schedules the records: they are appended at this time, which is UTC unless it names a zone.',
  'a time that exists, such as 2027-03-01T09:00Z, or 13 digits of milliseconds since 1970',
);

const AFTER = durationField(
  'Schedules the records: they are appended after this delay, such as 30s, 10m or 7d.',
  'a duration with its unit, such as 30s, 10m or 7d',
);

const REPLACE = oneOf(
  'With at or after: atomically cancels the pending records that have the same Idempotency-Key.',
  ['true', 'false'],
);

export const DEBOUNCE_QUERY = {
  debounce: text(
    'With after: replaces the record with the same debounce key, record key and task header, unless it is due.',
    /^[\s\S]{1,256}$/,
    'a key of 1 to 256 characters',
    (key) => storedKeyOf(Buffer.from(key)),
  ),
  maxWait: durationField(
    'With debounce: the record is due at most this long after the first request of its burst.',
    'a duration with its unit, such as 30s or 10m',
  ),
};

export const DUE_QUERY = { at: AT, after: AFTER, replace: REPLACE };

type Due = DueTime & { readonly replace?: boolean; readonly debounce?: DebounceFields };

/** The spool takes the due time in headers, because its query string belongs to the upstream. */
const DUE_HEADERS: Readonly<Record<string, Field<number>>> = { 'Sidelog-At': AT, 'Sidelog-After': AFTER };

export const DUE_HEADER_PARAMETERS = Object.entries(DUE_HEADERS).map(([name, field]) => {
  const { description, ...schema } = field.schema;
  return { name, in: 'header', description, schema };
});

export function hasDueHeader(headers: IncomingHttpHeaders): boolean {
  return (headers['sidelog-at'] ?? headers['sidelog-after']) !== undefined;
}

/** Returns the due time, or null for an immediate append. Throws HttpError 400. */
function dueOf(at: number | undefined, afterMs: number | undefined): DueTime | null {
  if (at === undefined) return afterMs === undefined ? null : { afterMs };
  if (afterMs === undefined) return { at };
  throw new HttpError(400, 'a record must have either a due time or a delay, not both');
}

/** Like `dueOf`, but reads the query of an append. */
export function dueInQuery(query: Values<typeof DUE_QUERY & typeof DEBOUNCE_QUERY>): Due | null {
  const { at, after, replace, debounce: key, maxWait } = query;
  const due = dueOf(at, after);
  if (key !== undefined) {
    if (after === undefined || replace === 'true')
      throw new HttpError(400, 'debounce must be used with after, and without replace');
    return {
      afterMs: after,
      debounce: { key, maxWaitMs: maxWait ?? NONE, caller: 0, sequence: 0, ageMs: 0 },
    };
  }
  if (maxWait !== undefined) throw new HttpError(400, 'maxWait must be used with debounce');
  if (replace !== 'true') return due;
  if (due === null) throw new HttpError(400, 'replace is only for scheduled records: add at or after');
  return { ...due, replace: true };
}

/** Like `dueOf`, but reads the spool's headers. */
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

/**
 * Rejects a due time given in a form that the route does not support, which would otherwise be ignored and
 * cause an immediate append. Throws HttpError 400.
 */
export function refuseDueTime(isGiven: boolean): void {
  if (!isGiven) return;
  throw new HttpError(400, 'to schedule records, POST them to /v1/logs/NAME/records?after=10m or ?at=TIME');
}

/** Schedules the records of a POST and sends the response. `batch` was built from `source`. */
export async function scheduleRecords(
  call: Call,
  ref: LogRef,
  { batch, expectedOffset }: Pick<Append, 'batch' | 'expectedOffset'>,
  source: RecordSource,
  due: Due,
): Promise<void> {
  if (expectedOffset !== NONE || isNoted(batch, 0)) {
    const others = 'expectedOffset, Producer-Id, Stream-Seq or Stream-Closed';
    throw new HttpError(
      400,
      `at and after cannot be combined with ${others}: to repeat safely, send an Idempotency-Key`,
    );
  }
  const digest = (records: Buffer): Buffer => fingerprintOfSchedule(timeFieldsOf(due), records);
  const idempotency = untracedIdempotencyOf(call.request.headers, { batch, source }, digest);
  const { scheduled, headers } = await schedule(call, ref, batch, due, idempotency);
  answerJson(call.response, 202, { ...scheduled, logUid: scheduled.logUid.toString('hex') }, headers);
}

type Scheduled = Omit<ScheduleResponse, 'flags'> & ReturnType<typeof receiptFlagsOf>;

/** Schedules a batch. The returned `headers` belong in the HTTP response. */
export async function schedule(
  { logs }: Call,
  ref: LogRef,
  batch: Buffer,
  due: Due,
  idempotency: Idempotency | null,
): Promise<{ scheduled: Scheduled; headers: Headers }> {
  if (due.replace && idempotency === null) {
    throw new HttpError(400, 'replace needs the header Idempotency-Key, which names the record to replace');
  }
  const { flags: timeFlags, time } = timeFieldsOf(due);
  const keyed = { idempotencyKey: idempotency?.key, fingerprint: idempotency?.fingerprint };
  const { flags, ...receipt } = await logs.invoke(SCHEDULE, {
    ...ref,
    flags: timeFlags | (due.replace ? SCHEDULE_REPLACE : 0),
    time,
    ...keyed,
    debounce: due.debounce,
    batch,
  });
  const { logUid, ...ids } = receipt;
  const scheduled = { ...ids, ...receiptFlagsOf(flags), logUid };
  const headers: Headers = { 'Sidelog-Scheduled-Id': String(scheduled.firstId) };
  if (idempotency !== null) headers['Idempotency-Status'] = scheduled.duplicate ? 'duplicate' : 'stored';
  if (scheduled.canceled) headers['Sidelog-Scheduled-State'] = 'canceled';
  return { scheduled, headers };
}
