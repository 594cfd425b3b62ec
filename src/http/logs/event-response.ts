// The lifecycle of a response that sends the records of a key as server-sent events.
import { setTimeout as sleep } from 'node:timers/promises';
import { ProtocolError } from '../../wire/errors.ts';
import { beginAnswer } from '../answer.ts';
import type { Call } from '../call.ts';
import { errorEvent, eventHeaders, RETRY_FIELD } from '../event-source.ts';
import { HttpError, httpErrorOf } from '../http-error.ts';

/** How long a reader pauses when the outgoing budget is exhausted. */
const PAUSE_MS = 250;
/** A paused reader gets comments, which keep its connection open. */
const PAUSES_PER_COMMENT = 8;
export const COMMENT = Buffer.from(':\n');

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

export function isOpen({ logs, response }: Call): boolean {
  return !logs.draining && !response.destroyed && !response.writableEnded;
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

/** The caller drops its page and reads it again afterwards, so a paused reader uses no memory or disk. */
export async function waitForRoom(call: Call, size: number): Promise<void> {
  for (let pauses = 0; isOpen(call) && !call.hasRoomToSend(size); pauses++) {
    if (pauses % PAUSES_PER_COMMENT === 0) await call.write([COMMENT]);
    await sleep(PAUSE_MS * (1 + call.ports.random()));
  }
}
