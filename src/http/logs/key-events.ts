// Follows one key as server-sent events, with one message for each record.
//
// Invariant: every id names the log_uid and the offset at which to continue. A client that reconnects therefore
// gets each record once, or 410 if the log was trimmed past that offset or replaced.
import { writeAscii } from '../../text/write.ts';
import type { FetchKeyResponse } from '../../wire/keys.ts';
import { U64_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import { answer } from '../answer.ts';
import type { Call } from '../call.ts';
import { eventHeaders } from '../event-source.ts';
import { HttpError } from '../http-error.ts';
import { isOpen } from '../readers/event-wait.ts';
import { formatOffset, formatUid } from '../streams/stream-offset.ts';
import { respondWithEvents, sendNextPage } from './event-response.ts';
import { KeyReader, type KeyTarget, type ReadQuery, stateFor, visitPage, writerFor } from './key-reader.ts';
import { writeScannedRecord } from './record-writer.ts';

/** A quiet response gets a new id this often. That keeps proxies from closing it, and the id inside the log. */
const HEARTBEAT_MS = 10_000;
const EVENT_ID = /^([0-9a-f]{16})_([0-9]{16})$/;

export function sendKeyEvents(call: Call, target: KeyTarget, query: ReadQuery): Promise<void> {
  return respondWithEvents(call, async () => {
    call.willWait(HEARTBEAT_MS);
    const reader = await openReader(call, call.log, target, query);
    if (call.request.method === 'HEAD')
      return await reader.read(0).then(() => answer(call.response, 200, eventHeaders()));
    await new KeyEvents(call, reader).send();
  });
}

/** Returns the id of the last event that the client received, or '' if there is none. */
export function lastEventIdOf({ request }: Call, query: ReadQuery): string {
  return String(request.headers['last-event-id'] || query.lastEventId || '');
}

/** An event id takes precedence over `from` and `last`, because a browser reconnects with its first URL. */
export async function openReader(
  call: Call,
  log: string,
  target: KeyTarget,
  query: ReadQuery,
): Promise<KeyReader> {
  const id = lastEventIdOf(call, query);
  if (!id) return new KeyReader(call, await stateFor({ logs: call.logs, log }, query), target, query);
  const [, uidPrefix, offset] = EVENT_ID.exec(id) ?? [];
  if (uidPrefix === undefined || Number(offset) > U64_MAX) {
    throw new HttpError(400, 'Last-Event-ID must be the id of an event that this URL has sent');
  }
  const ref = { log, logUid: query.logUid };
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
    const encode = (page: FetchKeyResponse): Buffer => this.#encode(page);
    do {
      await sendNextPage(call, this.#reader, this.#hasCaughtUp ? HEARTBEAT_MS : 0, encode);
    } while (isOpen(call));
  }

  #encode(page: FetchKeyResponse): Buffer {
    const { logUid } = this.#reader.state;
    const { records, nextOffset, committedEnd } = page;
    const body = writerFor(page);
    visitPage(page, (record, index) => {
      writeAscii(body, 'data:');
      writeScannedRecord(body, record);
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
