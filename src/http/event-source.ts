// What a browser's EventSource needs from a response. It reconnects after a network error or the end of a 200
// response, but stops permanently on any other status, even on a temporary 503.
import type { IncomingMessage } from 'node:http';
import type { Headers, HttpError } from './http-error.ts';

const EVENTS_TYPE = 'text/event-stream';
/** Sets the delay before a reconnection, in milliseconds. Browsers wait 3 to 5 seconds by default. */
export const RETRY_FIELD = 'retry: 1000\n';

/** Existing programs expect a 503 for their first request to a stream that is a log. */
const LOG_STREAM = /^\/v1\/stream\/[^/?]*\?/;
/** A link to a job always responds with events. */
const EVENTS_URL = /^\/v1\/link\/job\/|[?&]live=sse(&|$)/;

/** Whether the request must get a temporary error as an event instead of a status. */
export function needsErrorEvent({ method, headers, url = '' }: IncomingMessage): boolean {
  if (LOG_STREAM.test(url) && !headers['last-event-id']) return false;
  return method === 'GET' && headers.accept === EVENTS_TYPE && EVENTS_URL.test(url);
}

export function eventHeaders(): Headers {
  // Without X-Accel-Buffering, nginx delays events until its buffer is full.
  return { 'Content-Type': EVENTS_TYPE, 'X-Accel-Buffering': 'no', Connection: 'close' };
}

export function errorEvent(error: HttpError): string {
  return `event: error\ndata:${JSON.stringify({ status: error.status, ...error.toJSON() })}\n\n`;
}
