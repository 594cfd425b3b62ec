// A small S3 store on loopback, for tests with real processes. It has one bucket, checks signatures and
// digests, pages its listings, and can be slow, away or faulty.
import { createHash, createHmac } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

export interface MockRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'LIST';
  /** Within the bucket; of a LIST, its prefix. */
  readonly key: string;
  readonly size: number;
  readonly headers: IncomingMessage['headers'];
}

export interface MockAnswer {
  readonly status: number;
  /** Makes S3's error document the body. */
  readonly code?: string;
  readonly body?: string | Buffer;
  readonly headers?: Record<string, string>;
}

/**
 * In place of the usual answer. `reset` and `hang` carry nothing out; `lose-answer` does, and then resets;
 * `cut` breaks off in the middle of the answer's body.
 */
export type Fault = MockAnswer | 'reset' | 'hang' | 'lose-answer' | 'cut';

export interface MockKey {
  readonly secret: string;
  readonly token?: string;
  isExpired?: boolean;
}

const SKEW_MS_MAX = 15 * 60_000;
const ACCESS_KEY = 'MOCKACCESSKEY0001';
const SECRET_KEY = 'mock/Secret+Key0123456789qzx';

/** Variables under which neither the files nor the roles of whoever runs the tests are used. */
export function storeEnvironment(
  endpoint: string,
  accessKey: string,
  secret: string,
): Record<string, string> {
  const inherited = Object.keys(process.env).filter((name) => name.startsWith('AWS_'));
  return {
    ...Object.fromEntries(inherited.map((name) => [name, ''])),
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: accessKey,
    AWS_SECRET_ACCESS_KEY: secret,
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_EC2_METADATA_DISABLED: 'true',
  };
}

export class S3Mock {
  readonly bucket = 'acme';
  readonly objects = new Map<string, { bytes: Buffer; modifiedMs: number }>();
  /** All that came with a good signature. */
  readonly requests: MockRequest[] = [];
  readonly keys = new Map<string, MockKey>([[ACCESS_KEY, { secret: SECRET_KEY }]]);
  /** Before each PUT is carried out. */
  writeLatencyMs = 0;
  pageSize = 1000;
  /** Of the store's clock against this host's. */
  clockAheadMs = 0;
  /** As rclone does: a create overwrites. */
  ignoresConditions = false;
  /** The bucket's configuration by the parameter that requests it, such as `lifecycle`. Another part is denied. */
  readonly configuration = new Map<string, string>();
  /** Returns further headers for a successful response about this key. */
  headersFor: (key: string) => Record<string, string> = () => ({});
  /** Asked for each request with a good signature. It may wait, and so hold the request back. */
  fault: (request: MockRequest) => Fault | undefined | Promise<Fault | undefined> = () => undefined;
  readonly #events = new EventEmitter().setMaxListeners(0);
  readonly #server: Server;
  readonly #scheme: string;

  private constructor(tls?: { cert: string; key: string }) {
    const serve = (request: IncomingMessage, response: ServerResponse): void => {
      buffer(request).then(
        (body) => this.#serve(request, body, response),
        () => response.destroy(),
      );
    };
    this.#server = tls === undefined ? createServer(serve) : createTlsServer(tls, serve);
    this.#scheme = tls === undefined ? 'http' : 'https';
  }

  static async start(tls?: { cert: string; key: string }): Promise<S3Mock> {
    const mock = new S3Mock(tls);
    await once(mock.#server.listen(0, '127.0.0.1').unref(), 'listening');
    return mock;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** For a process, or for `openStore`. */
  get env(): Record<string, string> {
    return storeEnvironment(`${this.#scheme}://127.0.0.1:${this.port}`, ACCESS_KEY, SECRET_KEY);
  }

  get nowMs(): number {
    return Date.now() + this.clockAheadMs;
  }

  url(prefix: string): string {
    return `s3://${this.bucket}/${prefix}`;
  }

  keysUnder(prefix: string): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  /** Resolves once `condition` holds. It is asked now, and whenever a request comes or ends. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await once(this.#events, 'change');
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #serve(incoming: IncomingMessage, body: Buffer, response: ServerResponse): Promise<void> {
    const { headers } = incoming;
    const [path = '', search] = incoming.url!.split('?');
    const query = new URLSearchParams(search);
    const refusal = this.#authenticate(incoming, path, query, body);
    if (refusal !== null) return this.#send(response, refusal);
    const inHost = headers.host!.startsWith(`${this.bucket}.`) ? `/${this.bucket}` : '';
    const [, bucket, ...parts] = decodeURIComponent(inHost + path).split('/');
    if (bucket !== this.bucket) return this.#send(response, { status: 404, code: 'NoSuchBucket' });
    const method = query.get('list-type') === '2' ? 'LIST' : (incoming.method as MockRequest['method']);
    const key = method === 'LIST' ? (query.get('prefix') ?? '') : parts.join('/');
    const request = { method, key, size: body.length, headers };
    this.requests.push(request);
    this.#events.emit('change');
    const fault = await this.fault(request);
    if (fault === 'hang') return;
    if (fault === 'reset') return void response.destroy();
    if (typeof fault === 'object') return this.#send(response, fault);
    if (method === 'PUT' && this.writeLatencyMs > 0) await sleep(this.writeLatencyMs);
    const answer = this.#carryOut(request, query, body);
    if (fault === 'lose-answer') response.destroy();
    else {
      const more = answer.status === 200 ? this.headersFor(key) : {};
      this.#send(response, { ...answer, headers: { ...answer.headers, ...more } }, fault === 'cut');
    }
    this.#events.emit('change');
  }

  #carryOut({ method, key, headers }: MockRequest, query: URLSearchParams, body: Buffer): MockAnswer {
    const stored = this.objects.get(key);
    if (method === 'LIST') return { status: 200, body: this.#page(key, query) };
    if (method === 'GET' && key === '') {
      const part = [...this.configuration].find(([name]) => query.has(name));
      return part === undefined ? { status: 403, code: 'AccessDenied' } : { status: 200, body: part[1] };
    }
    if (method === 'GET') {
      if (stored === undefined) return { status: 404, code: 'NoSuchKey' };
      return { status: 200, body: stored.bytes, headers: etagOf(stored.bytes) };
    }
    if (method === 'DELETE') {
      this.objects.delete(key);
      return { status: 204 };
    }
    if (headers['content-md5'] !== createHash('md5').update(body).digest('base64')) {
      return { status: 400, code: 'BadDigest' };
    }
    if (stored !== undefined && headers['if-none-match'] === '*' && !this.ignoresConditions) {
      return { status: 412, code: 'PreconditionFailed' };
    }
    this.objects.set(key, { bytes: body, modifiedMs: this.nowMs });
    return { status: 200, headers: etagOf(body) };
  }

  #page(prefix: string, query: URLSearchParams): string {
    const token = query.get('continuation-token');
    const after = token === null ? (query.get('start-after') ?? '') : Buffer.from(token, 'base64').toString();
    const rest = this.keysUnder(prefix).filter((key) => key > after);
    const keys = rest.slice(0, this.pageSize);
    const contents = keys.map((key) => {
      const { bytes, modifiedMs } = this.objects.get(key)!;
      const modified = `<LastModified>${new Date(modifiedMs).toISOString()}</LastModified>`;
      return `<Contents><Key>${escaped(key)}</Key>${modified}<Size>${bytes.length}</Size></Contents>`;
    });
    const isTruncated = rest.length > keys.length;
    const next = Buffer.from(keys.at(-1) ?? '').toString('base64');
    return [
      '<?xml version="1.0" encoding="UTF-8"?>',
      '<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">',
      `<KeyCount>${keys.length}</KeyCount><IsTruncated>${isTruncated}</IsTruncated>`,
      isTruncated ? `<NextContinuationToken>${next}</NextContinuationToken>` : '',
      ...contents,
      '</ListBucketResult>',
    ].join('');
  }

  /** From the request as it has arrived, and without the client's code. */
  #authenticate(
    request: IncomingMessage,
    path: string,
    query: URLSearchParams,
    body: Buffer,
  ): MockAnswer | null {
    const { method, headers } = request;
    const form = /^AWS4-HMAC-SHA256 Credential=([^/]+)\/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)$/;
    const [, accessKey = '', scope = '', names = '', signature] =
      form.exec(headers.authorization ?? '') ?? [];
    const key = this.keys.get(accessKey);
    if (key === undefined) return { status: 403, code: 'InvalidAccessKeyId' };
    if (key.token !== headers['x-amz-security-token']) return { status: 400, code: 'InvalidToken' };
    if (key.isExpired) return { status: 400, code: 'ExpiredToken' };
    const time = String(headers['x-amz-date']);
    const signedMs = Date.parse(time.replace(/(....)(..)(..)T(..)(..)/, '$1-$2-$3T$4:$5:'));
    if (!(Math.abs(signedMs - this.nowMs) < SKEW_MS_MAX))
      return { status: 403, code: 'RequestTimeTooSkewed' };
    const pairs = [...query].map((pair) => pair.map(uriEncoded).join('=')).sort();
    const signed = names.split(';').map((name) => `${name}:${headers[name]}\n`);
    const ownPath = decodeURIComponent(path).split('/').map(uriEncoded).join('/');
    const canonical = [method, ownPath, pairs.join('&'), signed.join(''), names, sha256(body)].join('\n');
    let digest = Buffer.from(`AWS4${key.secret}`);
    for (const part of [...scope.split('/'), `AWS4-HMAC-SHA256\n${time}\n${scope}\n${sha256(canonical)}`]) {
      digest = createHmac('sha256', digest).update(part).digest();
    }
    return digest.toString('hex') === signature ? null : { status: 403, code: 'SignatureDoesNotMatch' };
  }

  #send(response: ServerResponse, { status, code, body, headers }: MockAnswer, isCut = false): void {
    const error = code && `<Error><Code>${code}</Code><Message>The mock says no.</Message></Error>`;
    const bytes = Buffer.from(body ?? error ?? '');
    const date = new Date(this.nowMs).toUTCString();
    response.writeHead(status, { date, 'content-length': bytes.length, ...headers });
    if (isCut) response.write(bytes.subarray(0, bytes.length >> 1), () => response.destroy());
    else response.end(bytes);
  }
}

function etagOf(bytes: Buffer): Record<string, string> {
  return { etag: `"${createHash('md5').update(bytes).digest('hex')}"` };
}

function sha256(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex');
}

function uriEncoded(text: string): string {
  const hex = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  return Buffer.from(text)
    .toString('latin1')
    .replace(/[^\w.~-]/g, hex);
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll("'", '&#39;');
}
