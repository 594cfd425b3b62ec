// /v1/logs/LOG/scheduled: list the pending records of a log, and look at, cancel or run one.
import { summaryOf } from '../../wire/described-schedules.ts';
import { ErrorCode, errorName } from '../../wire/errors.ts';
import { contentOf } from '../../wire/groups.ts';
import { U64_MAX } from '../../wire/limits.ts';
import type { ScheduledRecord } from '../../wire/schedules.ts';
import { SCHEDULED_AT_ONCE_MAX, SCHEDULED_LISTED_DEFAULT, ScheduledOutcome } from '../../wire/schedules.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import { answer, answerJson, JSON_TYPE } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { LOG_UID, queryOf, refuseBody, text, whole } from '../fields.ts';
import { refuseOptionsInBody } from '../groups/group-routes.ts';
import { HttpError, quoted } from '../http-error.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { jsonContentOf } from '../record-json.ts';

export const SCHEDULED_ID = whole('As the answer to its request, or the list, gave it.');

export const LIST_QUERY = {
  limit: whole(
    `Records at most, ${SCHEDULED_LISTED_DEFAULT} by default. With 0 it takes no permission to consume.`,
    0,
    SCHEDULED_AT_ONCE_MAX,
  ),
  cursor: text('That of the page before.', /^[0-9]{1,15}-[0-9]{1,16}$/, 'the cursor of a page', (cursor) => {
    const [due, id] = cursor.split('-').map(Number) as [number, number];
    return { due, id: Math.min(id, U64_MAX) };
  }),
  logUid: LOG_UID,
};

export const ALL_SCHEDULED: Methods = { GET: list, HEAD: list, DELETE: cancelAll };
export const ONE_SCHEDULED: Methods = { GET: get, HEAD: get, DELETE: cancel };
export const RUN_SCHEDULED: Methods = { POST: run };

async function list(call: Call): Promise<void> {
  const { limit = SCHEDULED_LISTED_DEFAULT, cursor: after, logUid } = queryOf(call, LIST_QUERY);
  const page = await call.logs.schedules.list({ log: call.log, logUid }, limit, after);
  const last = page.hasMore ? page.records.at(-1) : undefined;
  const cursor = last === undefined ? null : `${last.due}-${last.id}`;
  answerRecords(call, { ...summaryOf(page), records: page.records.map(jsonOf), cursor });
}

async function get(call: Call): Promise<void> {
  const id = idIn(call);
  const record = await call.logs.schedules.get(refIn(call), id);
  if (record === null) throw notPending(id);
  answerRecords(call, jsonOf(record));
}

async function cancel(call: Call): Promise<void> {
  const [ref, id] = [refIn(call), idIn(call)];
  await refuseBody(call);
  answerOutcome(call, id, await call.logs.schedules.cancel(ref, [id]));
}

async function run(call: Call): Promise<void> {
  const [ref, id] = [refIn(call), idIn(call)];
  await refuseOptionsInBody(call);
  answerOutcome(call, id, await call.logs.schedules.run(ref, [id]));
}

async function cancelAll(call: Call): Promise<void> {
  const ref = refIn(call);
  await refuseBody(call);
  answerJson(call.response, 200, { canceled: await call.logs.schedules.cancelAll(ref) });
}

function refIn(call: Call): LogRef {
  return { log: call.log, ...queryOf(call, LOG_QUERY) };
}

/** Throws HttpError 400. */
function idIn({ names }: Call): number {
  const written = names['id']!;
  const id = /^\d+$/.test(written) ? SCHEDULED_ID.read(Number(written)) : undefined;
  if (id !== undefined) return id;
  throw new HttpError(400, `the id ${quoted(written)} is not accepted; expected ${SCHEDULED_ID.expected}`);
}

function jsonOf({ record, ...facts }: ScheduledRecord): object {
  const content = contentOf(record);
  return { ...facts, ...(content === null ? { value: null, damaged: true } : jsonContentOf(content)) };
}

/** Such answers can be large, and count against the memory for readers. */
function answerRecords(call: Call, body: object): void {
  call.answerRecords({ 'Content-Type': JSON_TYPE }, Buffer.from(`${JSON.stringify(body)}\n`));
}

function answerOutcome({ response }: Call, id: number, [outcome]: ScheduledOutcome[]): void {
  if (outcome === ScheduledOutcome.NOT_YOURS) {
    throw new HttpError(403, `another identity has scheduled record ${id}: ask an administrator of the log`);
  }
  if (outcome !== ScheduledOutcome.OK) throw notPending(id);
  answer(response, 204);
}

function notPending(id: number): HttpError {
  const message = `record ${id} is not pending: it has entered the log, was canceled, or never existed`;
  return new HttpError(404, message, {}, { code: errorName(ErrorCode.WRONG_STATE) });
}
