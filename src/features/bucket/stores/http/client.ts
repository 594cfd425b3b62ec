// Authorizes and sends requests to one bucket. The client tracks the store's clock, which it uses for signing,
// and backs off when the store throttles it.
//
// Invariant: the client retries a request only after a response that proves that the request had no effect.
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { retryAfterMs } from '../../../../outbound/http-exchange.ts';
import type { StoreError } from '../../store.ts';
import { CredentialCache, type CredentialSource, type Expiring } from './credentials.ts';
import { errorOf, isThrottled } from './errors.ts';
import type { HttpRequest, HttpResponse, Network, Transport } from './transport.ts';
import { encodeQuery } from './url.ts';

/** Stores reject a skew of 5 or 15 minutes. `Date` has whole seconds, and is stale when it is read. */
export const SKEW_MS = 60_000;
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 5_000;
/** A throttled request is retried for this long before its caller sees an error. */
const THROTTLE_RETRY_MS = 8_000;
/** Bytes that are hashed in one turn of the event loop. */
const SLICE_SIZE = 1024 * 1024;
/** One retry corrects the clock, and one replaces the credentials. */
const AUTH_RETRIES_MAX = 2;
/** The statuses with which stores reject credentials or the time of a signature. */
const AUTH_STATUSES = [400, 401, 403];

export type Operation = 'create' | 'get' | 'list' | 'delete' | 'listVersions' | 'deleteVersion';

/** Describes one call of the store, for error messages and size limits. */
export interface Call {
  readonly operation: Operation;
  readonly what: string;
  readonly responseSizeMax: number;
}

export interface StoreRequest extends Pick<HttpRequest, 'method' | 'body'> {
  /** Encoded, and without the query. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string>>;
  /** The names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
}

export interface StoreResponse extends HttpResponse {
  /** Builds the error for a response that the caller did not expect. */
  error(): StoreError;
}

/** The parts of a client that depend on the provider. */
export interface Provider<Credentials extends Expiring> {
  readonly origin: URL;
  readonly credentials: CredentialSource<Credentials>;
  /** Returns all headers of the request, including those that authorize it. */
  authorize(request: StoreRequest, credentials: Credentials, nowMs: number): Record<string, string>;
  secretsOf(credentials: Credentials): string[];
  remedyFor(operation: Operation, response: HttpResponse): string | undefined;
}

export interface Client {
  /** Rejects with StoreError if no response arrives. */
  send(call: Call, request: StoreRequest): Promise<StoreResponse>;
  loadCredentials(): Promise<void>;
  dateMs(): number | null;
  /** The last `Server` header, or '' if no response had one. */
  readonly server: string;
  close(): void;
}

export class StoreClient<Credentials extends Expiring> implements Client {
  server = '';
  readonly #provider: Provider<Credentials>;
  readonly #network: Network;
  readonly #transport: Transport;
  readonly #credentials: CredentialCache<Credentials>;
  /** The store's time of day minus the monotonic time. */
  #dateOffsetMs: number | null = null;
  #backoffMs = 0;
  #pause: Promise<void> | null = null;

  /** Throws StoreSettingError. */
  constructor(provider: Provider<Credentials>, network: Network) {
    this.#provider = provider;
    this.#network = network;
    this.#transport = network.transportTo(provider.origin);
    this.#credentials = new CredentialCache(provider.credentials, () => this.#nowMs());
  }

  async loadCredentials(): Promise<void> {
    await this.#credentials.get();
  }

  dateMs(): number | null {
    return this.#dateOffsetMs === null ? null : Math.round(this.#dateOffsetMs + performance.now());
  }

  close(): void {
    this.#network.close();
  }

  async send(call: Call, request: StoreRequest): Promise<StoreResponse> {
    const deadlineMs = performance.now() + (this.#network.options.throttleRetryMs ?? THROTTLE_RETRY_MS);
    for (;;) {
      await this.#pause;
      const response = await this.#sendAuthorized(call, request);
      if (!isThrottled(response) || performance.now() >= deadlineMs) return response;
    }
  }

  async #sendAuthorized(call: Call, request: StoreRequest): Promise<StoreResponse> {
    const { what, operation, responseSizeMax } = call;
    const { method, body } = request;
    const path = request.query === undefined ? request.path : `${request.path}?${encodeQuery(request.query)}`;
    const provider = this.#provider;
    for (let retries = 0; ; retries++) {
      const credentials = await this.#credentials.get();
      const signedMs = this.#nowMs();
      const headers = provider.authorize(request, credentials, signedMs);
      const response = await this.#transport.send(what, { method, path, headers, body, responseSizeMax });
      this.#learnFrom(response);
      const mayRetry = retries < AUTH_RETRIES_MAX && AUTH_STATUSES.includes(response.status);
      const wasSkewed = Math.abs(this.#nowMs() - signedMs) > SKEW_MS;
      if (mayRetry && (wasSkewed || (await this.#credentials.replace(credentials)))) continue;
      const error = (): StoreError =>
        errorOf(what, response, provider.secretsOf(credentials), this.#remedyFor(operation, response));
      return { ...response, error };
    }
  }

  #remedyFor(operation: Operation, response: HttpResponse): string | undefined {
    const reason = AUTH_STATUSES.includes(response.status) ? this.#credentials.expiredReason : null;
    if (reason === null) return this.#provider.remedyFor(operation, response);
    return `the credentials have expired, and their renewal fails: ${reason}`;
  }

  #nowMs(): number {
    return this.dateMs() ?? Date.now();
  }

  #learnFrom(response: HttpResponse): void {
    this.server = String(response.headers.server ?? this.server);
    const dateMs = Date.parse(response.headers.date ?? '');
    if (!Number.isNaN(dateMs)) this.#dateOffsetMs = dateMs - performance.now();
    if (response.status !== 503 && !isThrottled(response)) this.#backoffMs = 0;
    else this.#pause ??= this.#backOff(retryAfterMs(response.headers));
  }

  /** Pauses all requests, not only the one that was throttled. */
  async #backOff(requestedMs: number): Promise<void> {
    this.#backoffMs = Math.min(BACKOFF_MS_MAX, Math.max(BACKOFF_MS_MIN, 2 * this.#backoffMs, requestedMs));
    await sleep(this.#backoffMs, undefined, { signal: this.#network.closed }).catch(() => undefined);
    this.#pause = null;
  }
}

/**
 * Requests a part of the bucket's configuration, which sidelog's credentials need not be allowed to read. Returns
 * '' if the store refuses the request or does not support it. Rejects with StoreError after a transient failure.
 */
export async function readConfiguration(
  client: Client,
  call: Call,
  request: Pick<StoreRequest, 'path' | 'query'>,
): Promise<string> {
  const response = await client.send(call, { method: 'GET', ...request });
  if (response.status < 300) return response.body.toString();
  const error = response.error();
  if (error.failure === 'refused') return '';
  throw error;
}

/** Hashes in slices, so that a large object does not block the event loop. */
export async function digestOf(algorithm: 'md5' | 'sha256', body: Buffer): Promise<Buffer> {
  const hash = createHash(algorithm);
  for (let at = 0; at < body.length; at += SLICE_SIZE) {
    if (at > 0) await nextTurn();
    hash.update(body.subarray(at, at + SLICE_SIZE));
  }
  return hash.digest();
}
