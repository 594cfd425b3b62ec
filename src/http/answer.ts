// Writes the responses for paths under /v1/: the headers that every response carries, and error responses.
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  endUnfinished,
  errorEvent,
  eventHeaders,
  needsBrokenResponse,
  needsErrorEvent,
  RETRY_FIELD,
} from './event-source.ts';
import type { Headers, HttpError } from './http-error.ts';

export const API_PATH = '/v1/';
export const LINK_PATH = '/v1/link/';
export const STREAM_PATH = '/v1/stream/';
/**
 * The path of the server's logging level in releases that predate /v1/admin/. `$level` is not a valid log
 * name.
 */
export const LEVEL_PATH = `${STREAM_PATH}$level`;

export const JSON_TYPE = 'application/json';

/**
 * Records come from the same origin as the dashboard and the admin routes. Whatever their type (HTML, SVG,
 * XML), a browser must show them as a document without an origin, which runs and loads nothing.
 */
const INERT = "sandbox; default-src 'none'; frame-ancestors 'none'";

/** Writes the status line and headers. Modifies `headers`. */
export function beginAnswer(response: ServerResponse, status: number, headers: Headers): void {
  headers['X-Content-Type-Options'] = 'nosniff';
  // A rule that the port has set for all its responses takes precedence.
  if (response.hasHeader('cache-control')) delete headers['Cache-Control'];
  else headers['Cache-Control'] ??= 'no-store';
  const isShared = response.hasHeader('access-control-allow-origin');
  headers['Cross-Origin-Resource-Policy'] = isShared ? 'cross-origin' : 'same-origin';
  if (headers['Content-Type'] !== undefined) headers['Content-Security-Policy'] = INERT;
  response.writeHead(status, headers);
}

export function answer(
  response: ServerResponse,
  status: number,
  headers: Headers = {},
  body?: Buffer | string,
): void {
  // A connection timeout may already have sent a response.
  if (response.headersSent) return;
  if (body !== undefined) headers['Content-Length'] = String(Buffer.byteLength(body));
  beginAnswer(response, status, headers);
  response.end(body);
}

export function answerJson(
  response: ServerResponse,
  status: number,
  value: unknown,
  headers: Headers = {},
): void {
  headers['Content-Type'] = JSON_TYPE;
  answer(response, status, headers, `${JSON.stringify(value)}\n`);
}

/**
 * Sends an error response: one line of text for streams and pages, JSON for the rest of /v1/. An EventSource gets
 * a temporary error as an event, so that it reconnects.
 */
export function refuse(request: IncomingMessage, response: ServerResponse, error: HttpError): void {
  if (error.status === 503 && needsErrorEvent(request)) {
    const events = RETRY_FIELD + errorEvent(error);
    if (needsBrokenResponse(request) && !response.headersSent) {
      request.resume();
      beginAnswer(response, 200, eventHeaders());
      endUnfinished(response, events);
    } else refuseWith(request, response, 200, eventHeaders(), events);
    return;
  }
  const { url = '' } = request;
  const isJson = url.startsWith(API_PATH) && !url.startsWith(STREAM_PATH);
  const body = `${isJson ? JSON.stringify(error) : error.message}\n`;
  const headers = { ...error.headers, 'Content-Type': isJson ? JSON_TYPE : 'text/plain; charset=utf-8' };
  refuseWith(request, response, error.status, headers, body);
}

/** Sends an error response to a request whose body may not have been read. */
export function refuseWith(
  request: IncomingMessage,
  response: ServerResponse,
  status: number,
  headers: Headers,
  body: string,
): void {
  if (response.headersSent) {
    if (!response.writableEnded) response.end();
    return;
  }
  beginAnswer(response, status, { ...headers, 'Content-Length': String(Buffer.byteLength(body)) });
  // The rest of the request's body is discarded, for as long as deadlines.ts allows.
  request.resume();
  const isLast = !response.shouldKeepAlive || response.getHeader('connection') === 'close';
  if (!isLast || request.complete || status === 408) {
    response.end(body);
    return;
  }
  // Closing a connection with unread bytes resets it, and a client that is still sending would lose the
  // response.
  response.write(body);
  request.once('end', () => response.end());
}
