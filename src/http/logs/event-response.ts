// The lifecycle of a response that sends the records of a key as server-sent events.
import { ProtocolError } from '../../wire/errors.ts';
import { type FetchKeyResponse, KEY_PAGE_BYTES_MAX } from '../../wire/keys.ts';
import { beginAnswer } from '../answer.ts';
import type { Call } from '../call.ts';
import { WORK_MS_MAX } from '../deadlines.ts';
import { errorEvent, eventHeaders, RETRY_FIELD } from '../event-source.ts';
import { HttpError, httpErrorOf } from '../http-error.ts';
import { waitAtGate } from '../readers/event-wait.ts';
import { SHORT_PAGE_SIZE } from '../../memory-gate/ticket.ts';
import { type KeyReader, sizeOfPage } from './key-reader.ts';

/** Runs `send`, and ends the response. An error becomes an event if the headers have already been sent. */
export async function respondWithEvents({ response, ports }: Call, send: () => Promise<void>): Promise<void> {
  try {
    await send();
  } catch (error) {
    const refusal = error instanceof ProtocolError ? httpErrorOf(error, true) : error;
    if (!(refusal instanceof HttpError) || !response.headersSent) throw refusal;
    if (!response.writableEnded) response.write(errorEvent(ports.redact?.(refusal) ?? refusal));
  }
  response.end();
}

/** Checks the client's access after a read. Returns false if a connection timeout has ended the response. */
export function prepareToSend(call: Call): boolean {
  const { response } = call;
  call.identifyAgain();
  if (response.writableEnded) return false;
  // The headers follow the first read, so that its error gets a proper status.
  if (!response.headersSent) {
    beginAnswer(response, 200, eventHeaders());
    response.write(RETRY_FIELD);
  }
  return true;
}

/**
 * Reads the reader's next page, and sends it as `encode` formats it. Resolves with false if the key had no records
 * within `waitMs`, or the response has ended.
 *
 * Each reader of a key has its own copy of a page. Only a reader that has reserved room therefore gets more than a
 * short page.
 */
export async function sendNextPage(
  call: Call,
  reader: KeyReader,
  waitMs: number,
  encode: (page: FetchKeyResponse) => Buffer,
): Promise<boolean> {
  const { ticket } = call;
  const expectedSize = reader.expectedRecordSize;
  if (expectedSize !== null && !ticket.isRefused && !ticket.reserve(KEY_PAGE_BYTES_MAX)) {
    ticket.reserve(Math.max(SHORT_PAGE_SIZE, expectedSize));
  }
  if (ticket.isRefused && !(await waitAtGate(call))) return false;
  // After its wait, a read may be queued behind those of the key's other followers.
  call.willWait(waitMs + WORK_MS_MAX);
  const { reservedBytes } = ticket;
  const reading = reader.read(reservedBytes > 0 ? 0 : waitMs, Math.max(SHORT_PAGE_SIZE, reservedBytes));
  // The callback keeps the records out of this function, which would hold them while a slow client reads.
  return reading.then((page) => {
    const size = sizeOfPage(page);
    if (!prepareToSend(call)) return false;
    if (!ticket.reserve(size)) return true;
    reader.advance(page.nextOffset);
    return call.writeRecords(encode(page)).then(() => size > 0);
  });
}
