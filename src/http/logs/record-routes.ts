// /v1/logs/NAME/records: append and read whole records, with keys, headers and offsets, in JSON.
import { readJson } from '../../text/json.ts';
import type { JsonValue } from '../../text/json.ts';
import { parseQueryTime } from '../../text/units.ts';
import { writeAscii } from '../../text/write.ts';
import { ErrorCode, hasCode, ignoreError, ProtocolError, tryOr } from '../../wire/errors.ts';
import { digestOf } from '../../wire/idempotency.ts';
import { NONE, U16_MAX, U64_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import type { RecordBytes } from '../../wire/record.ts';
import type { LogRef, LogState, ReadResult, ReadStart } from '../../wire/session/logs.ts';
import { Outcome } from '../../wire/streams/stream.ts';
import { batchCount } from '../../wire/batch.ts';
import { answerJson, JSON_TYPE } from '../answer.ts';
import { checkName } from '../call.ts';
import type { Call, Methods } from '../call.ts';
import { CHUNK_SIZE } from '../chunk.ts';
import { readFrom, restartAdvice, TABLE_START } from '../compaction/table-start.ts';
import { refuseConditions } from '../conditions.ts';
import type { Encoder } from '../encodings.ts';
import { LOG_UID, oneOf, queryOf, text, whole } from '../fields.ts';
import { HttpError, quoted } from '../http-error.ts';
import { itemsOf, jsonOf } from '../json-body.ts';
import { afterByteOrderMark, batchOf, linesOf } from '../new-batch.ts';
import type { RecordSource } from '../new-batch.ts';
import { recordOf } from '../record-json.ts';
import {
  DEBOUNCE_QUERY,
  DUE_QUERY,
  dueInQuery,
  hasDueHeader,
  refuseDueTime,
  scheduleRecords,
} from '../schedules/add.ts';
import { mediaTypeOf } from '../streams/stream-format.ts';
import { noteOf, traceOf } from '../streams/stream-headers.ts';
import { formatUid } from '../streams/stream-offset.ts';
import { rangeError } from '../streams/stream-read.ts';
import { refusalOf } from '../streams/stream-write.ts';
import { appendOnce, keyHeaders, untracedIdempotencyOf } from './idempotency.ts';
import { CONDITION_QUERY, KEY_MODE_QUERY, KEY_READ_QUERY } from './key-fields.ts';
import { writeScannedRecord } from './record-writer.ts';
import { secondsField, TIME_PATTERN } from '../time-fields.ts';

const RECORDS_START = Buffer.from('{"records":[');
const LIMIT_DEFAULT = 1000;
const WAIT_MS_MAX = 60_000;
/** The maximum number of headers in one record. Each uses far more heap than its few bytes of JSON. */
const HEADERS_MAX = 4096;

export const READ_QUERY = {
  from: text(
    'An offset, earliest (default), next, time:2026-01-31T12:00:00Z or position:NAME. In a compacted log, table ' +
      "skips old records that are no key's current value, so it suits a reader whose state is empty.",
    new RegExp(
      `^([0-9]{1,16}|earliest|table|next|time:${TIME_PATTERN}|position:[A-Za-z0-9_-][A-Za-z0-9._-]{0,199})$`,
    ),
    'an offset, earliest, table, next, time:2026-01-31T12:00:00Z or position:NAME',
    startOf,
  ),
  limit: whole(
    `Records in the answer, ${LIMIT_DEFAULT} by default. It also ends after about 1 MiB of them.`,
    1,
  ),
  wait: secondsField(
    'How long to wait at the end for a record, as 500ms or 20s; a plain number is seconds. Cut to a minute.',
    'a time like 500ms or 20s (it waits at most 60s)',
    (ms) => Math.min(WAIT_MS_MAX, ms),
  ),
  ...KEY_READ_QUERY,
  logUid: LOG_UID,
  ...KEY_MODE_QUERY,
  // New parameters go last, because generated clients take them by position.
  prevTerm: whole(
    'The lastTerm of the response whose nextOffset is `from`. The read gets 410 if a rollback has replaced that record.',
    1,
  ),
};

export const APPEND_QUERY = {
  format: oneOf('lines: each line is the value of a record. By default the Content-Type decides.', [
    'json',
    'lines',
  ]),
  expectedOffset: whole('Only if the log ends at this offset.'),
  ...CONDITION_QUERY,
  ...DUE_QUERY,
  logUid: LOG_UID,
  ...DEBOUNCE_QUERY,
};

/** Content types that are parsed as JSON. `curl -d` sends the form type by default. */
const JSON_TYPES = ['', 'application/x-www-form-urlencoded', JSON_TYPE];
export const JSON_LINES_TYPES = [
  'application/x-ndjson',
  'application/jsonl',
  'application/ndjson',
  'application/jsonlines',
];

export const RECORDS: Methods = { GET: read, HEAD: read, POST: append };

function startOf(from: string): ReadStart | undefined {
  if (from === 'earliest') return { from: From.EARLIEST };
  if (from === 'table') return TABLE_START;
  if (from === 'next') return { from: From.NEXT };
  const rest = from.slice(from.indexOf(':') + 1);
  if (from.startsWith('position:')) return { from: From.POSITION, positionName: checkName('position', rest) };
  if (from.startsWith('time:')) return { from: From.TIME, value: parseQueryTime(rest) };
  return Number(from) <= U64_MAX ? { from: From.OFFSET, value: Number(from) } : undefined;
}

/** Throws HttpError 400 for a `prevTerm` without an offset. */
export function readStartOf(query: {
  readonly from?: ReadStart | undefined;
  readonly prevTerm?: number | undefined;
}): ReadStart {
  const { from = { from: From.EARLIEST }, prevTerm } = query;
  if (prevTerm === undefined) return from;
  if (from.from !== From.OFFSET) throw new HttpError(400, 'with prevTerm, from must be an offset');
  return { ...from, prevTerm };
}

async function read(call: Call): Promise<void> {
  const query = queryOf(call, READ_QUERY);
  if (query.scan === 'true') return (await import('./key-scan.ts')).scanForKey(call, query);
  const isLive = query.live !== undefined || query.lastEventId !== undefined;
  if (query.key !== undefined || query.keyBase64 !== undefined || query.last === 'true' || isLive) {
    return (await import('./key-routes.ts')).readByKey(call, query);
  }
  const { limit = LIMIT_DEFAULT, wait: waitMs = 0, logUid } = query;
  const from = readStartOf(query);
  if (waitMs > 0) call.willWait(waitMs);
  let state = await call.logs.state({ log: call.log, logUid });
  // The offset is past this node's end of the log, but this node may lag, so confirm with the leader.
  if (from.from === From.OFFSET && from.value! > state.nextOffset)
    state = await call.logs.confirmedState(state);
  const fetch = (start: ReadStart, ms: number): Promise<ReadResult> =>
    readFrom(call.logs, state, start, { maxBytes: CHUNK_SIZE, waitMs: ms }).catch((error: unknown) => {
      throw readError(error, start, state);
    });
  const { chunk, bytes } = await call.encode(
    fetch,
    { start: from, waitMs },
    jsonEncoder(state.logUid, limit),
  );
  const { nextOffset, lastTerm, logStart, committedEnd, closed } = chunk;
  const upToDate = chunk.upToDate && (waitMs === 0 || (await endsAt(call, state, nextOffset)));
  const range = { nextOffset, lastTerm, logStart, committedEnd };
  const end = { ...range, upToDate, closed, logUid: formatUid(state.logUid) };
  const rest = Buffer.from(`],${JSON.stringify(end).slice(1)}\n`);
  call.answerEncoded({ 'Content-Type': JSON_TYPE }, [RECORDS_START, bytes, rest]);
}

/** Encodes the elements of the array `records`. */
function jsonEncoder(logUid: Buffer, countMax: number): Encoder {
  return {
    id: `json ${formatUid(logUid)}`,
    countMax,
    add(body, record) {
      if (body.length > 0) writeAscii(body, ',');
      writeScannedRecord(body, record);
    },
    finish: (body) => body.view(),
  };
}

/**
 * Asks the leader whether the log ends at `offset`. A follower learns of a commit shortly after another node
 * has acknowledged it. A read that does not wait has already asked.
 */
async function endsAt({ logs }: Call, ref: LogRef, offset: number): Promise<boolean> {
  const state = await logs.confirmedState(ref).catch(ignoreError(ProtocolError, null));
  return state !== null && state.nextOffset <= offset;
}

function readError(error: unknown, start: ReadStart, state: LogState): unknown {
  const restart = restartAdvice(state);
  if (!hasCode(error, ErrorCode.POSITION_NOT_FOUND)) return rangeError(error, start.value ?? 0, restart);
  const message = `the log has no position ${start.positionName}: read from=${state.compact ? 'table with an empty state' : 'earliest'}, then PUT the position`;
  return new HttpError(404, message, {}, { code: error.code });
}

async function append(call: Call): Promise<void> {
  const { request, response, logs, log, ports } = call;
  if (!logs.mayAppend(log)) await logs.refuseAppend(log);
  const { headers } = request;
  const query = queryOf(call, APPEND_QUERY);
  const { format = formatOf(headers['content-type']), expectedOffset = NONE, logUid } = query;
  const due = dueInQuery(query);
  refuseDueTime(hasDueHeader(headers));
  refuseConditions(headers, 'expectedOffset or logUid');
  if (headers['stream-expected-offset'] !== undefined) {
    throw new HttpError(400, 'Stream-Expected-Offset is for /v1/stream/: here it is ?expectedOffset=N');
  }
  const note = noteOf(headers);
  const body = await call.body();
  if (query.format === undefined && format === 'lines') refuseMislabeledJson(headers['content-type']!, body);
  const source = format === 'lines' ? linesOf(body) : jsonRecordsOf(body);
  const batch = call.keep(batchOf(source, note, traceOf(headers), ports.maxBatch));
  if (batch.length === 0) throw new HttpError(400, 'the body has no records: send one like {"value":"text"}');
  if (query.unchangedSince !== undefined || (query.appendId ?? 0) !== 0) {
    return (await import('./key-routes.ts')).appendIfUnchanged(call, query, batch);
  }
  if (due !== null) return scheduleRecords(call, { log, logUid }, { batch, expectedOffset }, source, due);
  const count = batchCount(batch, 0);
  const idempotency = untracedIdempotencyOf(headers, { batch, source }, digestOf);
  const acked = await appendOnce(logs, { log, logUid }, { batch, note, expectedOffset }, idempotency);
  if (acked.outcome > Outcome.DUPLICATE) throw refusalOf(acked, note);
  const duplicate = acked.outcome === Outcome.DUPLICATE;
  // The log remembers a producer's last request, but not the offsets of its records.
  const isPlaceKnown = !duplicate || acked.keyStatus === 'duplicate';
  const appended = {
    baseOffset: isPlaceKnown ? acked.nextOffset - count : null,
    nextOffset: acked.nextOffset,
    duplicate,
    logUid: formatUid(acked.logUid),
    warning: acked.warning,
  };
  answerJson(response, 200, appended, keyHeaders(acked));
}

function formatOf(contentType = ''): 'json' | 'lines' {
  const type = mediaTypeOf(contentType);
  if (type === 'text/plain') return 'lines';
  if (JSON_TYPES.includes(type) || JSON_LINES_TYPES.includes(type)) return 'json';
  const taken = `${JSON_TYPE}, ${JSON_LINES_TYPES[0]} or text/plain`;
  throw new HttpError(
    415,
    `Content-Type ${quoted(type)} is not accepted; expected ${taken}, or ?format=lines`,
  );
}

/**
 * `fetch` and other HTTP libraries label a string as text/plain with a charset. Storing JSON records as lines would
 * silently drop their keys and headers. A bare text/plain is no library's default, so its sender means it.
 */
function refuseMislabeledJson(contentType: string, body: Buffer): void {
  if (!contentType.includes(';') || !body.includes('"value"')) return;
  const isRecords = (): boolean => {
    jsonRecordsOf(body)(() => {});
    return true;
  };
  if (!tryOr(isRecords, false, HttpError)) return;
  const remedy = `send Content-Type: ${JSON_TYPE}, or add ?format=lines to store each line as a value`;
  throw new HttpError(415, `the body has JSON records, but its Content-Type is text/plain: ${remedy}`);
}

/** Parses one record, an array of records, or one record per line. */
function jsonRecordsOf(body: Buffer): RecordSource {
  const start = afterByteOrderMark(body);
  const bytes = start === 0 ? body : body.subarray(start);
  return (add) => {
    if (!hasLinesOfJson(bytes)) {
      for (const [i, item] of itemsOf(jsonOf(bytes, 'the body')).entries())
        add(checkedRecord(item, `record ${i + 1}`));
      return;
    }
    let number = 0;
    linesOf(bytes)(({ value }) => {
      const line = value as Buffer;
      number++;
      if (!isBlank(line)) add(checkedRecord(jsonOf(line, `line ${number}`), `line ${number}`));
    });
  };
}

/**
 * Whether the body is JSON Lines: it is blank, or its first line is a complete value and more text follows.
 */
function hasLinesOfJson(bytes: Buffer): boolean {
  const start = bytes.findIndex((byte) => byte > SPACE);
  const end = bytes.indexOf(NEWLINE, start);
  if (start < 0) return true;
  if (end < 0 || isBlank(bytes.subarray(end))) return false;
  return tryOr(() => readJson(bytes.subarray(start, end)), null) !== null;
}

const SPACE = 0x20;
const NEWLINE = 0x0a;

function isBlank(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === SPACE || byte === 0x09 || byte === NEWLINE || byte === 0x0d);
}

function fitsU16(part: string | Uint8Array): boolean {
  return (typeof part === 'string' ? Buffer.byteLength(part) : part.length) <= U16_MAX;
}

/** Validates one record. Throws HttpError 400 with a message that begins with `where`. */
function checkedRecord(item: JsonValue, where: string): RecordBytes {
  try {
    const record = recordOf(item, '?format=lines', HEADERS_MAX);
    const { key, headers = [] } = record;
    if ((key == null || fitsU16(key)) && headers.every((header) => header.every(fitsU16))) return record;
    throw new RangeError(`a key and a header have at most ${U16_MAX} bytes each`);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new HttpError(400, `${where}: ${error.message}`);
  }
}
