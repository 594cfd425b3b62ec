// Timeouts for HTTP connections. The timeouts of node:http only run in a server that does its own listening,
// and ours gets its sockets from the listener.
//
// Invariant: a request that times out gets an error status, unless its response has already begun.
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { refuse } from './answer.ts';
import { type RequestSummary, summarizeRequest } from './connections/request-summary.ts';
import { HttpError } from './http-error.ts';

/** Time allowed to send a request's headers, to send the next part of its body, and to read a response. */
export const HTTP_STEP_MS = 10_000;
/** Time allowed for a whole body, so that a trickle of bytes cannot hold a connection forever. */
export const BODY_MS_MAX = 300_000;
/**
 * Time allowed to process a request. The service's own deadlines are much shorter; this one catches work that
 * has none.
 */
export const WORK_MS_MAX = 90_000;
/**
 * Idle time allowed between requests. Proxies keep a connection for a minute, and should be the side that
 * closes it.
 */
export const IDLE_MS = 75_000;
/** How often a quiet connection is polled for newly received bytes. */
const LOOK_MS = 500;

const HEAD_TOO_SLOW = `the request's head did not arrive within ${HTTP_STEP_MS / 1000} s: send it again`;
const BODY_TOO_SLOW =
  `the body paused for ${HTTP_STEP_MS / 1000} s or took more than ${BODY_MS_MAX / 1000} s, ` +
  'and nothing was stored: send it again';
const WORK_TOO_SLOW =
  'the request was not done in time, and may still have its effect: check before you repeat it';

/** `new`: no tick has seen the request yet. */
type Phase = 'head' | 'new' | 'body' | 'work' | 'answer' | 'idle';

export interface HttpConnection {
  readonly socket: Socket;
  readonly ageMs: number;
  /** The latest request, or null before the first one. */
  readonly request: RequestSummary | null;
}

interface Watched {
  readonly openedMs: number;
  /** The last request that a tick has seen finished. A request itself records nothing for the list of connections. */
  finished: RequestSummary | null;
  /** The response to the latest request, or null once that request is finished. */
  response: ServerResponse | null;
  phase: Phase;
  /** When the phase began, and when body bytes last arrived. */
  sinceMs: number;
  progressMs: number;
  /** When `socket.bytesRead` was last polled, and its value then. */
  lookedMs: number;
  bytesRead: number;
  /** The extended deadline set by `allow`. */
  allowedUntilMs: number;
}

export class HttpDeadlines {
  readonly #watched = new Map<Socket, Watched>();
  readonly #nowMs: () => number;

  /** Watches every connection that `server` gets from now on. */
  constructor(server: Server, nowMs: () => number) {
    this.#nowMs = nowMs;
    server.on('connection', (socket: Socket) => {
      const sinceMs = nowMs();
      const watched: Watched = {
        openedMs: sinceMs,
        finished: null,
        response: null,
        phase: 'head',
        sinceMs,
        progressMs: sinceMs,
        lookedMs: sinceMs,
        bytesRead: 0,
        allowedUntilMs: 0,
      };
      this.#watched.set(socket, watched);
      socket.once('close', () => this.#watched.delete(socket));
    });
    // `tick` polls the progress of each request, so that requests need no event listeners.
    server.prependListener('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
      const watched = this.#watched.get(socket);
      // A response without a socket is pipelined behind the request that is being timed.
      if (watched === undefined || response.socket === null) return;
      watched.response = response;
      watched.phase = 'new';
      watched.sinceMs = nowMs();
      watched.allowedUntilMs = 0;
    });
    // The keep-alive timer adds a cost to each request, and would close connections long before proxies
    // expect it.
    server.keepAliveTimeout = 0;
  }

  /** The number of open HTTP connections. */
  get size(): number {
    return this.#watched.size;
  }

  connections(): HttpConnection[] {
    const nowMs = this.#nowMs();
    return [...this.#watched].map(([socket, { openedMs, response, finished }]) => ({
      socket,
      ageMs: nowMs - openedMs,
      request: response === null ? finished : summarizeRequest(response.req),
    }));
  }

  /**
   * Whether any request or response is in transit. Otherwise all deadlines are long, and may be enforced a
   * second late.
   */
  get isBusy(): boolean {
    for (const { phase } of this.#watched.values()) if (phase !== 'idle' && phase !== 'work') return true;
    return false;
  }

  /** Gives a connection `ms` more than HTTP_STEP_MS for the response that it is waiting for or reading. */
  allow(socket: Socket, ms: number): void {
    const watched = this.#watched.get(socket);
    if (watched !== undefined) watched.allowedUntilMs = this.#nowMs() + ms + HTTP_STEP_MS;
  }

  tick(nowMs: number): void {
    for (const [socket, watched] of this.#watched) {
      advance(socket, watched, nowMs);
      if (nowMs < deadlineOf(watched)) continue;
      expire(socket, watched);
      // Give the client time to read the error status before the connection is closed.
      releaseResponse(watched);
      watched.phase = 'answer';
      watched.sinceMs = nowMs;
    }
  }
}

function releaseResponse(watched: Watched): void {
  if (watched.response !== null) watched.finished = summarizeRequest(watched.response.req);
  watched.response = null;
}

function phaseOf(response: ServerResponse): Phase {
  if (!response.req.complete) return 'body';
  if (!response.headersSent) return 'work';
  return response.writableFinished ? 'idle' : 'answer';
}

function advance(socket: Socket, watched: Watched, nowMs: number): void {
  const { response } = watched;
  const phase = response === null ? watched.phase : phaseOf(response);
  if (phase !== watched.phase) {
    // Restart the timer for the new phase. A new request's first phase is timed from its arrival instead.
    if (watched.phase !== 'new' || phase === 'idle') watched.sinceMs = nowMs;
    watched.phase = phase;
    watched.lookedMs = watched.progressMs = nowMs;
    watched.bytesRead = socket.bytesRead;
    if (phase === 'idle') releaseResponse(watched);
  } else if (nowMs - watched.lookedMs >= LOOK_MS) {
    watched.lookedMs = nowMs;
    if (socket.bytesRead === watched.bytesRead) return;
    watched.bytesRead = socket.bytesRead;
    watched.progressMs = nowMs;
    if (phase !== 'idle') return;
    watched.phase = 'head';
    watched.sinceMs = nowMs;
  }
}

function deadlineOf({ phase, sinceMs, progressMs, allowedUntilMs }: Watched): number {
  if (phase === 'idle') return sinceMs + IDLE_MS;
  if (phase === 'head') return sinceMs + HTTP_STEP_MS;
  const bodyMs = Math.min(progressMs + HTTP_STEP_MS, sinceMs + BODY_MS_MAX);
  const ownMs = phase === 'body' ? bodyMs : sinceMs + (phase === 'work' ? WORK_MS_MAX : HTTP_STEP_MS);
  return Math.max(ownMs, allowedUntilMs);
}

function expire(socket: Socket, { phase, response }: Watched): void {
  if (response !== null && !response.headersSent) {
    response.setHeader('Connection', 'close');
    const error = phase === 'body' ? new HttpError(408, BODY_TOO_SLOW) : new HttpError(504, WORK_TOO_SLOW);
    refuse(response.req, response, error);
  } else if (phase === 'head' && socket.bytesRead > 0) {
    refuseRaw(socket, 408, HEAD_TOO_SLOW);
  } else {
    socket.destroy();
  }
}

/** Sends an error for input that was never parsed into a request, and closes the connection. */
export function refuseRaw(socket: Duplex, status: number, message: string, moreHeaders = ''): void {
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  const head =
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${moreHeaders}Content-Type: text/plain; charset=utf-8\r\n` +
    `Content-Length: ${Buffer.byteLength(message) + 1}\r\nConnection: close\r\n\r\n`;
  socket.end(`${head}${message}\n`, () => socket.destroy());
}
