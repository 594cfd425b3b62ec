// The HTTP paths on sidelog's port: /livez and /readyz for orchestrators, /metrics for Prometheus, /status for
// `sidelog status`, the page (live.ts), and logs below /v1/ (api.ts). Probes are answered from anywhere and
// say nothing else. The rest is protected against DNS rebinding (Host) and cross-site requests (Origin),
// because browsers can reach a developer's loopback.
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { ErrorCode } from '../wire/errors.ts';
import { refusalOf, welcomeOrigin } from './access.ts';
import type { AccessRules } from './access.ts';
import { API_PATH, LINK_PATH, refuse, STREAM_PATH } from './answer.ts';
import type { Api } from './api.ts';
import { HttpError, notNow, unauthorized } from './http-error.ts';
import type { Live } from './live.ts';
import { isSqsRequest } from './sqs/port.ts';

const ADMIN_PATH = '/v1/admin/';
const ADMIN_KEYRING_PATH = `${ADMIN_PATH}keyring/`;
/** The same as releases before /v1/admin/ have it. No log has such a name. */
export const KEYRING_PATH = `${STREAM_PATH}$keyring/`;

const UNTRUSTED = { status: 403, message: 'this needs loopback or TLS' } as const;
const PAGE_RIGHT = 'a known identity and, with a policy, a permission on *; or --http-open';
const WRONG_PORT = 'links are served only on the port of --link-listen';
const ALONE = 'this node runs alone: it takes no other nodes without --cluster-secret-file or --cluster-ca';

export interface PageRefusal {
  /** 401 if the client has not authenticated, 403 if it lacks the permission. */
  readonly status: 401 | 403;
  readonly message: string;
}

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
  metrics(): string | Promise<string>;
}

export interface HttpPorts extends AccessRules, ProbePorts {
  /** What `sidelog status` shows: one JSON object; null before there is a node. `request` is given if its transport is trusted. */
  status(request?: IncomingMessage): unknown;
  /** The time that a record would get now, in Unix ms; missing before there is a node. */
  timeMs?(): number;
  /** Whether the process is a standby of its bucket. */
  isStandby?(): boolean;
  /** For `sidelog cluster status`; null where there is no cluster. */
  readonly cluster: ClusterPages | null;
  /** For `sidelog members` and `sidelog keyring`; null where there is no cluster. */
  readonly gossip: GossipPages | null;
  /** Did this connection come over loopback, the Unix socket or TLS? */
  isTrustedTransport(request: IncomingMessage): boolean;
  /** Is it somebody who may do this to all logs? Ask it last: the audit log takes a yes for a change that is allowed. */
  may(request: IncomingMessage, action: 'describe' | 'admin'): boolean;
  /** The same with the reason; null = it may. Where it is given, `may` is not asked. */
  judge?(request: IncomingMessage, action: 'describe' | 'admin'): PageRefusal | null;
  /** Serve /metrics and /status over plaintext from other hosts too. */
  readonly open: boolean;
  /** Logs over HTTP; null while the node has none. */
  readonly streams: (Pick<Api, 'handle'> & Partial<Pick<Api, 'spool' | 'handleSqs'>>) | null;
  /** The events of the page; missing before there is a node. */
  readonly live?: () => Promise<Pick<Live, 'watch'>>;
  /** Take plaintext from other hosts for streams, as for every client. */
  readonly allowPlaintext: boolean;
}

const METRICS_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

const PATHS = '/, /livez, /readyz, /metrics, /status, /cluster, /members, /v1/logs and /v1/stream/LOG';

/** Makes the listener for the HTTP side of the port. */
export function createHttpHandler(ports: HttpPorts): RequestListener {
  return (request, response) => {
    if (!isItsTurn(request, response)) return;
    const path = pathOf(request);
    // A node that stops keeps no connection open for the next request.
    if (ports.notReady() !== null) response.setHeader('Connection', 'close');
    if (path.startsWith(API_PATH)) return handleApi(ports, request, response, path);
    if (isSqsRequest(request)) return handleSqs(ports, request, response);
    // For `consume --since`, whose user may lack the right to see /status.
    if (path === '/livez' && ports.timeMs) response.setHeader('Sidelog-Time', ports.timeMs());
    if (path === '/livez' && ports.isStandby?.()) response.setHeader('Sidelog-Standby', 'true');
    if (isProbe(ports, path, request, response)) return;
    // The page itself tells nothing, and is where a browser is given its token.
    const judge = (): PageRefusal | null => {
      if (ports.open) return null;
      return path === '/' && ports.isTrustedTransport(request) ? null : judgePage(ports, request, 'describe');
    };
    // Always 403, after which the page and scripts ask for a token.
    const unknown = judge();
    if (unknown !== null) return answer(response, 403, `${unknown.message}\n`);
    const refusal = refusalOf(request, ports, false);
    if (refusal !== null) return answer(response, refusal.status, `${refusal.message}\n`);
    if (path === '/') return void answerDocument(response);
    if (path === '/events') return void handleEvents(ports, request, response, () => judge() === null);
    if (path === '/cluster') return answerPage(response, ports, ports.cluster?.status() ?? null);
    if (path === '/members') return answerPage(response, ports, ports.gossip && { members: ports.gossip.members() });
    if (path === '/status') {
      const isTrusted = ports.allowPlaintext || ports.isTrustedTransport(request);
      return answerPage(response, ports, ports.status(isTrusted ? request : undefined));
    }
    if (path === '/metrics') return answerMetrics(response, ports);
    return answer(response, 404, `not found; there are ${PATHS}\n`);
  };
}

/** The same for a port that has no more than probes and metrics. */
export function createProbeHandler(ports: ProbePorts): RequestListener {
  return (request, response) => {
    if (!isItsTurn(request, response)) return;
    const path = pathOf(request);
    if (isProbe(ports, path, request, response)) return;
    if (path === '/metrics') return answerMetrics(response, ports);
    return answer(response, 404, 'not found; there are /livez, /readyz and /metrics\n');
  };
}

/** A target that is a whole URL, as proxies may send it, is cut down to its path first (RFC 9112 §3.2.2). */
export function pathOf(request: IncomingMessage): string {
  const whole = request.url!.startsWith('/') ? null : /^https?:\/\/([^/?]*)\/?(.*)$/i.exec(request.url!);
  if (whole !== null) {
    request.headers.host = whole[1]!;
    request.url = `/${whole[2]}`;
  }
  const url = request.url!;
  const queryAt = url.indexOf('?');
  return queryAt < 0 ? url : url.slice(0, queryAt);
}

function judgePage(ports: HttpPorts, request: IncomingMessage, action: 'describe' | 'admin'): PageRefusal | null {
  const isTrusted = ports.isTrustedTransport(request);
  if (isTrusted && ports.judge !== undefined) return ports.judge(request, action);
  if (isTrusted && ports.may(request, action)) return null;
  const needed = action === 'admin' ? 'and an administrator' : PAGE_RIGHT;
  return { status: 403, message: `this needs loopback or TLS, ${needed}` };
}

function answerMetrics(response: ServerResponse, ports: ProbePorts): void {
  void Promise.resolve(ports.metrics()).then((text) => answer(response, 200, text, METRICS_TYPE));
}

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
  if (page === null) return answer(response, 404, `${ALONE}\n`);
  void Promise.resolve(page).then((known) => answer(response, 200, `${JSON.stringify(known)}\n`, 'application/json'));
}

async function answerDocument(response: ServerResponse): Promise<void> {
  const { html, policy } = (await import('./live.ts')).pageDocument();
  response.setHeader('Content-Security-Policy', policy);
  answer(response, 200, html, 'text/html; charset=utf-8');
}

async function handleEvents(
  ports: HttpPorts, request: IncomingMessage, response: ServerResponse, maySee: () => boolean,
): Promise<void> {
  if (ports.live === undefined) return answerPage(response, ports, null);
  const isTrusted = ports.allowPlaintext || ports.isTrustedTransport(request);
  const live = await ports.live();
  if (live.watch(request, response, maySee, isTrusted)) return;
  answer(response, 503, 'too many watch this node: close a page\n');
}

function handleApi(ports: HttpPorts, request: IncomingMessage, response: ServerResponse, path: string): void {
  // Refused before the API can write the path to the debug log.
  if (path.startsWith(LINK_PATH)) return refuse(request, response, new HttpError(404, WRONG_PORT));
  const isAdmin = path.startsWith(ADMIN_PATH);
  const keyring = isAdmin ? ADMIN_KEYRING_PATH : KEYRING_PATH;
  if (path.startsWith(keyring)) return changeKeyring(ports, request, response, path.slice(keyring.length));
  const isTrusted = ports.allowPlaintext || ports.isTrustedTransport(request);
  // No other origin may administer, whatever --http-origin says.
  const refusal = isTrusted ? refusalOf(request, ports, !isAdmin) : UNTRUSTED;
  if (refusal !== null) {
    const error = new HttpError(refusal.status, refusal.message);
    ports.streams?.spool?.refused(request.url!, error);
    return refuse(request, response, error);
  }
  if (!isAdmin) welcomeOrigin(request, response, ports);
  if (ports.streams === null) return refuse(request, response, notNow(`not ready: ${ports.notReady()}`));
  void ports.streams.handle(request, response);
}

function handleSqs(ports: HttpPorts, request: IncomingMessage, response: ServerResponse): void {
  if (ports.streams?.handleSqs === undefined) return refuse(request, response, notNow('not ready'));
  const isTrusted = ports.allowPlaintext || ports.isTrustedTransport(request);
  const refusal = isTrusted ? refusalOf(request, ports, false) : UNTRUSTED;
  void ports.streams.handleSqs(request, response, refusal && new HttpError(refusal.status, refusal.message));
}

/** `operands` is CHANGE/KEY_ID. */
function changeKeyring(ports: HttpPorts, request: IncomingMessage, response: ServerResponse, operands: string): void {
  const fail = (error: HttpError): void => refuse(request, response, error);
  if (request.method !== 'POST') return fail(new HttpError(405, 'this path takes POST', { Allow: 'POST' }));
  const refusal = refusalOf(request, ports, false) ?? judgePage(ports, request, 'admin');
  // The older path has always refused with 403.
  const status = request.url!.startsWith(ADMIN_PATH) ? refusal?.status : 403;
  if (refusal !== null && status === 401) return fail(unauthorized(refusal.message, ErrorCode.AUTH_REQUIRED));
  if (refusal !== null) return fail(new HttpError(status!, refusal.message));
  request.resume();
  const [change, keyId = ''] = operands.split('/');
  const changed = ports.gossip?.changeRing(change!, keyId);
  const notReady = ports.notReady();
  if (changed === undefined) return fail(notReady === null ? new HttpError(404, ALONE) : notNow(`not ready: ${notReady}`));
  changed.then(
    (report) => answerPage(response, ports, report),
    (error: Error) => fail(new HttpError(400, error.message)),
  );
}

/** Connections that have sent a request too early, and were told so. */
const overtaking = new WeakSet<Socket>();

/**
 * One request of a connection at a time. Pages are large, and a client could send a thousand requests at once and
 * read no answer. Scrapers and probes do not pipeline; a client that does gets an error, and its connection ends.
 */
export function isItsTurn(request: IncomingMessage, response: ServerResponse): boolean {
  // node:http gives an answer its socket once the one before it was taken.
  if (response.socket !== null && !overtaking.has(request.socket)) return true;
  if (overtaking.has(request.socket)) return false;
  overtaking.add(request.socket);
  response.setHeader('Connection', 'close');
  refuse(request, response, notNow('one request at a time: this one came before the last answer was taken'));
  return false;
}

function answer(response: ServerResponse, status: number, body: string, type = 'text/plain; charset=utf-8'): void {
  // The connection's deadline may have answered in its place.
  if (response.headersSent) return;
  response.writeHead(status, {
    'Content-Type': type,
    'Content-Length': Buffer.byteLength(body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
  });
  response.end(body);
}
