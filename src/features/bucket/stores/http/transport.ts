// Sends HTTP requests to one origin. A response is returned complete or not at all.
//
// Invariant: only GET and DELETE are hedged here. The caller decides whether a create may be sent twice.
import type { TlsOptions } from '../../../../client/types.ts';
import type { Lookup } from '../../../../outbound/dial.ts';
import { Connections, type Pool } from '../../../../outbound/http-connections.ts';
import { type Advice, explain, HttpExchange, type RawAnswer } from '../../../../outbound/http-exchange.ts';
import { proxyHeadersOf } from '../../../../outbound/proxy.ts';
import { printable } from '../../../../text/printable.ts';
import { HEDGE_AFTER_MS, HEDGE_SIZE_MAX, hedged } from '../../hedge.ts';
import { StoreError } from '../../store.ts';
import { chooseProxy, type Environment, type ProxyChoice } from './settings.ts';

/** A request fails after this long without progress. */
export const TIMEOUT_MS = 10_000;
/** The kernel accepts this much of a body at once, and reports no progress while a slow link drains it. */
const BUFFERED_SIZE_MAX = 4 * 1024 * 1024;
const SLOW_LINK_BYTES_PER_MS = 32;
/**
 * A slow request is duplicated (hedged) after a delay. It counts as stalled after this fraction of that
 * delay, so that the stall is known before the duplicate picks a connection.
 */
const STALLED_SHARE = 0.75;
const EMPTY = Buffer.alloc(0);

const ADVICE: Advice = [
  [/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_)/, 'if it uses a private CA, set NODE_EXTRA_CA_CERTS'],
  [/^ERR_TLS_CERT_ALTNAME/, 'use a name that the certificate covers'],
  [/^(ECONNREFUSED|ENOTFOUND)$/, 'check the endpoint, and that the store runs'],
];

export interface StoreOptions {
  /** Receives one sentence for each standard setting that sidelog ignores. */
  readonly warn?: ((message: string) => void) | undefined;
  // The other options are overrides for tests.
  readonly timeoutMs?: number;
  readonly throttleRetryMs?: number;
  readonly lookUp?: Lookup;
}

interface TransportOptions extends StoreOptions {
  readonly tls?: TlsOptions;
  /** Takes precedence over the general advice for connection errors. */
  readonly advice?: Advice;
}

export interface HttpRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** Includes the query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Buffer | undefined;
  readonly responseSizeMax: number;
}

export type HttpResponse = RawAnswer;

/** Sends one request to a credential service. Rejects with StoreError or StoreSettingError. */
export type Send = (what: string, origin: URL, request: HttpRequest) => Promise<HttpResponse>;

export interface CredentialRoutes {
  /** For token services on the internet. It uses the proxy, if one is configured. */
  readonly remote: Send;
  /** For metadata services and agents. It never uses a proxy, which would get the proxy host's identity. */
  readonly local: Send;
}

/** All connections of one store. */
export class Network implements CredentialRoutes {
  readonly options: TransportOptions;
  readonly #env: Environment;
  readonly #closed = new AbortController();

  constructor(env: Environment, options: TransportOptions) {
    this.#env = env;
    this.options = options;
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Aborts the requests in flight. Later requests fail. */
  readonly close = (): void => this.#closed.abort();

  readonly remote: Send = (what, origin, request) => sendOnce(this.transportTo(origin), what, request);

  readonly local: Send = (what, origin, request) =>
    sendOnce(new Transport(origin, {}, this.options, this.closed), what, request);

  /** Throws StoreSettingError. */
  transportTo(origin: URL): Transport {
    return new Transport(origin, chooseProxy(origin, this.#env), this.options, this.closed);
  }
}

function sendOnce(transport: Transport, what: string, request: HttpRequest): Promise<HttpResponse> {
  return transport.send(what, request).finally(transport.close);
}

export class Transport {
  readonly #origin: URL;
  readonly #route: ProxyChoice;
  readonly #timeoutMs: number;
  readonly #advice: Advice;
  readonly #connections: Connections;
  readonly #inFlight = new Map<HttpExchange, { readonly pool: Pool; readonly stalledAtMs: number }>();
  readonly #closed: AbortSignal;

  constructor(origin: URL, route: ProxyChoice, options: TransportOptions, closed: AbortSignal) {
    const { tls = {}, timeoutMs = TIMEOUT_MS, advice = [], lookUp } = options;
    this.#origin = origin;
    this.#route = route;
    this.#timeoutMs = timeoutMs;
    this.#advice = [...advice, ...ADVICE];
    const { proxy } = route;
    this.#connections = new Connections({ url: origin, proxy, tls: () => tls, ...(lookUp && { lookUp }) });
    this.#closed = closed;
    closed.addEventListener('abort', this.close);
  }

  /** Rejects with a StoreError whose message begins with `what`. */
  async send(what: string, request: HttpRequest): Promise<HttpResponse> {
    const attempts: HttpExchange[] = [];
    const attempt = (): Promise<HttpResponse> => this.#exchange(request, attempts);
    const startTimer = (hedge: () => void): (() => void) => {
      // Send a duplicate request only if no response has begun, however long the download then takes.
      const timer = setTimeout(() => attempts[0]!.hasResponse || hedge(), HEDGE_AFTER_MS);
      return () => clearTimeout(timer);
    };
    try {
      return await (['GET', 'DELETE'].includes(request.method) ? hedged(attempt, startTimer) : attempt());
    } catch (error) {
      const reason = printable(explain(error as Error, this.#advice));
      const note = attempts.at(-1)?.isConnected === false ? this.#route.connectNote : undefined;
      throw new StoreError('unknown', `${what} at ${this.#origin.host}: ${reason}${note ? `; ${note}` : ''}`);
    } finally {
      for (const exchange of attempts)
        exchange.end(new Error('the other copy of the request finished first'));
    }
  }

  readonly close = (): void => {
    this.#closed.removeEventListener('abort', this.close);
    for (const exchange of this.#inFlight.keys()) exchange.end(new Error('the request was canceled'));
    this.#connections.close();
  };

  async #exchange(request: HttpRequest, attempts: HttpExchange[]): Promise<HttpResponse> {
    if (this.#closed.aborted) throw new Error('the request was canceled');
    const { body = EMPTY, responseSizeMax } = request;
    const pool = this.#usablePool();
    const exchange = this.#start(request, pool);
    attempts.push(exchange);
    const timeoutMs = body.length <= HEDGE_SIZE_MAX ? STALLED_SHARE * HEDGE_AFTER_MS : Infinity;
    this.#inFlight.set(exchange, { pool, stalledAtMs: performance.now() + timeoutMs });
    try {
      const response = await exchange.answer;
      const size = response.body.length;
      if (size > responseSizeMax) throw new Error(`the response has over ${responseSizeMax} bytes`);
      if (!exchange.isComplete) throw new Error(`the response was cut off after ${size} bytes`);
      // A store that rejects a body without reading it may close the connection unannounced, as MinIO does.
      if (response.status >= (body.length > 0 ? 300 : 500)) pool.retire();
      return response;
    } catch (error) {
      pool.retire();
      throw error;
    } finally {
      this.#inFlight.delete(exchange);
    }
  }

  /** When one connection stalls, the idle ones are often dead too, so a retry must not reuse them. */
  #usablePool(): Pool {
    for (const [exchange, { pool, stalledAtMs }] of this.#inFlight) {
      if (!exchange.hasResponse && performance.now() >= stalledAtMs) pool.retire();
    }
    return this.#connections.pool();
  }

  #start({ method, path, headers, body = EMPTY, responseSizeMax }: HttpRequest, pool: Pool): HttpExchange {
    const bufferedSeconds = Math.min(body.length, BUFFERED_SIZE_MAX) / SLOW_LINK_BYTES_PER_MS / 1000;
    const timeoutMs = this.#timeoutMs + 1000 * Math.floor(bufferedSeconds);
    const waits = { timeoutMs, answerBodyMs: this.#timeoutMs, downloadSizeMax: responseSizeMax };
    const length = method === 'PUT' || method === 'POST' ? { 'content-length': body.length } : {};
    // HTTPS passes through a tunnel. With plain HTTP, the proxy forwards each request by its absolute URL.
    const forwarder = this.#origin.protocol === 'http:' ? this.#route.proxy : undefined;
    const options = {
      method,
      path: forwarder === undefined ? path : this.#origin.origin + path,
      headers: {
        host: this.#origin.host,
        ...length,
        ...headers,
        ...(forwarder && proxyHeadersOf(forwarder)),
      },
      agent: pool,
    };
    return new HttpExchange(options, body, waits);
  }
}
