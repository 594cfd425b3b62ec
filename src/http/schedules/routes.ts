// /v1/logs/LOG/scheduled: list the pending records of a log, and look at, cancel or run one.
import {
  describeStatus,
  type ScheduledStatus,
  statusOf,
  summaryOf,
} from '../../wire/schedules/described-schedules.ts';
import { ErrorCode, errorName } from '../../wire/errors.ts';
import { contentOf } from '../../wire/groups/groups.ts';
import { U64_MAX } from '../../wire/limits.ts';
import * as ops from '../../wire/operations/schedules.ts';
import type { ScheduledRecord } from '../../wire/schedules/schedules.ts';
import {
  CANCEL_ALL,
  LIST_HAS_MORE,
  SCHEDULED_AT_ONCE_MAX,
  SCHEDULED_LISTED_DEFAULT,
  ScheduledOutcome,
} from '../../wire/schedules/schedules.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { LOG_UID, queryOf, refuseBody, text, whole } from '../fields.ts';
import { refuseOptionsInBody } from '../groups/group-routes.ts';
import { HttpError, quoted } from '../http-error.ts';
import { storedKeyOf } from '../logs/idempotency.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { jsonContentOf } from '../record-json.ts';

export const SCHEDULED_ID = whole('As the answer to its request, or the list, gave it.');

export const LIST_QUERY = {
  limit: whole(
    `Records at most, ${SCHEDULED_LISTED_DEFAULT} by default. With 0 the request does not need consume.`,
    0,
    SCHEDULED_AT_ONCE_MAX,
  ),
  cursor: text(
    'The value from the previous page.',
    /^[0-9]{1,15}-[0-9]{1,16}$/,
    'the cursor of a page',
    (cursor) => {
      const [due, id] = cursor.split('-').map(Number) as [number, number];
      return { due, id: Math.min(id, U64_MAX) };
    },
  ),
  logUid: LOG_UID,
};

export const KEY_QUERY = {
  key: text('The Idempotency-Key with which the records were scheduled.', /./, 'an Idempotency-Key', (key) =>
    storedKeyOf(Buffer.from(key)),
  ),
  logUid: LOG_UID,
};

export const ALL_SCHEDULED: Methods = { GET: list, HEAD: list, DELETE: cancelAll };
export const ONE_SCHEDULED: Methods = { GET: get, HEAD: get, DELETE: cancel };
export const RUN_SCHEDULED: Methods = { POST: run };
export const SCHEDULED_STATUS: Methods = { GET: status, HEAD: status };
export const SCHEDULED_BY_KEY: Methods = { DELETE: cancelByKey };

async function list(call: Call): Promise<void> {
  const { limit = SCHEDULED_LISTED_DEFAULT, cursor: after, logUid } = queryOf(call, LIST_QUERY);
  const range = { maxRecords: limit, afterDue: after?.due ?? 0, afterId: after?.id ?? 0 };
  const page = await call.logs.invoke(ops.LIST_SCHEDULED, { log: call.log, logUid, ...range });
  call.requireRoomToSend(page.records.reduce((size, { record }) => size + record.length, 0));
  const last = page.flags === LIST_HAS_MORE ? page.records.at(-1) : undefined;
  const cursor = last === undefined ? null : `${last.due}-${last.id}`;
  call.answerLargeJson({ ...summaryOf(page), records: page.records.map(jsonOf), cursor });
}

async function get(call: Call): Promise<void> {
  const id = idIn(call);
  const fields = { ...refIn(call), afterDue: 0, afterId: 0, maxRecords: 1, id };
  const [record] = (await call.logs.invoke(ops.LIST_SCHEDULED, fields)).records;
  if (record === undefined) throw await notListed(call, id);
  call.requireRoomToSend(record.record.length);
  call.answerLargeJson(jsonOf(record));
}

async function status(call: Call): Promise<void> {
  const id = idIn(call);
  answerJson(call.response, 200, { id, ...(await statusIn(call, id)) });
}

async function statusIn(call: Call, id: number): Promise<ScheduledStatus> {
  return statusOf(await call.logs.invoke(ops.DESCRIBE_SCHEDULED, { ...refIn(call), id }));
}

/** Builds the 404 for a record that is not listed, which says what became of the record. */
async function notListed(call: Call, id: number): Promise<HttpError> {
  const found = await statusIn(call, id);
  const { state, offset } = found;
  const text = state === 'pending' ? 'is in transit to the log' : describeStatus(found);
  const details = { state, ...(offset !== null && { offset }) };
  return new HttpError(404, `record ${id} ${text}`, {}, { code: errorName(ErrorCode.WRONG_STATE), details });
}

async function cancelByKey(call: Call): Promise<void> {
  const { key: idempotencyKey, logUid } = queryOf(call, KEY_QUERY);
  if (idempotencyKey === undefined) throw new HttpError(400, 'give the Idempotency-Key as ?key=KEY');
  await refuseBody(call);
  const request = { log: call.log, logUid, idempotencyKey };
  const [outcome] = (await call.logs.invoke(ops.CANCEL_SCHEDULED_KEY, request)).outcomes;
  if (outcome === ScheduledOutcome.OK) return answer(call.response, 204);
  if (outcome === ScheduledOutcome.NOT_YOURS) {
    throw new HttpError(
      403,
      'another identity scheduled the record with this key, so this needs the permission jobs or admin',
    );
  }
  throw new HttpError(404, 'no pending record has this key', {}, { code: errorName(ErrorCode.WRONG_STATE) });
}

async function cancel(call: Call): Promise<void> {
  const [ref, id] = [refIn(call), idIn(call)];
  await refuseBody(call);
  const { outcomes } = await call.logs.invoke(ops.CANCEL_SCHEDULED, { ...ref, flags: 0, ids: [id] });
  answerOutcome(call, id, outcomes);
}

async function run(call: Call): Promise<void> {
  const [ref, id] = [refIn(call), idIn(call)];
  await refuseOptionsInBody(call);
  const { outcomes } = await call.logs.invoke(ops.RUN_SCHEDULED, { ...ref, ids: [id] });
  answerOutcome(call, id, outcomes);
}

async function cancelAll(call: Call): Promise<void> {
  const ref = refIn(call);
  await refuseBody(call);
  const { count } = await call.logs.invoke(ops.CANCEL_SCHEDULED, { ...ref, flags: CANCEL_ALL, ids: [] });
  answerJson(call.response, 200, { canceled: count });
}

function refIn(call: Call): LogRef {
  return { log: call.log, ...queryOf(call, LOG_QUERY) };
}

/** Parses the id in the request's path. Throws HttpError 400. */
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

function answerOutcome({ response }: Call, id: number, [outcome]: number[]): void {
  if (outcome === ScheduledOutcome.NOT_YOURS) {
    throw new HttpError(
      403,
      `another identity has scheduled record ${id}, so this needs the permission jobs or admin`,
    );
  }
  if (outcome !== ScheduledOutcome.OK) throw notPending(id);
  answer(response, 204);
}

function notPending(id: number): HttpError {
  const message = `record ${id} is not pending: it was appended, was canceled, or never existed`;
  return new HttpError(404, message, {}, { code: errorName(ErrorCode.WRONG_STATE) });
}
