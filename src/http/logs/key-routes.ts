// Reads by key and conditional appends on /v1/logs/NAME/records. record-routes.ts has parsed the query.
import { isUtf8 } from 'node:buffer';
import { writeAscii } from '../../text/write.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import type * as wire from '../../wire/keys.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { APPEND_IF } from '../../wire/operations/keys.ts';
import { PRODUCE_DUPLICATE } from '../../wire/ops.ts';
import { RecordReader } from '../../wire/record.ts';
import type { LogState } from '../../wire/session/logs.ts';
import { isNoted } from '../../wire/streams/stream.ts';
import { answerJson, JSON_TYPE } from '../answer.ts';
import type { Call } from '../call.ts';
import type { Values } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { formatUid } from '../streams/stream-offset.ts';
import { sendKeyEvents } from './key-events.ts';
import {
  checkKeyQuery,
  KeyReader,
  type KeyTarget,
  type ReadQuery,
  sizeOfPage,
  stateFor,
  visitPage,
  writerFor,
} from './key-reader.ts';
import type { APPEND_QUERY } from './record-routes.ts';
import { writeScannedRecord } from './record-writer.ts';

type AppendQuery = Values<typeof APPEND_QUERY>;

export function readByKey(call: Call, query: ReadQuery): Promise<void> {
  return readKey(call, { key: keyOf(query), hidesStreams: false }, query);
}

/** Responds with one page of a key's records, or follows the key with `live=sse`. */
export async function readKey(call: Call, target: KeyTarget, query: ReadQuery): Promise<void> {
  checkKeyQuery(query);
  if (query.live !== undefined) return sendKeyEvents(call, target, query);
  const { wait: waitMs = 0 } = query;
  if (waitMs > 0) call.willWait(waitMs);
  const reader = new KeyReader(call, await stateFor(call, query), target, query);
  let hasWaited = waitMs > 0;
  // The callback keeps the records out of this function, which would hold them while it waits.
  const respond = (page: wire.FetchKeyResponse): boolean => {
    if (hasWaited) call.identifyAgain();
    if (!call.ticket.reserve(sizeOfPage(page))) return false;
    answerPage(call, reader.state, page);
    return true;
  };
  for (let ms = waitMs; !(await reader.read(ms).then(respond)); ms = 0) {
    hasWaited = true;
    await call.waitForRoom();
  }
}

function answerPage(call: Call, state: LogState, page: wire.FetchKeyResponse): void {
  const body = writerFor(page);
  writeAscii(body, '{"records":[');
  visitPage(page, (record, index) => {
    if (index > 0) writeAscii(body, ',');
    writeScannedRecord(body, record);
  });
  const { nextOffset, logStart, committedEnd } = page;
  const upToDate = nextOffset === committedEnd;
  const closed = upToDate && state.closed;
  const end = { nextOffset, logStart, committedEnd, upToDate, closed, logUid: formatUid(state.logUid) };
  writeAscii(body, `],${JSON.stringify(end).slice(1)}\n`);
  call.answerRecords({ 'Content-Type': JSON_TYPE }, body.view());
}

/** Throws HttpError 400. */
function keyOf({ key, keyBase64, last }: ReadQuery): Buffer {
  if (key !== undefined && keyBase64 !== undefined)
    throw new HttpError(400, 'give key or keyBase64, not both');
  const given = key ?? keyBase64;
  if (given !== undefined) return given;
  if (last === 'true') throw new HttpError(400, 'last needs a key: add ?key=KEY');
  throw new HttpError(400, 'live=sse needs a key: add key=KEY, or follow the whole log at /v1/stream/LOG');
}

export async function appendIfUnchanged(call: Call, query: AppendQuery, batch: Buffer): Promise<void> {
  const { unchangedSince, appendId = 0, logUid } = query;
  if (unchangedSince === undefined) throw new HttpError(400, 'appendId needs the parameter unchangedSince');
  refuseOtherConditions(call, query, batch);
  const conditions =
    typeof unchangedSince === 'number'
      ? keysIn(batch).map((key) => ({ key, since: unchangedSince }))
      : Object.entries(unchangedSince).map(([key, since]) => ({ key: Buffer.from(key), since }));
  const request = { log: call.log, logUid, appendId, fence: 0, conditions, batch };
  const receipt = await call.logs.invoke(APPEND_IF, request).catch((error: unknown) => {
    throw appendError(error, conditions);
  });
  answerJson(call.response, 200, {
    baseOffset: receipt.baseOffset,
    nextOffset: receipt.nextOffset,
    duplicate: receipt.flags === PRODUCE_DUPLICATE,
    logUid: formatUid(receipt.logUid ?? logUid!),
  });
}

function refuseOtherConditions(
  { request }: Call,
  { at, after, expectedOffset }: AppendQuery,
  batch: Buffer,
): void {
  if (isNoted(batch, 0) || request.headers['idempotency-key'] !== undefined) {
    const others = 'Idempotency-Key, Producer-Id, Stream-Seq or Stream-Closed';
    throw new HttpError(
      400,
      `unchangedSince cannot be combined with ${others}: use appendId for safe retries`,
    );
  }
  if (at !== undefined || after !== undefined || expectedOffset !== undefined) {
    throw new HttpError(400, 'unchangedSince cannot be combined with at, after or expectedOffset');
  }
}

/** Returns the distinct keys of a batch that this server has built. Throws HttpError 400. */
function keysIn(batch: Buffer): Buffer[] {
  const keys = new Map<string, Buffer>();
  for (const reader = new RecordReader().reset(batch, BATCH_HEADER_SIZE, batch.length); reader.next();) {
    const key = reader.key();
    if (key !== null) keys.set(key.toString('latin1'), key);
  }
  if (keys.size > 0) return [...keys.values()];
  throw new HttpError(
    400,
    'unchangedSince needs a record that has a key, such as {"key":"order-7","value":"paid"}',
  );
}

function appendError(error: unknown, conditions: readonly wire.KeyCondition[]): unknown {
  if (hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) {
    const { range } = error.detail;
    const status = conditions.some(({ since }) => since > range!.committedEnd) ? 400 : 410;
    return new HttpError(status, error.message, {}, { code: error.code, details: { ...range } });
  }
  if (!hasCode(error, ErrorCode.KEY_CHANGED)) return error;
  const { condition, offset } = error.detail.conflict!;
  const { key } = conditions[condition]!;
  const named: Record<string, string> = isUtf8(key)
    ? { key: key.toString() }
    : { keyBase64: key.toString('base64') };
  return new HttpError(409, error.message, {}, { code: error.code, details: { ...named, offset } });
}
