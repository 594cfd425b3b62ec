// PUT and POST of a stream: headers and body become one entry of the log, and what the log says becomes a
// status (Durable Streams §5.1, §5.2).
//
// Invariants: success is answered only once the service has acked the entry. A request that is sent again
// finds what the first one did. A refusal that time will not mend rests on a state that the leader confirmed.
import type { IncomingHttpHeaders } from 'node:http';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../wire/session/logs.ts';
import type { Append, Logs, LogState } from '../../wire/session/logs.ts';
import { mediaTypeOf, NO_NOTE, Outcome } from '../../wire/streams/stream.ts';
import type { AppendStreamResponse, StreamNote, StreamProperties } from '../../wire/streams/stream.ts';
import { checkConditions, isConditional, preconditionFailed } from '../conditions.ts';
import { ensureLog, isBlank, keepsChanging, TRIES_MAX } from '../ensure-log.ts';
import { HttpError } from '../http-error.ts';
import type { Headers } from '../http-error.ts';
import { batchOf } from '../new-batch.ts';
import { NO_BODY } from '../body.ts';
import { formatOf } from './stream-format.ts';
import { closesStream, contentTypeOf, noteOf, propertiesOf, propertyHeaders, traceOf } from './stream-headers.ts';
import { formatOffset, parseOffset, prevTermOf, type StreamInfo, tagsOf } from './stream-offset.ts';
import { digestOf } from '../../wire/idempotency.ts';
import type { Appended } from '../logs/idempotency.ts';
import { appendOnce, idempotencyOf, keyHeaders } from '../logs/idempotency.ts';
import { MIRROR_REFUSAL } from '../../wire/error-sentences.ts';

/** What a write needs of its request. */
export interface Write {
  readonly logs: Logs;
  readonly log: string;
  readonly request: { readonly headers: IncomingHttpHeaders };
  readonly ports: { readonly maxBatch: number };
  /** Counts a batch against the node's memory. */
  keep(batch: Buffer): Buffer;
}

export interface Written {
  readonly status: number;
  readonly headers: Headers;
}

/** PUT: makes the stream, unless it is there as wished. `location`: its whole URL. */
export async function makeStream(write: Write, body: Buffer, location: string): Promise<Written> {
  const { logs, log } = write;
  const { headers } = write.request;
  const note = creationNoteOf(headers);
  const made = note.made!;
  // Before there is a log, so that a body that is refused leaves none.
  const batch = body.length === 0 ? NO_BODY : batchFor(write, made.contentType, body, note);
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const { logUid, found } = await ensureLog(logs, log, DEFAULT_SETTINGS, (state) => {
      checkConditions(headers, state && tagsOf(state));
    });
    if (found !== null && !isBlank(found)) return { status: 200, headers: asWished(found, made, note.closes) };
    const answer = await logs.append({ log, logUid }, { batch, note, expectedOffset: NONE });
    if (answer.outcome === Outcome.FENCED || answer.outcome === Outcome.MIRROR) throw refusalOf(answer, note);
    if (answer.outcome !== Outcome.APPENDED) continue;
    const described = { Location: location, 'Content-Type': made.contentType, ...propertyHeaders(made) };
    return { status: 201, headers: { ...described, ...endOf(answer) } };
  }
  throw keepsChanging();
}

/** Returns the note that a PUT stores. Throws HttpError. */
export function creationNoteOf(headers: IncomingHttpHeaders): StreamNote {
  if (headers['stream-forked-from'] !== undefined) throw new HttpError(501, 'streams cannot be forked here');
  return { ...NO_NOTE, made: propertiesOf(headers), closes: closesStream(headers) };
}

/** The headers for a stream that is there already. Throws HttpError 409 unless it was made the same way. */
export function asWished(state: StreamInfo, made: StreamProperties, closes: boolean): Headers {
  if (state.contentType === '') {
    throw new HttpError(409, 'a log of this name has records and no content type: POST to it, or delete it first');
  }
  const isSame =
    mediaTypeOf(state.contentType) === mediaTypeOf(made.contentType) &&
    state.ttlSeconds === made.ttlSeconds &&
    state.expiresAtMs === made.expiresAtMs &&
    state.closed === closes;
  if (!isSame) {
    throw new HttpError(409, 'the stream exists with another Content-Type, expiry or Stream-Closed: HEAD shows them');
  }
  return { 'Content-Type': state.contentType, ...propertyHeaders(state), ...endOf(state) };
}

/** POST: appends the body, closes the stream, or both at once. */
export async function appendTo(write: Write, body: Buffer): Promise<Written> {
  const { logs } = write;
  const { headers } = write.request;
  const note = noteOf(headers);
  const ref = { log: write.log };
  let append: Append;
  let answer: Appended;
  const idempotency = idempotencyOf(headers, () => digestOf(body));
  try {
    const state = logs.stateAtHand(ref) ?? (await logs.state(ref));
    append = appendFor(write, state, body, note);
    answer = await appendOnce(logs, state, append, idempotency);
  } catch (error) {
    if (!mayRestOnOldState(error)) throw error;
    const state = await logs.confirmedState(ref);
    try {
      append = appendFor(write, state, body, note);
    } catch (refusal) {
      throw state.closed && isAboutBody(refusal, body) ? closedError(state) : refusal;
    }
    answer = await appendOnce(logs, state, append, idempotency);
  }
  return writtenOf(answer, note, append.batch.length > 0, headers);
}

/** Whether the error refuses the content of an append. A closed stream reports that it is closed instead (§5.2). */
export function isAboutBody(error: unknown, body: Buffer): boolean {
  return body.length > 0 && error instanceof HttpError && (error.status === 400 || error.status === 409);
}

export function closedError(end: AppendStreamResponse | StreamInfo): HttpError {
  return new HttpError(409, 'the stream is closed, and takes no more records', endOf(end), { code: 'LOG_STOPPED' });
}

/** Returns the response to a POST. Throws HttpError if the append was refused. */
export function writtenOf(answer: Appended, note: StreamNote, hasRecords: boolean, headers: IncomingHttpHeaders): Written {
  if (answer.outcome === Outcome.OFFSET_MISMATCH && headers['stream-expected-offset'] === undefined) {
    throw preconditionFailed('the stream has grown since the ETag in If-Match');
  }
  // A stale epoch is found first, but no epoch can append to a closed stream (§5.2.1).
  const wasClosed = answer.outcome === Outcome.CLOSED || (answer.outcome === Outcome.STALE_EPOCH && answer.closed !== 0);
  if (wasClosed && hasRecords) throw closedError(answer);
  if (!wasClosed && answer.outcome > Outcome.DUPLICATE) throw refusalOf(answer, note);
  // A copy made by `...` would be slow to take the headers that follow.
  const answered = Object.assign(endOf(answer), keyHeaders(answer));
  if (note.producer === null) return { status: 204, headers: answered };
  answered['Producer-Epoch'] = String(note.producer.epoch);
  // A second close stores nothing, so its epoch may have no accepted request.
  if (answer.epoch === note.producer.epoch) answered['Producer-Seq'] = String(answer.seq);
  return { status: answer.outcome === Outcome.APPENDED && hasRecords ? 200 : 204, headers: answered };
}

/** None of these has appended anything. */
function mayRestOnOldState(error: unknown): boolean {
  if (error instanceof HttpError) return [400, 409, 410, 412].includes(error.status);
  return hasCode(error, ErrorCode.LOG_CHANGED);
}

/** What a POST appends to a log in this state. Throws HttpError. */
function appendFor(write: Write, state: LogState, body: Buffer, note: StreamNote): Append {
  const { headers } = write.request;
  const expected = headers['stream-expected-offset'];
  let expectedOffset = expected === undefined ? NONE : parseOffset(String(expected), state.logUid);
  let expectedTerm = expected === undefined ? undefined : prevTermOf(String(expected));
  if (isConditional(headers)) {
    checkConditions(headers, tagsOf(state));
    // A tag names the log's end, which must still be the end when the entry is written.
    if (expectedOffset === NONE && headers['if-match']?.includes('"')) [expectedOffset, expectedTerm] = [state.nextOffset, state.lastTerm];
  }
  if (body.length > 0) checkType(state.contentType, headers);
  const batch = body.length === 0 ? NO_BODY : batchFor(write, state.contentType, body, note);
  requireRecords(body, batch, note);
  return { batch, note, expectedOffset, expectedTerm };
}

/** Throws HttpError 400 for a POST without records, unless it has no body and closes the stream. */
export function requireRecords(body: Buffer, batch: Buffer, note: StreamNote): void {
  if (body.length === 0 && note.closes) return;
  if (body.length === 0) throw new HttpError(400, "an empty body appends nothing: curl takes one with -d 'text'");
  if (batch.length === 0) throw new HttpError(400, 'an empty array appends nothing');
}

export function checkType(taken: string, headers: IncomingHttpHeaders): void {
  if (taken === '' || headers['content-type'] === taken) return;
  const sent = contentTypeOf(headers);
  if (sent === '') throw new HttpError(400, `the request needs the Content-Type of the stream, ${taken}`);
  if (mediaTypeOf(sent) !== mediaTypeOf(taken)) throw new HttpError(409, `the stream takes Content-Type ${taken}`);
}

function batchFor(write: Write, contentType: string, body: Buffer, note: StreamNote): Buffer {
  const source = formatOf(contentType).split(body);
  return write.keep(batchOf(source, note, traceOf(write.request.headers), write.ports.maxBatch));
}

/** Why the log did not take an append. */
export function refusalOf(answer: AppendStreamResponse, { producer }: StreamNote): HttpError {
  const end = endOf(answer);
  const { epoch, nextOffset } = answer;
  switch (answer.outcome) {
    case Outcome.CLOSED:
      return closedError(answer);
    case Outcome.STALE_EPOCH: {
      const message = `the producer has begun epoch ${epoch}: a new start takes a higher one`;
      return new HttpError(403, message, { 'Producer-Epoch': String(epoch) }, { code: 'PRODUCER_FENCED' });
    }
    case Outcome.EPOCH_START:
      return new HttpError(400, 'an epoch begins with Producer-Seq 0');
    case Outcome.SEQ_GAP: {
      const expectedSeq = epoch === producer!.epoch ? answer.seq + 1 : 0;
      const headers = { 'Producer-Expected-Seq': String(expectedSeq), 'Producer-Received-Seq': String(producer!.seq) };
      const facts = { code: 'SEQ_GAP', details: { expectedSeq } };
      return new HttpError(409, `Producer-Seq ${expectedSeq} comes next`, headers, facts);
    }
    case Outcome.MIRROR:
      return new HttpError(409, MIRROR_REFUSAL, end, { code: 'FENCED' });
    case Outcome.STREAM_SEQ:
      return new HttpError(409, 'Stream-Seq must be above the last one, as text', end, { code: 'SEQ_REUSED' });
    case Outcome.OFFSET_MISMATCH: {
      const facts = { code: 'OFFSET_MISMATCH', details: { nextOffset } };
      const actual = answer.lastTerm ? end['Stream-Next-Offset'] : nextOffset;
      return new HttpError(409, `the log does not end at the expected offset, but at ${actual}`, end, facts);
    }
    default: {
      const message = 'the log is fenced: only clients of the binary protocol can show its token';
      return new HttpError(409, message, end, { code: 'FENCED' });
    }
  }
}

function endOf({ logUid, nextOffset, lastTerm, closed }: AppendStreamResponse | StreamInfo): Headers {
  const headers: Headers = { 'Stream-Next-Offset': formatOffset(logUid, nextOffset, lastTerm) };
  if (closed) headers['Stream-Closed'] = 'true';
  return headers;
}
