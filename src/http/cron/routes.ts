// /v1/logs/LOG/crons: list the crons of a log, and set, show, run or delete one.
import { type JsonValue, kindOf, membersOf, parsed } from '../../text/json.ts';
import { Writer } from '../../wire/bytes.ts';
import * as wire from '../../wire/schedules/cron.ts';
import { cronStatusOf } from '../../wire/schedules/described-cron.ts';
import { contentOf } from '../../wire/groups/groups.ts';
import * as ops from '../../wire/operations/cron.ts';
import { encodeRecord, recordBytes } from '../../wire/record.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { LOG_UID, oneOf, queryOf, refuseBody, text, valuesOf, whole } from '../fields.ts';
import { refuseOptionsInBody } from '../groups/group-routes.ts';
import { HttpError } from '../http-error.ts';
import { jsonOf } from '../json-body.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { afterByteOrderMark } from '../new-batch.ts';
import { jsonContentOf, recordOf } from '../record-json.ts';

/** JSON escapes can make a record six times as large. */
const BODY_SIZE_MAX = 8 * wire.CRON_RECORD_SIZE_MAX;
const EXAMPLE = '{"expression":"0 9 * * *","record":{"value":"report"}}';

const asGiven = (given: string): string => given;

export const SCHEDULE_FIELDS = {
  expression: text(
    'Five fields, such as "0 9 * * 1-5", or a shorthand such as "@daily". Give this or everyMs.',
    /^[\t -~]{1,256}$/,
    'a cron expression of at most 256 characters',
    asGiven,
  ),
  everyMs: whole(
    'An interval. Runs are due at its multiples since 1970.',
    wire.EVERY_MS_MIN,
    wire.EVERY_MS_MAX,
  ),
  zone: text(
    'The IANA time zone of the expression. The default is UTC.',
    /^[!-~]{1,200}$/,
    'a time zone such as Europe/Berlin',
    asGiven,
  ),
  skipWhile: text(
    'A group of the log. A run is skipped while the group has not finished the previous one.',
    /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,199}$/,
    'the name of a group',
    asGiven,
  ),
};

export const READ_QUERY = {
  records: oneOf("Include each cron's record, which needs the permission read.", ['true', 'false']),
  logUid: LOG_UID,
};

export const ALL_CRONS: Methods = { GET: list, HEAD: list };
export const ONE_CRON: Methods = { GET: get, HEAD: get, PUT: set, DELETE: remove };
export const RUN_CRON: Methods = { POST: run };

async function list(call: Call): Promise<void> {
  const fields = readFields(call);
  const crons = await ops.allCrons((after) =>
    call.logs.invoke(ops.LIST_CRONS, { ...fields, name: '', after }),
  );
  call.answerLargeJson({ crons: crons.map(cronJson) });
}

async function get(call: Call): Promise<void> {
  const fields = { ...readFields(call), after: '', name: call.names['cron']! };
  call.answerLargeJson(cronJson((await call.logs.invoke(ops.LIST_CRONS, fields)).crons[0]!));
}

async function set(call: Call): Promise<void> {
  const ref = cronRef(call);
  const members = await membersOfBody(call);
  const isRecord = ([name]: [JsonValue, JsonValue]): boolean => parsed(name) === 'record';
  const [record, ...repeated] = members.filter(isRecord);
  if (record === undefined || repeated.length > 0) {
    throw new HttpError(400, `the body must have one field "record", as in ${EXAMPLE}`);
  }
  const others = members.filter((member) => !isRecord(member));
  const { expression = '', everyMs = 0, zone = '', skipWhile = '' } = valuesOf(others, SCHEDULE_FIELDS);
  const fields = { ...ref, expression, everyMs, zone, skipWhile, record: encode(record[1]) };
  const response = await call.logs.invoke(ops.SET_CRON, fields);
  answerJson(call.response, response.flags === wire.CRON_CREATED ? 201 : 200, cronStatusOf(response));
}

async function remove(call: Call): Promise<void> {
  const ref = cronRef(call);
  await refuseBody(call);
  await call.logs.invoke(ops.DELETE_CRON, ref);
  answer(call.response, 204);
}

async function run(call: Call): Promise<void> {
  const ref = cronRef(call);
  await refuseOptionsInBody(call);
  answerJson(call.response, 200, await call.logs.invoke(ops.RUN_CRON, ref));
}

function cronRef(call: Call): { log: string; name: string; logUid?: Buffer } {
  return { log: call.log, name: call.names['cron']!, ...queryOf(call, LOG_QUERY) };
}

function readFields(call: Call): Omit<wire.ListCronsRequest, 'name' | 'after'> {
  const { records, logUid } = queryOf(call, READ_QUERY);
  return { log: call.log, logUid, flags: records === 'true' ? wire.WITH_RECORDS : 0 };
}

/** The members stay unparsed, so that a record's JSON value is stored exactly as it was written. */
async function membersOfBody(call: Call): Promise<[JsonValue, JsonValue][]> {
  const body = await call.body(BODY_SIZE_MAX);
  const json = body.length === 0 ? null : jsonOf(body.subarray(afterByteOrderMark(body)), 'the body');
  if (json !== null && kindOf(json) === 'object') return membersOf(json, BODY_SIZE_MAX);
  throw new HttpError(400, `the body must be a JSON object such as ${EXAMPLE}`);
}

function encode(json: JsonValue): Buffer {
  const w = new Writer();
  try {
    encodeRecord(w, recordBytes(recordOf(json, 'the field "value"')));
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new HttpError(400, `record: ${error.message}`);
  }
  if (w.length <= wire.CRON_RECORD_SIZE_MAX) return w.view();
  throw new HttpError(
    413,
    `the record has ${w.length} bytes; a cron's limit is ${wire.CRON_RECORD_SIZE_MAX}`,
  );
}

function cronJson(info: wire.CronInfo): object {
  const content = contentOf(info.record);
  return { ...cronStatusOf(info), ...(content !== null && { record: jsonContentOf(content) }) };
}
