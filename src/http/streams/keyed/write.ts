// PUT, POST and DELETE of a stream under a key. The log's leader checks each request against the stream's state,
// so only a request with If-Match or If-None-Match reads that state first.
import { DATA_RECORDS_MAX, dataRecord } from '../../../features/key-streams/format.ts';
import type {
  ChangeRequest,
  ChangeResponse,
  StreamDescription,
} from '../../../features/key-streams/operations.ts';
import { Action, CHANGE_KEY_STREAM, KeyOutcome } from '../../../features/key-streams/operations.ts';
import { emptyRequest } from '../../../features/key-streams/state.ts';
import { batchCount } from '../../../wire/batch.ts';
import { ErrorCode, hasCode } from '../../../wire/errors.ts';
import { NONE } from '../../../wire/limits.ts';
import { NO_NOTE, Outcome } from '../../../wire/streams/stream.ts';
import type { Call } from '../../call.ts';
import { checkConditions, isConditional, preconditionFailed } from '../../conditions.ts';
import { HttpError } from '../../http-error.ts';
import { batchOf, type RecordSource } from '../../new-batch.ts';
import { formatOf } from '../stream-format.ts';
import { contentTypeOf, noteOf, traceOf } from '../stream-headers.ts';
import { tagsOf } from '../stream-offset.ts';
import {
  asWished,
  checkType,
  closedError,
  creationNoteOf,
  isAboutBody,
  requireRecords,
  type Written,
  writtenOf,
} from '../stream-write.ts';
import { parsePosition } from './request.ts';
import { explainUnusableLog, infoOf, requireStream, uidOf } from './responses.ts';

type Expected = Pick<ChangeRequest, 'expectedId' | 'expectedEnd'>;

const ANY_STATE: Expected = { expectedId: NONE, expectedEnd: NONE };

export async function createKeyStream(
  call: Call,
  key: Buffer,
  body: Buffer,
  location: string,
): Promise<Written> {
  const { headers } = call.request;
  const note = creationNoteOf(headers);
  const made = note.made!;
  let stream = headers['if-match'] === undefined ? undefined : await describe(call, key);
  if (stream === undefined) {
    const request = { ...emptyRequest(call.log, key, Action.WRITE), note, contentType: made.contentType };
    const response = await sendWithBody(call, request, body);
    requireStream(response.outcome);
    stream = response.stream!;
    if (response.outcome === KeyOutcome.OK) {
      return { status: 201, headers: { Location: location, ...asWished(infoOf(stream), made, note.closes) } };
    }
  }
  checkConditions(headers, stream && tagsOf(infoOf(stream)));
  return { status: 200, headers: asWished(infoOf(stream!), made, note.closes) };
}

export async function appendToKeyStream(call: Call, key: Buffer, body: Buffer): Promise<Written> {
  const { headers } = call.request;
  const request = emptyRequest(call.log, key, Action.WRITE);
  request.note = noteOf(headers);
  if (body.length > 0) request.contentType = contentTypeOf(headers);
  if (isConditional(headers)) Object.assign(request, await checkPreconditions(call, key));
  const expected = headers['stream-expected-offset'];
  if (expected !== undefined) {
    const { id, offset } = parsePosition(String(expected));
    request.expectedId = id;
    request.expectedEnd = offset;
  }
  let response: ChangeResponse;
  try {
    response = await sendWithBody(call, request, body);
  } catch (error) {
    const current = isAboutBody(error, body) ? await describe(call, key).catch(() => null) : null;
    throw current?.closed ? closedError(infoOf(current)) : error;
  }
  const { outcome, stream, epoch, seq } = response;
  if (outcome === KeyOutcome.REPLACED && expected === undefined) throw changedSinceTag();
  requireStream(outcome);
  const { properties, closed, end } = stream!;
  if (outcome === KeyOutcome.WRONG_TYPE) checkType(properties.contentType, headers);
  const appended = { outcome, closed: Number(closed), nextOffset: end, epoch, seq, logUid: uidOf(stream!) };
  return writtenOf(appended, request.note, body.length > 0, headers);
}

export async function deleteKeyStream(call: Call, key: Buffer): Promise<void> {
  const expected = isConditional(call.request.headers) ? await checkPreconditions(call, key) : ANY_STATE;
  const { outcome } = await send(call, { ...emptyRequest(call.log, key, Action.DELETE), ...expected });
  if (outcome === KeyOutcome.REPLACED || outcome === Outcome.OFFSET_MISMATCH) throw changedSinceTag();
  requireStream(outcome);
}

/** Checks If-Match and If-None-Match, and returns the state that the write must still find. */
async function checkPreconditions(call: Call, key: Buffer): Promise<Expected> {
  const { headers } = call.request;
  const stream = await describe(call, key);
  if (stream === null) requireStream(KeyOutcome.NOT_FOUND);
  checkConditions(headers, tagsOf(infoOf(stream!)));
  return headers['if-match']?.includes('"')
    ? { expectedId: stream!.id, expectedEnd: stream!.end }
    : ANY_STATE;
}

function changedSinceTag(): HttpError {
  return preconditionFailed('the stream has changed since the ETag in If-Match');
}

async function describe(call: Call, key: Buffer): Promise<StreamDescription | null> {
  const { outcome, stream } = await send(call, emptyRequest(call.log, key, Action.DESCRIBE));
  if (outcome !== KeyOutcome.NOT_FOUND) requireStream(outcome);
  return stream;
}

function send(call: Call, request: ChangeRequest): Promise<ChangeResponse> {
  return call.logs.invoke(CHANGE_KEY_STREAM, request).catch((error: unknown) => {
    throw explainUnusableLog(error, call.log);
  });
}

/** Sets the request's batch to the records of the body, and sends the request. */
async function sendWithBody(call: Call, request: ChangeRequest, body: Buffer): Promise<ChangeResponse> {
  for (let trace = traceOf(call.request.headers); ; trace = undefined) {
    if (body.length > 0) request.batch = batchFor(call, request, body, trace);
    if (request.note.made === null) requireRecords(body, request.batch, request.note);
    try {
      return await call.logs.invoke(CHANGE_KEY_STREAM, request);
    } catch (error) {
      // The leader adds the state to the batch. Tracing must not fail a request that fits without it.
      if (trace === undefined || !hasCode(error, ErrorCode.BATCH_TOO_LARGE))
        throw explainUnusableLog(error, call.log);
    }
  }
}

function batchFor(
  call: Call,
  { key, contentType }: ChangeRequest,
  body: Buffer,
  trace: string | undefined,
): Buffer {
  const values = formatOf(contentType).split(body);
  const records: RecordSource = (add) => values(({ value }) => add(dataRecord(key, value)));
  const batch = batchOf(records, NO_NOTE, trace, call.ports.maxBatch);
  if (batch.length > 0 && batchCount(batch, 0) > DATA_RECORDS_MAX) {
    throw new HttpError(413, `an append must have at most ${DATA_RECORDS_MAX} records: send fewer at a time`);
  }
  return call.keep(batch);
}
