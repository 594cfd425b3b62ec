// Deadlines of HTTP connections. Those of node:http run only in a server that listens itself, and ours gets
// its sockets from the listener.
//
// Invariant: a request that runs out of time gets a status, unless its answer has begun.
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { refuse } from './answer.ts';
import { HttpError } from './http-error.ts';

/** Time to send a request's head, to send the next part of its body, and to take an answer. */
export const HTTP_STEP_MS = 10_000;
/** Time for a whole body, so that single bytes cannot hold a connection for ever. */
export const BODY_MS_MAX = 300_000;
/** Time to work on a request. The service's own deadlines end far sooner; this one catches what has none. */
export const WORK_MS_MAX = 90_000;
/** Time between two requests. Proxies keep a connection for a minute, and should be the ones to close it. */
export const IDLE_MS = 75_000;
/** How often a quiet connection is asked whether bytes have come. */
const LOOK_MS = 500;

const HEAD_TOO_SLOW = `the request's head did not arrive within ${HTTP_STEP_MS / 1000} s: send it again`;
const BODY_TOO_SLOW =
  `the body paused for ${HTTP_STEP_MS / 1000} s or took more than ${BODY_MS_MAX / 1000} s, ` +
  'and nothing was stored: send it again';
const WORK_TOO_SLOW =
  'the request was not done in time, and may still have its effect: check before you repeat it';

/** `new`: no tick has seen the request yet. */
type Phase = 'head' | 'new' | 'body' | 'work' | 'answer' | 'idle';

interface Watched {
  /** The last request; null = it is over. */
  response: ServerResponse | null;
  phase: Phase;
  /** When the phase began, and when the last bytes of a body came. */
  sinceMs: number;
  progressMs: number;
  /** When `socket.bytesRead` was last looked at, and what it was. */
  lookedMs: number;
  bytesRead: number;
  /** What `allow` has granted. */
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
    // Ticks find out what became of a request, so that it needs no listeners.
    server.prependListener('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
      const watched = this.#watched.get(socket);
      // One without a socket waits behind the request that counts.
      if (watched === undefined || response.socket === null) return;
      watched.response = response;
      watched.phase = 'new';
      watched.sinceMs = nowMs();
      watched.allowedUntilMs = 0;
    });
    // Its timer would cost each request, and end connections long before proxies expect that.
    server.keepAliveTimeout = 0;
  }

  /** Open HTTP connections. */
  get size(): number {
    return this.#watched.size;
  }

  /** Some request or answer is in transit. The deadlines of other connections are far, and may be a second late. */
  get isBusy(): boolean {
    for (const { phase } of this.#watched.values()) if (phase !== 'idle' && phase !== 'work') return true;
    return false;
  }

  /** Gives a connection `ms` more than HTTP_STEP_MS for the answer that it waits for, or is taking. */
  allow(socket: Socket, ms: number): void {
    const watched = this.#watched.get(socket);
    if (watched !== undefined) watched.allowedUntilMs = this.#nowMs() + ms + HTTP_STEP_MS;
  }

  tick(nowMs: number): void {
    for (const [socket, watched] of this.#watched) {
      advance(socket, watched, nowMs);
      if (nowMs < deadlineOf(watched)) continue;
      expire(socket, watched);
      // Time to take the status; then it is cut.
      watched.response = null;
      watched.phase = 'answer';
      watched.sinceMs = nowMs;
    }
  }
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
    // A request that was whole at its first tick counts from its arrival.
    if (watched.phase !== 'new' || phase === 'idle') watched.sinceMs = nowMs;
    watched.phase = phase;
    watched.lookedMs = watched.progressMs = nowMs;
    watched.bytesRead = socket.bytesRead;
    if (phase === 'idle') watched.response = null;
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

/** Answers what never became a request, and ends the connection. */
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
