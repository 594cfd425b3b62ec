// The HTTP paths on sidelog's port: /livez and /readyz for orchestrators, /metrics for Prometheus, /status for
// `sidelog status`, the page (live.ts), and logs as streams (streams.ts). Probes are answered from anywhere and say nothing else.
// The rest is protected against DNS rebinding (Host) and cross-site requests (Origin), because browsers can reach a developer's
// loopback.
import type { IncomingMessage, RequestListener, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { refusalOf, welcomeOrigin } from './access.ts';
import type { AccessRules } from './access.ts';
import { pageDocument } from './live.ts';
import type { Live } from './live.ts';
import { STREAM_PATH } from './streams.ts';
import type { Streams } from './streams.ts';

/** It lies among the streams because only there POST is allowed (SL-HTTP-11); no log has such a name. */
export const KEYRING_PATH = `${STREAM_PATH}$keyring/`;

export interface GossipPages {
  members(): readonly unknown[];
  /** Rejects with an error for whoever asked. */
  changeRing(change: string, keyId: string): Promise<unknown>;
}

export interface ClusterPages {
  status(): Promise<unknown>;
}

export interface ProbePorts {
  /** `null` when ready, else why not (never shown to a client). */
  notReady(): string | null;
  /** The whole Prometheus text. */
  metrics(): string;
}

export interface HttpPorts extends AccessRules, ProbePorts {
  /** What `sidelog status` shows: one JSON object; null before there is a node. */
  status(): unknown;
  /** For `sidelog cluster status`; null where there is no cluster. */
  readonly cluster: ClusterPages | null;
  /** For `sidelog members` and `sidelog keyring`; null where there is no cluster. */
  readonly gossip: GossipPages | null;
  /** Did this connection come over loopback, the Unix socket or TLS? */
  isTrustedTransport(request: IncomingMessage): boolean;
  /** Is it somebody who may do this to all logs? Ask it last: the audit log takes a yes for a change that is allowed. */
  may(request: IncomingMessage, action: 'describe' | 'admin'): boolean;
  /** Serve /metrics and /status over plaintext from other hosts too. */
  readonly open: boolean;
  /** Logs over HTTP; null while the node has none. */
  readonly streams: Pick<Streams, 'handle'> | null;
  /** The events of the page; missing before there is a node. */
  readonly live?: Pick<Live, 'watch'>;
  /** Take plaintext from other hosts for streams, as for every client. */
  readonly allowPlaintext: boolean;
}

const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** Makes the listener for the HTTP side of the port. */
export function createHttpHandler(ports: HttpPorts): RequestListener {
  const turns = new Turns();
  return (request, response) => {
    if (!turns.begin(request, response)) return;
    const path = pathOf(request);
    // A node that stops keeps no connection open for the next request.
    if (ports.notReady() !== null) response.setHeader('Connection', 'close');
    if (path.startsWith(KEYRING_PATH) && request.method === 'POST') return handleChange(ports, request, response, path);
    if (path.startsWith(STREAM_PATH)) return handleStream(ports, request, response);
    if (isProbe(ports, path, request, response)) return;
    // The page itself tells nothing, and is where a browser is given its token.
    const maySee = (): boolean => ports.open || (ports.isTrustedTransport(request) && (path === '/' || ports.may(request, 'describe')));
    if (!maySee()) {
      return answer(response, 403, 'this needs loopback or TLS, a known identity and, with a policy, a right to *; or --http-open\n');
    }
    const refusal = refusalOf(request, ports, false);
    if (refusal !== null) return answer(response, refusal.status, `${refusal.message}\n`);
    if (path === '/') return answerDocument(response);
    if (path === '/events') return handleEvents(ports, request, response, maySee);
    if (path === '/cluster') return answerPage(response, ports, ports.cluster?.status() ?? null);
    if (path === '/members') return answerPage(response, ports, ports.gossip && { members: ports.gossip.members() });
    if (path !== '/metrics' && path !== '/status') {
      return answer(response, 404, `not found; there are /, /livez, /readyz, /metrics, /status, /cluster, /members and ${STREAM_PATH}LOG\n`);
    }
    if (path === '/status') return answerPage(response, ports, ports.status());
    return answer(response, 200, ports.metrics(), METRICS_TYPE);
  };
}

/** The same for a port that has no more than probes and metrics. */
export function createProbeHandler(ports: ProbePorts): RequestListener {
  const turns = new Turns();
  return (request, response) => {
    if (!turns.begin(request, response)) return;
    const path = pathOf(request);
    if (isProbe(ports, path, request, response)) return;
    if (path === '/metrics') return answer(response, 200, ports.metrics(), METRICS_TYPE);
    return answer(response, 404, 'not found; there are /livez, /readyz and /metrics\n');
  };
}

const pathOf = ({ url = '/' }: IncomingMessage): string => url.split('?', 1)[0]!;

/** True when the request is answered: as a probe, or because no page takes its method. */
function isProbe({ notReady }: ProbePorts, path: string, request: IncomingMessage, response: ServerResponse): boolean {
  // A body is discarded, within the limits of node:http.
  request.resume();
  if (request.method !== 'GET' && request.method !== 'HEAD') {
    response.setHeader('Allow', 'GET, HEAD');
    answer(response, 405, 'only GET and HEAD\n');
  } else if (path === '/livez' || (path === '/readyz' && notReady() === null)) {
    answer(response, 200, 'ok\n');
  } else if (path === '/readyz') {
    answer(response, 503, 'not ready\n');
  } else {
    return false;
  }
  return true;
}

/** `page` null: there is none yet, or never. */
function answerPage(response: ServerResponse, { notReady }: ProbePorts, page: unknown): void {
  if (page === null && notReady() !== null) return answer(response, 503, `not ready: ${notReady()}\n`);
  if (page === null) return answer(response, 404, 'this node runs alone: it takes no other nodes without --cluster-secret-file or --cluster-ca\n');
  void Promise.resolve(page).then((known) => answer(response, 200, `${JSON.stringify(known)}\n`, 'application/json'));
}

function answerDocument(response: ServerResponse): void {
  const { html, policy } = pageDocument();
  response.setHeader('Content-Security-Policy', policy);
  answer(response, 200, html, 'text/html; charset=utf-8');
}

function handleEvents(ports: HttpPorts, request: IncomingMessage, response: ServerResponse, maySee: () => boolean): void {
  if (ports.live === undefined) return answerPage(response, ports, null);
  const isTrusted = ports.allowPlaintext || ports.isTrustedTransport(request);
  if (!ports.live.watch(request, response, maySee, isTrusted)) answer(response, 503, 'too many watch this node: close a page\n');
}

/** POST $keyring/CHANGE/KEY_ID. No other origin may, whatever --http-origin says. */
function handleChange(ports: HttpPorts, request: IncomingMessage, response: ServerResponse, path: string): void {
  request.resume();
  const isAdmin = ports.isTrustedTransport(request) && refusalOf(request, ports, false) === null && ports.may(request, 'admin');
  if (!isAdmin) return answer(response, 403, 'this needs loopback or TLS, and an administrator\n');
  const [change, keyId = ''] = path.slice(KEYRING_PATH.length).split('/');
  const changed = ports.gossip?.changeRing(change!, keyId);
  if (changed === undefined) return answerPage(response, ports, null);
  changed.then((report) => answerPage(response, ports, report), (error: Error) => answer(response, 400, `${error.message}\n`));
}

function handleStream(ports: HttpPorts, request: IncomingMessage, response: ServerResponse): void {
  const isTrusted = ports.allowPlaintext || ports.isTrustedTransport(request);
  const refusal = isTrusted ? refusalOf(request, ports, true) : { status: 403, message: 'this needs loopback or TLS' };
  if (refusal !== null) {
    request.resume();
    return answer(response, refusal.status, `${refusal.message}\n`);
  }
  if (ports.streams === null) {
    request.resume();
    return answer(response, 503, `not ready: ${ports.notReady()}\n`);
  }
  welcomeOrigin(request, response, ports);
  void ports.streams.handle(request, response);
}

/**
 * One request of a connection at a time. Pages are large, and a client could send a thousand requests at once and
 * read no answer. Scrapers and probes do not pipeline; a client that does gets an error, and its connection ends.
 */
class Turns {
  /** Connections with an answer that was not taken yet; true = they got the error. */
  readonly #busy = new WeakMap<Socket, boolean>();

  /** False when the request must not be answered. */
  begin({ socket }: IncomingMessage, response: ServerResponse): boolean {
    const told = this.#busy.get(socket);
    if (told === undefined) {
      this.#busy.set(socket, false);
      response.once('finish', () => this.#busy.get(socket) === false && this.#busy.delete(socket));
      return true;
    }
    if (told) return false;
    this.#busy.set(socket, true);
    response.setHeader('Connection', 'close');
    answer(response, 503, 'one request at a time: this one came before the last answer was taken\n');
    return false;
  }
}

/** node:http hands CONNECT over with the bare socket. */
export function refuseConnect(socket: Duplex): void {
  socket.end('HTTP/1.1 405 Method Not Allowed\r\nAllow: GET, HEAD\r\nContent-Length: 0\r\nConnection: close\r\n\r\n');
}

function answer(response: ServerResponse, status: number, body: string, type = 'text/plain; charset=utf-8'): void {
  response.writeHead(status, {
    'Content-Type': type,
    'Content-Length': Buffer.byteLength(body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
  });
  response.end(body);
}

/** Time for a request, from the start of the connection or the end of the last answer; and time for its answer. */
export const HTTP_STEP_MS = 10_000;

/**
 * Deadlines of HTTP connections. Those of node:http run only in a server that listens itself, and ours gets its sockets
 * from the listener. A connection must send a whole request, and take a whole answer, in time; single bytes do not extend it.
 */
export class HttpDeadlines {
  readonly #sinceMs = new Map<Socket, number>();
  readonly #nowMs: () => number;

  /** Watches every connection that `server` gets from now on. */
  constructor(server: Server, nowMs: () => number) {
    this.#nowMs = nowMs;
    server.on('connection', (socket: Socket) => {
      this.#sinceMs.set(socket, nowMs());
      socket.once('close', () => this.#sinceMs.delete(socket));
    });
    server.on('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
      this.#step(socket, nowMs());
      response.once('finish', () => this.#step(socket, nowMs()));
    });
  }

  /** Open HTTP connections. */
  get size(): number {
    return this.#sinceMs.size;
  }

  tick(nowMs: number): void {
    for (const [socket, since] of this.#sinceMs) {
      if (nowMs - since >= HTTP_STEP_MS) socket.destroy();
    }
  }

  /** Gives a connection `ms` more than HTTP_STEP_MS for the answer that it waits for. */
  allow(socket: Socket, ms: number): void {
    this.#step(socket, this.#nowMs() + ms);
  }

  #step(socket: Socket, nowMs: number): void {
    if (this.#sinceMs.has(socket)) this.#sinceMs.set(socket, nowMs);
  }
}
