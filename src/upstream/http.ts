// A forward's HTTP target: builds, signs and sends requests over connections that stay open.
//
// Invariant: nothing that leaves this class, as an answer or as an error, holds a secret.
import { Agent, request } from 'node:http';
import type { ClientRequest, RequestOptions } from 'node:http';
import { Agent as SecureAgent } from 'node:https';
import { isIP } from 'node:net';
import { createSecureContext } from 'node:tls';
import type { TlsOptions } from '../client/types.ts';
import { UNSENDABLE } from '../forward/upstream.ts';
import type { Delivery, HttpAnswer, HttpUpstream, SourceRecord } from '../forward/upstream.ts';
import { printable } from '../text/printable.ts';
import { SOURCE_HEADER } from '../wire/spooled.ts';
import { bodyOf, canJoin } from './http-body.ts';
import type { JoinFormat } from './http-body.ts';
import { exchange, explain, lookupOffThePool, retryAfterMs } from './http-exchange.ts';
import type { RawAnswer } from './http-exchange.ts';
import { headersOf, headOf, idempotencyKey, pathOf, signatureOf, Unsendable } from './http-request.ts';
import { redact, secretsOfUrl } from './redact.ts';

declare const __SIDELOG_VERSION__: string;

/** Bytes of an answer that status and dead letters show. */
const TEXT_SIZE_MAX = 1024;
/** Below the 60 s after which common load balancers drop a silent connection. */
const IDLE_MS = 30_000;

export interface HttpCredentials {
  /** By their names in lower case. They replace those of a record. */
  readonly headers: Readonly<Record<string, string>>;
  readonly signingKeys: readonly Buffer[];
  /** Texts that must never be shown. */
  readonly secrets: readonly string[];
}

export interface HttpTarget {
  readonly url: URL;
  readonly timeoutMs: number;
  readonly join: JoinFormat | null;
  /** For records that name none. */
  readonly contentType: string | null;
  /** Asked before each request, like `tls`. Both may throw an error that holds no secret. */
  credentials(): HttpCredentials;
  /** The same object while the files are unchanged. */
  tls(): TlsOptions;
}

export interface Outgoing {
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: Buffer;
}

export class NodeHttpUpstream implements HttpUpstream {
  readonly kind = 'http';
  readonly #target: HttpTarget;
  readonly #host: string;
  readonly #open = new Map<ClientRequest, Delivery>();
  #agent: Agent | null = null;
  #agentTls: TlsOptions | null = null;
  #isClosed = false;

  constructor(target: HttpTarget) {
    this.#target = target;
    this.#host = target.url.hostname.replace(/^\[|\]$/g, '');
  }

  canJoin(first: SourceRecord, next: SourceRecord): boolean {
    return this.#target.join !== null && canJoin(first, next);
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
    const { status, headers, body } = await this.exchange(outgoing, delivery);
    if (status >= 200 && status < 300) return { status, retryAfterMs: 0, text: '' };
    // A status line may say 000, which must not be taken for UNSENDABLE.
    if (status < 100) throw new Error(`the answer is not HTTP (status ${status})`);
    const secrets = [...credentials.secrets, ...secretsOfUrl(this.#target.url)];
    // The body of a redirect repeats its Location, which may be signed.
    const text = status >= 300 && status < 400 ? '' : shownText(body, secrets);
    return { status, retryAfterMs: retryAfterMs(headers), text };
  }

  abort(delivery: Delivery): void {
    for (const [open, carried] of this.#open) {
      if (carried === delivery) open.destroy(new Error('the request was given up'));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const open of this.#open.keys()) open.destroy(new Error('the node is shutting down'));
    this.#agent?.destroy();
  }

  #build(delivery: Delivery, { headers: own, signingKeys }: HttpCredentials): Outgoing {
    const { url, join, contentType } = this.#target;
    const head = headOf(delivery.records[0]!);
    const path = pathOf(url, head);
    const headers = headersOf(head);
    const body = bodyOf(delivery.records, join, headers);
    if (contentType !== null && !head.has('content-type')) headers['content-type'] = contentType;
    headers['content-type'] ??= 'application/octet-stream';
    headers['user-agent'] = `sidelog/${__SIDELOG_VERSION__}`;
    Object.assign(headers, own);
    const id = idempotencyKey(delivery);
    const seconds = Math.floor(Date.now() / 1000);
    headers['content-length'] = String(body.length);
    headers[SOURCE_HEADER] = delivery.logUid;
    headers['idempotency-key'] = id;
    headers['webhook-id'] = id;
    headers['webhook-timestamp'] = String(seconds);
    if (signingKeys.length > 0) headers['webhook-signature'] = signatureOf(signingKeys, id, seconds, body);
    return { path, headers, body };
  }

  /** All that touches a socket. The simulator overrides it. */
  protected async exchange({ path, headers, body }: Outgoing, delivery: Delivery): Promise<RawAnswer> {
    if (this.#isClosed) throw new Error('the node is shutting down');
    const { url, timeoutMs } = this.#target;
    const where: RequestOptions = { protocol: url.protocol, host: this.#host, port: url.port || undefined };
    const sent = request({ ...where, agent: this.#currentAgent(), method: 'POST', path, headers });
    this.#open.set(sent, delivery);
    try {
      return await exchange(sent, body, timeoutMs);
    } catch (error) {
      throw new Error(printable(explain(error as Error)).slice(0, TEXT_SIZE_MAX));
    } finally {
      this.#open.delete(sent);
    }
  }

  /** New certificates get new connections. Those of the former ones end when they are idle. */
  #currentAgent(): Agent {
    const tls = this.#target.tls();
    if (this.#agent !== null && tls === this.#agentTls) return this.#agent;
    const shared = { keepAlive: true, timeout: IDLE_MS, noDelay: true, lookup: lookupOffThePool };
    const isSecure = this.#target.url.protocol === 'https:';
    this.#agent = isSecure ? new SecureAgent({ ...shared, ...this.#trust(tls) }) : new Agent(shared);
    this.#agentTls = tls;
    return this.#agent;
  }

  #trust({ ca, cert, key, servername }: TlsOptions): object {
    // As in the client library, an intermediate is trusted without its root.
    const allowPartialTrustChain = ca !== undefined;
    return {
      secureContext: createSecureContext({ ca, cert, key, allowPartialTrustChain, minVersion: 'TLSv1.2' }),
      // An IP address is verified too, but must not be sent as a server name.
      servername: servername ?? (isIP(this.#host) === 0 ? this.#host : ''),
      rejectUnauthorized: true,
    };
  }
}

/** One printable line. Secrets go first, so that the cut cannot leave a piece of one. */
function shownText(body: Buffer, secrets: readonly string[]): string {
  const start = body.toString('utf8', 0, 4 * TEXT_SIZE_MAX);
  const line = printable(redact(start, secrets).replace(/[\s\p{Cc}\uFFFD]+/gu, ' ')).trim();
  const cut = Buffer.from(line).toString('utf8', 0, TEXT_SIZE_MAX);
  return cut.replace(/\uFFFD$/, '');
}
