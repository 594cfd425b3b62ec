// What a browser's EventSource needs from a response. It reconnects after a network error or the end of a 200
// response, but stops permanently on any other status, even on a temporary 503.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Headers, HttpError } from './http-error.ts';

const EVENTS_TYPE = 'text/event-stream';
/** Sets the delay before a reconnection, in milliseconds. Browsers wait 3 to 5 seconds by default. */
export const RETRY_FIELD = 'retry: 1000\n';

/** Existing programs expect a 503 for their first request to a stream that is a log. */
const LOG_STREAM = /^\/v1\/stream\/[^/?]*\?/;
/** A link to a job always responds with events. */
const EVENTS_URL = /^\/v1\/link\/job\/|[?&]live=sse(&|$)/;

const STREAM_URL = /^\/v1\/(link\/)?stream\//;
const LAST_EVENT_ID = /[?&]lastEventId=[^&]/;

/** Whether the request must get a temporary error as an event instead of a status. */
export function needsErrorEvent(request: IncomingMessage): boolean {
  const { method, headers, url = '' } = request;
  if (LOG_STREAM.test(url) && !isResuming(request)) return false;
  return method === 'GET' && headers.accept === EVENTS_TYPE && EVENTS_URL.test(url);
}

function isResuming({ headers, url = '' }: IncomingMessage): boolean {
  return Boolean(headers['last-event-id']) || LAST_EVENT_ID.test(url);
}

/**
 * Whether the client may mistake a complete response for the end of a stream. The Python client of Durable Streams
 * does: it ignores `error` events, and never reconnects. Its requests differ from those of a browser, which have
 * Cache-Control, and from those of the TypeScript client, which do not name the type in Accept.
 */
export function needsBrokenResponse(request: IncomingMessage): boolean {
  const { headers, url = '' } = request;
  const mayReconnect = headers['cache-control'] !== undefined || isResuming(request);
  return STREAM_URL.test(url) && headers.accept === EVENTS_TYPE && !mayReconnect;
}

/**
 * Sends the last text of a response that ends because of an error or a shutdown. If the client needs it, the
 * connection is closed without the final chunk. An EventSource reconnects in either case.
 */
export function endUnfinished(response: ServerResponse, text: string): void {
  if (response.writableEnded || response.destroyed) return;
  // Node.js 26 keeps the text in the response until the next tick, so closing the socket now would drop it.
  if (needsBrokenResponse(response.req)) response.write(text, () => response.socket?.destroySoon());
  else response.end(text);
}

export function eventHeaders(): Headers {
  // Without X-Accel-Buffering, nginx delays events until its buffer is full.
  return { 'Content-Type': EVENTS_TYPE, 'X-Accel-Buffering': 'no', Connection: 'close' };
}

export function errorEvent(error: HttpError): string {
  return `event: error\ndata:${JSON.stringify({ status: error.status, ...error.toJSON() })}\n\n`;
}
