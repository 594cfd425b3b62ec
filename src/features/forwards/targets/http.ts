// A forward's HTTP target: builds, signs and sends requests over keep-alive connections.
//
// Invariant: no response or error that leaves this class contains a secret.
import type { RequestOptions } from 'node:http';
import { FORWARD_DEFAULTS } from '../settings.ts';
import { UNSENDABLE } from '../upstream.ts';
import { UpstreamTimeout } from '../../../outbound/timeout.ts';
import type { Delivery, HttpAnswer, HttpUpstream, SourceRecord } from '../upstream.ts';
import { printable } from '../../../text/printable.ts';
import { DEFAULT_SPOOL, SOURCE_HEADER, type SpoolSettings } from '../../../wire/forwards/spooled.ts';
import {
  asReceived,
  bodyOf,
  haveSameHead,
  isCompressedBySpool,
  isJoinable,
  type JoinFormat,
} from './http-body.ts';
import { Connections, type Route } from '../../../outbound/http-connections.ts';
import {
  ANSWER_BODY_MS,
  ANSWER_SIZE_MAX,
  HttpExchange,
  explain,
  type RawAnswer,
  retryAfterMs,
} from '../../../outbound/http-exchange.ts';
import {
  addStamp,
  type Head,
  headersOf,
  headOf,
  idempotencyKey,
  identify,
  methodOf,
  ownKeyOf,
  pathOf,
  Unsendable,
} from './http-request.ts';
import { proxyHeadersOf } from '../../../outbound/proxy.ts';
import { redact, redactRouteNames, secretsOfUrl } from '../../../outbound/redact.ts';
import { plainBodyOf, type RejectionReader, rejectionReaderFor } from './rejections.ts';

declare const __SIDELOG_VERSION__: string;

/** The maximum number of response bytes shown in status and in dead letters. */
const TEXT_SIZE_MAX = 1024;
/** The maximum length of a failure reason. It leaves room for a hint in the forward's status line. */
const REASON_SIZE_MAX = 450;

export interface HttpCredentials {
  /** Headers keyed by lower-case name. They override a record's headers. */
  readonly headers: Readonly<Record<string, string>>;
  readonly signingKeys: readonly Buffer[];
  /** Strings that must never be shown. */
  readonly secrets: readonly string[];
}

/** How to reach an HTTP server and authenticate to it. Pushes use it too. */
export interface HttpRoute extends Route {
  /** A hint that is appended to the error message when connecting fails. */
  readonly connectNote?: string;
  /** Called before each request. May throw an error, which must not contain a secret. */
  credentials(): HttpCredentials;
}

export interface HttpTarget extends HttpRoute {
  readonly timeoutMs: number;
  readonly join: JoinFormat | null;
  /** The content type for records that do not specify one. */
  readonly contentType: string | null;
  readonly spool?: SpoolSettings | undefined;
  /** The name of this node, if requests are stamped with it. */
  readonly stamp?: string | undefined;
  /** The statuses that indicate a bad record, and so do not count as connection failures. */
  readonly deadStatuses?: readonly number[] | undefined;
}

export interface Outgoing {
  readonly method: 'POST' | 'PUT';
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: Buffer;
  /** Finds a rejection in the body of a 2xx response. Null if the status alone determines the outcome. */
  readonly readRejection: RejectionReader | null;
}

export class NodeHttpUpstream implements HttpUpstream {
  readonly kind = 'http';
  readonly #target: HttpTarget;
  readonly #spool: SpoolSettings;
  readonly #connections: Connections;
  readonly #open = new Map<HttpExchange, Delivery>();
  #isClosed = false;

  constructor(target: HttpTarget) {
    this.#target = target;
    this.#spool = target.spool ?? DEFAULT_SPOOL;
    this.#connections = new Connections(target);
  }

  joinsWith(first: SourceRecord): (next: SourceRecord) => boolean {
    const { join: format, contentType } = this.#target;
    if (format === null || isCompressedBySpool(first)) return () => false;
    const joining = { format, contentType };
    const head = this.#headOf(first);
    if (!isJoinable(head, first.value, joining)) return () => false;
    return (next) => {
      const other = this.#headOf(next);
      return (
        haveSameHead(head, other) && !isCompressedBySpool(next) && isJoinable(other, next.value, joining)
      );
    };
  }

  keyOf(delivery: Delivery): string {
    return keyOf(delivery, this.#headOf(delivery.records[0]!));
  }

  async send(delivery: Delivery): Promise<HttpAnswer> {
    const credentials = this.#target.credentials();
    let outgoing: Outgoing;
    try {
      outgoing = this.#build(delivery, credentials);
    } catch (error) {
      if (!(error instanceof Unsendable)) throw error;
      return { status: UNSENDABLE, retryAfterMs: 0, text: error.message };
    }
    const answer = await this.exchange(outgoing, delivery);
    const { status, headers } = answer;
    if (isSuccess(status)) {
      const rejection = outgoing.readRejection?.(plainBodyOf(answer)) ?? null;
      if (rejection === null) return { status, retryAfterMs: 0, text: '' };
      const text = shownBody(Buffer.from(rejection), this.#target, credentials);
      return { status, retryAfterMs: 0, text, isPartial: true };
    }
    // A status line may contain 000, which must not be mistaken for UNSENDABLE.
    if (status < 100) throw new Error(`the answer is not HTTP (status ${status})`);
    // The body of a redirect repeats its Location, which may be signed.
    const text =
      status >= 300 && status < 400 ? '' : shownBody(plainBodyOf(answer), this.#target, credentials);
    return { status, retryAfterMs: retryAfterMs(headers), text };
  }

  abort(delivery: Delivery): void {
    for (const [open, carried] of this.#open) {
      if (carried === delivery) open.end(new Error('the request was canceled'));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const open of this.#open.keys()) open.end(new Error('the node is shutting down'));
    this.#connections.close();
  }

  #headOf(record: SourceRecord): Head {
    return headOf(record, this.#spool, this.#target.stamp !== undefined);
  }

  #build(delivery: Delivery, { headers: own, signingKeys }: HttpCredentials): Outgoing {
    const { url, join, contentType, stamp } = this.#target;
    const records = delivery.records.map(asReceived);
    const first = records[0]!;
    const head = this.#headOf(first);
    const method = methodOf(head, this.#spool);
    const path = pathOf(url, head);
    const headers = headersOf(head);
    const body = bodyOf(records, join, head, headers);
    if (contentType !== null && !head.has('content-type')) headers['content-type'] = contentType;
    headers['content-type'] ??= 'application/octet-stream';
    headers['user-agent'] ??= `sidelog/${__SIDELOG_VERSION__}`;
    headers.host = url.host;
    Object.assign(headers, own);
    if (stamp !== undefined) addStamp(headers, stamp, first);
    headers['content-length'] = String(body.length);
    headers[SOURCE_HEADER] = delivery.logUid;
    identify(headers, keyOf(delivery, head), signingKeys, body);
    return { method, path, headers, body, readRejection: rejectionReaderFor(path) };
  }

  /** Performs all socket I/O. The simulator overrides this method. */
  protected async exchange(outgoing: Outgoing, delivery: Delivery): Promise<RawAnswer> {
    if (this.#isClosed) throw new Error('the node is shutting down');
    const { timeoutMs, deadStatuses = FORWARD_DEFAULTS.deadStatuses } = this.#target;
    const answerBodyMs = outgoing.readRejection === null ? Math.min(timeoutMs, ANSWER_BODY_MS) : timeoutMs;
    const pool = this.#connections.pool();
    const options = { ...requestOptions(this.#target, outgoing), agent: pool };
    const exchange = new HttpExchange(options, outgoing.body, { timeoutMs, answerBodyMs });
    this.#open.set(exchange, delivery);
    try {
      const answer = await exchange.answer;
      const { status } = answer;
      if (!isSuccess(status) && !deadStatuses.some((dead) => dead === status)) pool.retire();
      if (!exchange.isComplete && mayHideRejection(outgoing, answer)) {
        throw new Error(`the upstream responded with ${status}, but the response was cut off`);
      }
      return answer;
    } catch (error) {
      pool.retire();
      throw error instanceof UpstreamTimeout ? error : this.#explained(error as Error, exchange);
    } finally {
      this.#open.delete(exchange);
    }
  }

  #explained(error: Error, { isConnected }: HttpExchange): Error {
    const { connectNote = '' } = this.#target;
    const reason = printable(explain(error)).slice(0, REASON_SIZE_MAX);
    return new Error(isConnected || connectNote === '' ? reason : `${reason}; ${connectNote}`);
  }
}

function isSuccess(status: number): boolean {
  return status >= 200 && status < 300;
}

/** True if the missing part of an incomplete response may have reported rejected records. */
function mayHideRejection({ readRejection }: Outgoing, answer: RawAnswer): boolean {
  if (readRejection === null || !isSuccess(answer.status) || answer.body.length >= ANSWER_SIZE_MAX)
    return false;
  const body = plainBodyOf(answer);
  return readRejection(body) === null && !/"errors"\s*:\s*false/.test(body.toString());
}

function keyOf(delivery: Delivery, head: Head): string {
  return ownKeyOf(head) ?? delivery.key ?? idempotencyKey(delivery);
}

export function requestOptions(
  { url, proxy }: Route,
  { method, path, headers }: Pick<Outgoing, 'method' | 'path' | 'headers'>,
): RequestOptions {
  if (proxy === undefined || url.protocol === 'https:') return { method, path, headers };
  // Most proxies make tunnels only to port 443. Plain HTTP is handed to them with its whole URL.
  return { method, path: url.origin + path, headers: { ...headers, ...proxyHeadersOf(proxy) } };
}

/**
 * Formats a response body as one printable line. Secrets are redacted before the text is truncated, so that
 * no part of one remains. `showsRoute` keeps the path segments that are ordinary words.
 */
export function shownBody(
  body: Buffer,
  { url, proxy }: Route,
  credentials: HttpCredentials,
  showsRoute = false,
): string {
  const secrets = [...credentials.secrets, ...secretsOfUrl(url), ...(proxy ? secretsOfUrl(proxy) : [])];
  const start = body.toString('utf8', 0, 4 * TEXT_SIZE_MAX);
  const redacted = redact(start, secrets);
  const text = showsRoute ? redacted : redactRouteNames(redacted, url);
  const line = printable(text.replace(/[\s\p{Cc}\uFFFD]+/gu, ' ')).trim();
  const cut = Buffer.from(line).toString('utf8', 0, TEXT_SIZE_MAX);
  return cut.replace(/\uFFFD$/, '');
}
