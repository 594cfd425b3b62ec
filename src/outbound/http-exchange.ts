// One HTTP request and its response, bounded in time and size regardless of what the server does. Redirects
// are returned like any other response.
//
// The timeout measures time without progress. Establishing a connection counts as progress, and so does each
// piece of the request body that the operating system accepts. Anything that the server sends before its
// status does not count, so it cannot keep a request open.
import {
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestOptions,
  request,
} from 'node:http';
import type { Socket } from 'node:net';
import { UpstreamTimeout } from './timeout.ts';
import { exactDuration } from '../text/units.ts';
import type { Dialer } from './http-connections.ts';

/** The maximum number of bytes read from a response body. A longer body closes the connection. */
export const ANSWER_SIZE_MAX = 64 * 1024;
/** How long to wait for the response body when the status alone determines the outcome. */
export const ANSWER_BODY_MS = 1000;
/**
 * The request body is written in pieces of this size. One piece can be sent within the default timeout at 9
 * kbit/s.
 */
const PIECE_SIZE = 32 * 1024;

export interface RawAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** The part of the body that arrived in time. */
  readonly body: Buffer;
}

export interface Waits {
  readonly timeoutMs: number;
  /** The timeout for the entire response body. */
  readonly answerBodyMs: number;
  /** The maximum number of bytes read from the response body. The default is ANSWER_SIZE_MAX. */
  readonly answerSizeMax?: number;
  /** If true, the part of a 2xx response beyond `answerSizeMax` is read and discarded. */
  readonly drainsSuccess?: boolean;
  /**
   * The size limit of the response body, for downloads. If it is set, `answerBodyMs` measures time without
   * progress.
   */
  readonly downloadSizeMax?: number;
}

export class HttpExchange implements Dialer {
  /** Rejects only if no status was received. */
  readonly answer: Promise<RawAnswer>;
  /** True if a timeout has ended the exchange, before or after the status. */
  isTimedOut = false;
  readonly #request: ClientRequest;
  readonly #waits: Waits;
  readonly #chunks: Buffer[] = [];
  #resolve!: (answer: RawAnswer) => void;
  #reject!: (error: Error) => void;
  #timer: NodeJS.Timeout;
  #dialing: AbortController | null = null;
  #response: IncomingMessage | null = null;
  #isOver = false;

  /** `options.agent` is a Pool. */
  constructor(options: RequestOptions, body: Buffer, waits: Waits) {
    this.#waits = waits;
    this.#request = request({ ...options, dialer: this } as RequestOptions);
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#timer = setTimeout(() => this.#expire(), waits.timeoutMs);
    this.#request.on('response', (response) => this.#receive(response));
    this.#request.on('error', (error) => this.end(error));
    this.#request.on('close', () => {
      if (this.#response === null) this.end(null);
    });
    this.#send(body);
  }

  /** False while connecting, and after connecting has failed. */
  get isConnected(): boolean {
    return this.#dialing === null;
  }

  /** True once the status line and the headers have arrived. */
  get hasResponse(): boolean {
    return this.#response !== null;
  }

  /** True if the entire response body was received. */
  get isComplete(): boolean {
    return this.#response?.complete === true;
  }

  async dial(open: (signal: AbortSignal) => Promise<Socket>): Promise<Socket> {
    this.#dialing = new AbortController();
    const socket = await open(this.#dialing.signal);
    this.#dialing = null;
    this.#progress();
    return socket;
  }

  /** Ends the exchange now. If a status was already received, `answer` still resolves. */
  end(error: Error | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearTimeout(this.#timer);
    this.#dialing?.abort();
    const response = this.#response;
    // Only a connection on which both sides have finished can be used again.
    if (response?.complete !== true || !this.#request.writableFinished) this.#request.destroy();
    if (response === null) this.#reject(error ?? new Error('the connection was closed without an answer'));
    else this.#resolve({ status: response.statusCode!, headers: response.headers, body: this.#body() });
  }

  #body(): Buffer {
    const body = Buffer.concat(this.#chunks.splice(0));
    const { downloadSizeMax, answerSizeMax = ANSWER_SIZE_MAX } = this.#waits;
    return downloadSizeMax === undefined ? body.subarray(0, answerSizeMax) : body;
  }

  #expire(): void {
    this.isTimedOut = true;
    this.end(this.#timeout());
  }

  #timeout(): Error {
    const within = `within ${exactDuration(this.#waits.timeoutMs)}`;
    return this.isConnected
      ? new UpstreamTimeout(`no answer ${within}`)
      : new Error(`no connection ${within}`);
  }

  #progress(): void {
    if (!this.#isOver && this.#response === null) this.#timer.refresh();
  }

  #send(rest: Buffer): void {
    if (rest.length <= PIECE_SIZE) {
      this.#request.end(rest, () => this.#progress());
      return;
    }
    this.#request.write(rest.subarray(0, PIECE_SIZE), (error) => {
      if (error != null || this.#isOver) return;
      this.#progress();
      this.#send(rest.subarray(PIECE_SIZE));
    });
  }

  #receive(response: IncomingMessage): void {
    if (this.#isOver) return;
    this.#response = response;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#expire(), this.#waits.answerBodyMs);
    const { downloadSizeMax, answerSizeMax = ANSWER_SIZE_MAX } = this.#waits;
    const sizeMax = downloadSizeMax ?? answerSizeMax;
    const drains = this.#waits.drainsSuccess === true && response.statusCode! < 300;
    let size = 0;
    response.on('data', (chunk: Buffer) => {
      if (size <= sizeMax) this.#chunks.push(chunk);
      size += chunk.length;
      if (size > sizeMax && !drains) this.end(null);
      else if (downloadSizeMax !== undefined && !this.#isOver) this.#timer.refresh();
    });
    response.on('error', (error) => this.end(error));
    response.on('end', () => this.end(null));
  }
}

/** `Retry-After` is seconds or a date. 0 = none. */
export function retryAfterMs({ 'retry-after': text = '', date = '' }: IncomingHttpHeaders): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(Number(text) * 1000));
  // Use the server's Date header if possible, because an edge device's clock may be wrong.
  const ms = parseHttpDate(text) - (parseHttpDate(date) || Date.now());
  return Number.isNaN(ms) ? 0 : Math.max(0, ms);
}

/**
 * Returns NaN if `text` is not a date. One of the three HTTP date formats has no time zone, but is in UTC
 * like the others (RFC 9110 §5.6.7).
 */
function parseHttpDate(text: string): number {
  const [, zone] = /\d:\d\d(?::\d\d)?(.*)$/.exec(text) ?? [];
  if (zone === undefined) return Number.NaN;
  return Date.parse(/[a-z+-]/i.test(zone) ? text : `${text}Z`);
}

/** Pairs of an error code pattern and the remedy to suggest. */
export type Advice = readonly (readonly [RegExp, string])[];

const ADVICE: Advice = [
  [/^(SELF_SIGNED|DEPTH_ZERO|UNABLE_TO_)/, "if it has its own authority, set the forward's tlsCa or tlsDir"],
  [/^ERR_TLS_CERT_ALTNAME/, "use a name that the certificate covers, or set the forward's tlsServername"],
  [/CERTIFICATE_REQUIRED/, "set the forward's tlsCert and tlsKey"],
];

/** Returns a short explanation of why a request got no response. */
export function explain(error: NodeJS.ErrnoException, remedies = ADVICE): string {
  // Each address of a name has its own error.
  if (error instanceof AggregateError) return error.errors.map((each) => explain(each, remedies)).join(', ');
  const { code = '', message } = error;
  if (code.startsWith('HPE_')) return `the answer is not HTTP (${message})`;
  if (/wrong version number|packet length too long/.test(message)) return 'the target does not speak TLS';
  if (code === 'ECONNRESET' || code === 'EPIPE')
    return `the connection was closed without an answer (${code})`;
  const advice = remedies.find(([pattern]) => pattern.test(code))?.[1];
  const said = code.startsWith('ERR_SSL_') ? `TLS failed (${code})` : message;
  return advice === undefined ? said : `${said}; ${advice}`;
}
