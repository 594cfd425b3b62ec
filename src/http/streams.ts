// Logs as streams over HTTP, at /v1/stream/NAME: the published Durable Streams protocol, and the plain way for curl.
// docs/http.md is the page for users.
//
// Each request becomes ops of the service (exchange.ts); this file keeps no state of logs. Invariant: an append is
// answered with success only once the service has acked it.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { isLevel } from '../text/logger.ts';
import type { Logger } from '../text/logger.ts';
import { peerOf } from '../tls/connection.ts';
import { ProtocolError } from '../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import { deleteLogRequest } from '../wire/messages.ts';
import { Op } from '../wire/ops.ts';
import { Exchange } from '../wire/session/exchange.ts';
import type { Admission, Identity, Service } from '../wire/session/ports.ts';
import { TRACE_HEADER, traceparentOf } from '../wire/trace.ts';
import { Bodies } from './body.ts';
import { HttpError, httpErrorOf } from './http-error.ts';
import type { Headers } from './http-error.ts';
import { alterBuffer, describeBuffer } from './stream-buffer.ts';
import { controlEvent, dataEvent, formatOf } from './stream-format.ts';
import { propertyHeaders } from './stream-headers.ts';
import { formatOffset, nextCursor, parseOffset } from './stream-offset.ts';
import { describeStream, readChunk } from './stream-read.ts';
import type { Chunk, StreamFacts } from './stream-read.ts';
import { appendTo, makeStream } from './stream-write.ts';
import type { Written } from './stream-write.ts';

export const STREAM_PATH = '/v1/stream/';
/** The level of the server's own log. It lies here because only here POST is allowed (SL-HTTP-11); no log has such a name. */
export const LEVEL_PATH = `${STREAM_PATH}$level`;

/** How long a long-poll waits for a record. */
const LONG_POLL_MS = 15_000;
/** After this time a live connection ends, and its client comes back. */
const SSE_MS = 60_000;
/** Bytes of a record besides its value. */
const RECORD_OVERHEAD_SIZE = 64;

export interface StreamPorts {
  readonly service: Service;
  readonly logger: Logger;
  /** Of all logs. */
  isAdmin(request: IncomingMessage): boolean;
  /** Who asks. */
  identify(request: IncomingMessage): Admission;
  /** Unix milliseconds. */
  nowMs(): number;
  /** In [0, 1). */
  random(): number;
  /** Gives a connection `ms` more for the answer that it waits for. */
  allow(socket: Socket, ms: number): void;
  /** Largest record batch, in bytes. */
  readonly maxBatch: number;
}

/** One request and what is needed to answer it. */
interface Ask {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly exchange: Exchange;
  readonly log: string;
  readonly query: URLSearchParams;
}

type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
const METHODS = 'GET, HEAD, PUT, POST, PATCH, DELETE, OPTIONS';

export class Streams {
  readonly #ports: StreamPorts;
  readonly #bodies: Bodies;
  readonly #exchanges = new Set<Exchange>();
  #drained: (() => void) | null = null;
  readonly #methods: Readonly<Record<Method, (ask: Ask) => Promise<void>>> = {
    GET: (ask) => (ask.query.has('buffer') ? this.#buffer(ask) : this.#get(ask)),
    HEAD: (ask) => this.#head(ask),
    PUT: (ask) => this.#write(ask, (body) => makeStream(ask.exchange, ask.log, ask.request.headers, body, urlOf(ask.request))),
    POST: (ask) => this.#write(ask, (body) => appendTo(ask.exchange, ask.log, ask.request.headers, body)),
    PATCH: (ask) => alterBuffer(ask.exchange, ask.log, ask.query).then(() => this.#buffer(ask)),
    DELETE: (ask) => this.#delete(ask),
  };

  constructor(ports: StreamPorts) {
    this.#ports = ports;
    this.#bodies = new Bodies(ports.maxBatch - BATCH_HEADER_SIZE - RECORD_OVERHEAD_SIZE);
  }

  /** Requests that are not answered yet. */
  get size(): number {
    return this.#exchanges.size;
  }

  /** Answers a request for a path that begins with STREAM_PATH, from a client that may speak to this node. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method === 'OPTIONS') return answer(response, 204, { Allow: METHODS });
    const { identity, refusal } = this.#ports.identify(request);
    if (this.#ports.logger.level === 'debug') this.#logAtEnd(request, response, identity);
    const handler = this.#methods[request.method as Method] as ((ask: Ask) => Promise<void>) | undefined;
    if (handler === undefined) return refuse(request, response, new HttpError(405, `streams take ${METHODS}`, { Allow: METHODS }));
    if (refusal !== undefined) return refuse(request, response, new HttpError(401, refusal.message));
    if (this.#drained !== null) return refuse(request, response, new HttpError(503, 'the node is shutting down', { 'Retry-After': '1' }));
    const exchange = new Exchange(this.#ports.service, identity);
    this.#exchanges.add(exchange);
    const end = (): void => {
      if (!this.#exchanges.delete(exchange)) return;
      exchange.end();
      if (this.#exchanges.size === 0) this.#drained?.();
    };
    response.once('close', end);
    try {
      const url = new URL(request.url!, 'http://localhost');
      if (url.pathname === LEVEL_PATH) return this.#level(request, response, identity, url.searchParams.get('to') ?? '');
      await handler({ request, response, exchange, log: logOf(url), query: url.searchParams });
    } catch (error) {
      if (error instanceof ProtocolError) refuse(request, response, httpErrorOf(error));
      else if (error instanceof HttpError) refuse(request, response, error);
      else throw error;
    }
  }

  #logAtEnd({ socket, method, url, headers }: IncomingMessage, response: ServerResponse, { name }: Identity): void {
    const fields = { peer: peerOf(socket), identity: name, op: method, about: url!.slice(STREAM_PATH.length).split('?')[0], traceparent: traceparentOf(headers[TRACE_HEADER]) };
    response.once('close', () => this.#ports.logger.log('debug', 'request', { ...fields, status: response.headersSent ? response.statusCode : null }));
  }

  /** Answers with the level; POST sets it first. */
  #level(request: IncomingMessage, response: ServerResponse, identity: Identity, wished: string): void {
    const { logger, isAdmin } = this.#ports;
    if (!isAdmin(request)) throw new HttpError(403, 'this needs an administrator; SIGUSR2 to sidelog serve turns level debug on and off, too');
    if (request.method === 'POST') {
      if (!isLevel(wished)) throw new HttpError(400, 'to is not accepted; expected debug, info, warn or error');
      logger.setLevel(wished, identity.name);
    }
    answer(response, 200, { 'Content-Type': 'application/json' }, Buffer.from(`{"level":"${logger.level}"}\n`));
  }

  /** Takes no more requests, ends live reads, and resolves once all others are answered. */
  async drain(): Promise<void> {
    const drained = new Promise<void>((resolve) => (this.#drained = resolve));
    for (const exchange of [...this.#exchanges]) exchange.goAway();
    if (this.#exchanges.size > 0) await drained;
  }

  async #write({ request, response }: Ask, write: (body: Buffer) => Promise<Written>): Promise<void> {
    const body = await this.#bodies.collect(request);
    try {
      const { status, headers } = await write(body);
      answer(response, status, headers);
    } finally {
      this.#bodies.release(body);
    }
  }

  async #get(ask: Ask): Promise<void> {
    const { request, response, exchange, log, query } = ask;
    const live = query.get('live');
    if (live !== null && live !== 'long-poll' && live !== 'sse') throw new HttpError(400, 'live is not accepted; expected long-poll or sse');
    const wanted = offsetAsked(query, live !== null);
    const facts = await describeStream(exchange, log);
    const start = wanted === '-1' ? facts.logStart : wanted === 'now' ? facts.nextOffset : parseOffset(wanted, facts.logUid);
    if (live === 'sse') return this.#events(ask, facts, start);
    if (live === 'long-poll') this.#ports.allow(request.socket, LONG_POLL_MS);
    const chunk = await readChunk(exchange, facts, start, live === null ? 0 : LONG_POLL_MS);
    // Its token or certificate may have been revoked while it waited.
    const refusal = live === null ? undefined : this.#ports.identify(request).refusal;
    if (refusal !== undefined) throw new HttpError(401, refusal.message);
    const headers: Headers = {
      'Stream-Next-Offset': formatOffset(facts.logUid, chunk.nextOffset),
      ...(chunk.upToDate ? { 'Stream-Up-To-Date': 'true' } : {}),
      ...(chunk.closed ? { 'Stream-Closed': 'true' } : {}),
      ...(live === null ? {} : { 'Stream-Cursor': this.#cursor(query) }),
    };
    if (live !== null && chunk.values.length === 0) return answer(response, 204, headers);
    // "now" names another place each time, so its answer is not kept.
    if (wanted !== 'now') headers['ETag'] = `"${formatOffset(facts.logUid, start)}:${chunk.nextOffset}${chunk.closed ? ':closed' : ''}"`;
    if (wanted !== 'now' && request.headers['if-none-match'] === headers['ETag']) return answer(response, 304, headers);
    const format = formatOf(facts.contentType);
    answer(response, 200, { ...headers, 'Content-Type': format.type }, format.join(chunk.values));
  }

  /** Sends records as events, each followed by where the client is, until the stream or the time is over or one side stops. */
  async #events({ request, response, exchange, query }: Ask, facts: StreamFacts, start: number): Promise<void> {
    const untilMs = this.#ports.nowMs() + SSE_MS;
    const { base64, join } = formatOf(facts.contentType);
    const encoding: Headers = base64 ? { 'Stream-SSE-Data-Encoding': 'base64' } : {};
    this.#ports.allow(request.socket, SSE_MS);
    response.writeHead(200, { ...COMMON_HEADERS, ...encoding, 'Content-Type': 'text/event-stream', 'Cache-Control': 'no-cache', Connection: 'close' });
    let offset = start;
    let isFirst = true;
    for (;;) {
      const leftMs = Math.max(0, untilMs - this.#ports.nowMs());
      const chunk = await readChunk(exchange, facts, offset, isFirst ? 0 : leftMs);
      offset = chunk.nextOffset;
      // Who is there may have lost that right since.
      if (this.#ports.identify(request).refusal !== undefined) break;
      if (chunk.values.length > 0) {
        const body = join(chunk.values);
        response.write(dataEvent(base64 ? Buffer.from(body.toString('base64')) : body));
      }
      if (chunk.values.length > 0 || chunk.closed || isFirst) await written(response, this.#control(facts, chunk, query));
      isFirst = false;
      if (leftMs === 0 || chunk.closed || exchange.draining || exchange.dead) break;
    }
    response.end();
  }

  #control({ logUid }: StreamFacts, { nextOffset, upToDate, closed }: Chunk, query: URLSearchParams): Buffer {
    return controlEvent({
      streamNextOffset: formatOffset(logUid, nextOffset),
      ...(closed ? { streamClosed: true } : { streamCursor: this.#cursor(query) }),
      ...(upToDate ? { upToDate } : {}),
    });
  }

  #cursor(query: URLSearchParams): string {
    return nextCursor(query.get('cursor'), this.#ports.nowMs(), this.#ports.random());
  }

  async #head({ response, exchange, log }: Ask): Promise<void> {
    const facts = await describeStream(exchange, log);
    answer(response, 200, {
      'Content-Type': formatOf(facts.contentType).type,
      'Stream-Next-Offset': formatOffset(facts.logUid, facts.nextOffset),
      ...(facts.closed ? { 'Stream-Closed': 'true' } : {}),
      ...propertyHeaders(facts),
    });
  }

  async #buffer({ response, exchange, log }: Ask): Promise<void> {
    answer(response, 200, { 'Content-Type': 'application/json' }, Buffer.from(`${JSON.stringify(await describeBuffer(exchange, log))}\n`));
  }

  async #delete({ response, exchange, log, query }: Ask): Promise<void> {
    if (query.has('buffer') || query.has('offset')) throw new HttpError(400, 'DELETE takes the whole log; for less, see sidelog log trim and log buffer');
    await exchange.ask(Op.DELETE_LOG, (w) => deleteLogRequest.write(w, { log }));
    answer(response, 204);
  }
}

/** On every answer, because a browser may get it. */
const COMMON_HEADERS: Headers = { 'X-Content-Type-Options': 'nosniff', 'Cache-Control': 'no-store' };

function answer(response: ServerResponse, status: number, headers: Headers = {}, body?: Buffer): void {
  const length = body === undefined ? {} : { 'Content-Length': String(body.length) };
  response.writeHead(status, { ...COMMON_HEADERS, ...headers, ...length });
  response.end(body);
}

/** Answers with an error, unless the answer has begun: then the connection ends, and the client sees that something is missing. */
function refuse(request: IncomingMessage, response: ServerResponse, { status, message, headers }: HttpError): void {
  if (response.headersSent) {
    response.destroy();
    return;
  }
  // A body that nobody asked for is discarded, within the limits of node:http.
  request.resume();
  answer(response, status, { 'Content-Type': 'text/plain; charset=utf-8', ...headers }, Buffer.from(`${message}\n`));
}

/** Writes the last part of an event, and waits until the client takes more. */
async function written(response: ServerResponse, bytes: Buffer): Promise<void> {
  if (response.write(bytes) || response.destroyed) return;
  await new Promise<void>((resolve) => {
    response.once('drain', resolve);
    response.once('close', resolve);
  });
}

/** The `offset` of a request; '-1' is the beginning. */
function offsetAsked(query: URLSearchParams, isLive: boolean): string {
  const offsets = query.getAll('offset');
  if (offsets.length > 1) throw new HttpError(400, 'one offset at a time');
  if (offsets.length === 0 && isLive) throw new HttpError(400, 'a live read needs an offset: -1, now, or what Stream-Next-Offset said');
  return offsets[0] ?? '-1';
}

/** The log that a path names. The service checks the name. */
function logOf({ pathname }: URL): string {
  try {
    return decodeURIComponent(pathname.slice(STREAM_PATH.length));
  } catch {
    throw new HttpError(400, 'the name of the stream is not UTF-8');
  }
}

function urlOf({ socket, headers, url }: IncomingMessage): string {
  return `${socket instanceof TLSSocket ? 'https' : 'http'}://${headers.host}${url!.split('?', 1)[0]}`;
}
