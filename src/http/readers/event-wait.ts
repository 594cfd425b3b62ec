// How a response of server-sent events waits at the gate. It has no time limit, unlike other responses.
import type { Call } from '../call.ts';
import { WORK_MS_MAX } from '../deadlines.ts';

export const COMMENT = Buffer.from(':\n');

export function isOpen({ logs, response }: Call): boolean {
  return !logs.draining && !response.destroyed && !response.writableEnded;
}

/**
 * Waits for the reservation that the gate has refused, and resolves with false if the response must end instead.
 * The response's headers must have been sent. Rejects with HttpError if the client loses its access.
 */
export async function waitAtGate(call: Call): Promise<boolean> {
  while (isOpen(call)) {
    call.willWait(WORK_MS_MAX);
    if (await call.ticket.wait()) return true;
    call.identifyAgain();
    // Proxies close connections that are silent.
    if (isOpen(call)) await call.write([COMMENT]);
  }
  return false;
}
