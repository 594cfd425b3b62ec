// Follows one key as server-sent events, with one message for each record.
//
// Invariant: every id names the log_uid and the offset at which to continue. A client that reconnects therefore
// gets each record once, or 410 if the log was trimmed past that offset or replaced.
import { setTimeout as sleep } from 'node:timers/promises';
import { Writer } from '../../wire/bytes.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { FetchKeyResponse } from '../../wire/keys.ts';
import { U64_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import { answer, beginAnswer } from '../answer.ts';
import type { Call } from '../call.ts';
import { WORK_MS_MAX } from '../deadlines.ts';
import { errorEvent, eventHeaders, RETRY_FIELD } from '../event-source.ts';
import { HttpError, httpErrorOf } from '../http-error.ts';
import { formatOffset, formatUid } from '../streams/stream-offset.ts';
import { KeyReader, type KeyTarget, type ReadQuery, sizeOfPage, stateFor, visitPage } from './key-reader.ts';
import { writeAscii, writeJsonRecord } from './record-writer.ts';

/** A quiet response gets a new id this often. That keeps proxies from closing it, and the id inside the log. */
const HEARTBEAT_MS = 10_000;
/** How long a reader pauses when the outgoing budget is exhausted. */
const PAUSE_MS = 250;
/** A paused reader gets comments, which keep its connection open. */
const PAUSES_PER_COMMENT = 8;
const COMMENT = Buffer.from(':\n');
const EVENT_ID = /^([0-9a-f]{16})_([0-9]{16})$/;

export async function sendKeyEvents(call: Call, target: KeyTarget, query: ReadQuery): Promise<void> {
  const { request, response, ports } = call;
  try {
    call.willWait(HEARTBEAT_MS);
    const reader = await openReader(call, target, query);
    if (request.method === 'HEAD')
      return await reader.read(0).then(() => answer(response, 200, eventHeaders()));
    await new KeyEvents(call, reader).send();
  } catch (error) {
    const refusal = error instanceof ProtocolError ? httpErrorOf(error, true) : error;
    if (!(refusal instanceof HttpError) || !response.headersSent) throw refusal;
    if (!response.writableEnded) response.write(errorEvent(ports.redact?.(refusal) ?? refusal));
  }
  response.end();
}

/** An event id takes precedence over `from` and `last`, because a browser reconnects with its first URL. */
async function openReader(call: Call, target: KeyTarget, query: ReadQuery): Promise<KeyReader> {
  const id = String(call.request.headers['last-event-id'] ?? '') || query.lastEventId;
  if (!id) return new KeyReader(call, await stateFor(call, query), target, query);
  const [, uidPrefix, offset] = EVENT_ID.exec(id) ?? [];
  if (uidPrefix === undefined || Number(offset) > U64_MAX) {
    throw new HttpError(400, 'Last-Event-ID must be the id of an event that this URL has sent');
  }
  const ref = { log: call.log, logUid: query.logUid };
  let state = await call.logs.state(ref);
  // The id may belong to a newer log than this node knows.
  if (!formatUid(state.logUid).startsWith(uidPrefix)) state = await call.logs.confirmedState(ref);
  if (!formatUid(state.logUid).startsWith(uidPrefix)) {
    const message = 'the log was restored or recreated after this event: read the key from its start';
    throw new HttpError(410, message, {}, { code: 'LOG_CHANGED' });
  }
  return new KeyReader(call, state, target, { from: { from: From.OFFSET, value: Number(offset) } });
}

class KeyEvents {
  readonly #call: Call;
  readonly #reader: KeyReader;
  #hasCaughtUp = false;

  constructor(call: Call, reader: KeyReader) {
    this.#call = call;
    this.#reader = reader;
  }

  /** Resolves when the client disconnects, its access ends or the server shuts down. */
  async send(): Promise<void> {
    const call = this.#call;
    do {
      // After its wait, a read may be queued behind those of the key's other followers.
      call.willWait(HEARTBEAT_MS + WORK_MS_MAX);
      // The callback keeps the records out of this function, which would hold them while it waits.
      await this.#reader.read(this.#hasCaughtUp ? HEARTBEAT_MS : 0).then((page) => this.#sendPage(page));
    } while (this.#isOpen);
  }

  get #isOpen(): boolean {
    const { logs, response } = this.#call;
    return !logs.draining && !response.destroyed && !response.writableEnded;
  }

  #sendPage(page: FetchKeyResponse): Promise<void> {
    const call = this.#call;
    const { response } = call;
    call.identifyAgain();
    // A connection timeout may already have ended the response.
    if (response.writableEnded) return Promise.resolve();
    // The headers follow the first read, so that its error gets a proper status.
    if (!response.headersSent) {
      beginAnswer(response, 200, eventHeaders());
      response.write(RETRY_FIELD);
    }
    const size = sizeOfPage(page);
    if (!call.hasRoomToSend(size)) return this.#waitForRoom(size);
    this.#reader.advance(page.nextOffset);
    return call.writeRecords(this.#encode(page));
  }

  /** The page is dropped meanwhile and read again afterwards, so a paused reader uses no memory or disk. */
  async #waitForRoom(size: number): Promise<void> {
    const call = this.#call;
    for (let pauses = 0; this.#isOpen && !call.hasRoomToSend(size); pauses++) {
      if (pauses % PAUSES_PER_COMMENT === 0) await call.write([COMMENT]);
      await sleep(PAUSE_MS * (1 + call.ports.random()));
    }
  }

  #encode(page: FetchKeyResponse): Buffer {
    const { logUid } = this.#reader.state;
    const { records, nextOffset, committedEnd } = page;
    const body = new Writer();
    visitPage(page, (record, index) => {
      writeAscii(body, 'data:');
      writeJsonRecord(body, record);
      writeAscii(body, `\nid:${formatOffset(logUid, records[index + 1]?.offset ?? nextOffset)}\n\n`);
    });
    const isFirstAtEnd = !this.#hasCaughtUp && nextOffset >= committedEnd;
    this.#hasCaughtUp ||= isFirstAtEnd;
    if (isFirstAtEnd || records.length === 0) {
      const control = { nextOffset, upToDate: nextOffset >= committedEnd, logUid: formatUid(logUid) };
      writeAscii(
        body,
        `event: control\ndata:${JSON.stringify(control)}\nid:${formatOffset(logUid, nextOffset)}\n\n`,
      );
    }
    return body.view();
  }
}
