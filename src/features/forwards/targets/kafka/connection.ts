// One connection to a broker. Requests may overlap, and their responses arrive in order.
//
// Invariant: any failure closes the connection, and rejects all of its requests.
import type { Socket } from 'node:net';
import { KafkaCode, MalformedError } from '../../../../kafka-wire/errors.ts';
import { API_VERSIONS_LAYOUT, METADATA_LAYOUT, type MessageLayout } from '../../../../kafka-wire/messages.ts';
import { explain } from '../../../../outbound/http-exchange.ts';
import { exactDuration } from '../../../../text/units.ts';
import { explainCode } from '../../kafka-target/responses.ts';
import { RETRY_AFTER_MS_MAX } from '../../retries.ts';
import { type Call, decodeResponse, encodeRequest, ResponseFrames } from './frames.ts';

/** Each piece that the system accepts counts as progress. */
const PIECE_SIZE = 128 * 1024;

/** A request, and the versions of it that this client can send. */
export interface Api<Request, Response> extends MessageLayout<Request, Response> {
  readonly versions: readonly [first: number, last: number];
}

interface PendingRequest {
  readonly call: Call<unknown, unknown>;
  resolve(response: unknown): void;
  reject(error: Error): void;
}

export class BrokerConnection {
  /** Why the connection has ended, or null while it is open. */
  failure: Error | null = null;
  /** How long the requests may make no progress. */
  readonly timeoutMs: number;
  /** What to check if the broker closes the connection without a response. */
  closeAdvice = '';
  readonly #socket: Socket;
  readonly #frames = new ResponseFrames();
  readonly #pending: PendingRequest[] = [];
  readonly #unwritten: Buffer[] = [];
  #versions = new Map<number, { readonly first: number; readonly last: number }>();
  #correlationId = 0;
  #timer: NodeJS.Timeout | undefined;
  /** A broker reads nothing from a throttled connection until this monotonic time. */
  #mutedUntilMs = 0;

  constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket;
    this.timeoutMs = timeoutMs;
    const closed = (): void => this.close(new Error(`the broker closed the connection${this.closeAdvice}`));
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNRESET' || error.code === 'EPIPE') closed();
      else this.close(new Error(explain(error)));
    });
    socket.on('close', closed);
  }

  get isIdle(): boolean {
    return this.#pending.length === 0;
  }

  /** Must be the first request. Every broker accepts its version 0. */
  async negotiate(): Promise<void> {
    const { error, apis } = await this.#send(API_VERSIONS_LAYOUT, 0, {});
    if (error !== KafkaCode.NONE) throw new Error(explainCode(error, API_VERSIONS_LAYOUT.name));
    this.#versions = new Map(apis.map((api) => [api.key, api]));
  }

  /** Returns the highest version that both sides support, or null if there is none. */
  versionOf({ key, versions }: Pick<Api<never, unknown>, 'key' | 'versions'>): number | null {
    const { first = 0, last = -1 } = this.#versions.get(key) ?? {};
    const version = Math.min(last, versions[1]);
    return version >= Math.max(first, versions[0]) ? version : null;
  }

  request<Request, Response>(api: Api<Request, Response>, request: NoInfer<Request>): Promise<Response> {
    const version = this.versionOf(api);
    if (version !== null) return this.#send(api, version, request);
    if (api.key === METADATA_LAYOUT.key && !this.#versions.has(api.key))
      return Promise.reject(new Error("this port probably belongs to a controller; use a broker's listener"));
    const versions = api.versions.join(' to ');
    return Promise.reject(
      new Error(
        `the broker must support ${api.name} in a version from ${versions}, as Kafka 1.0 and later do`,
      ),
    );
  }

  close(why: Error): void {
    if (this.failure !== null) return;
    this.failure = why;
    clearTimeout(this.#timer);
    this.#socket.destroy();
    this.#unwritten.length = 0;
    for (const { reject } of this.#pending.splice(0)) reject(why);
  }

  #send<Request, Response>(
    layout: MessageLayout<Request, Response>,
    version: number,
    request: Request,
  ): Promise<Response> {
    if (this.failure !== null) return Promise.reject(this.failure);
    const call = { layout, version, correlationId: this.#correlationId++ };
    const isWriting = this.#unwritten.length > 0;
    this.#unwritten.push(...encodeRequest(call, request));
    return new Promise((resolve, reject) => {
      this.#pending.push({ call, resolve, reject } as PendingRequest);
      if (this.#pending.length === 1) this.#restartTimer();
      if (!isWriting) this.#write();
    });
  }

  /** Writes the next piece. Its chunks stay in `#unwritten` until the system has accepted them. */
  #write(): void {
    const unwritten = this.#unwritten;
    const piece: Buffer[] = [];
    for (let size = 0; piece.length < unwritten.length && size < PIECE_SIZE; size += piece.at(-1)!.length) {
      const chunk = unwritten[piece.length]!;
      if (chunk.length > PIECE_SIZE)
        unwritten.splice(piece.length, 1, chunk.subarray(0, PIECE_SIZE), chunk.subarray(PIECE_SIZE));
      piece.push(unwritten[piece.length]!);
    }
    this.#socket.cork();
    for (const chunk of piece.slice(0, -1)) this.#socket.write(chunk);
    this.#socket.write(piece.at(-1)!, (error) => {
      if (error != null || this.failure !== null) return;
      unwritten.splice(0, piece.length);
      this.#restartTimer();
      if (unwritten.length > 0) this.#write();
    });
    this.#socket.uncork();
  }

  #receive(chunk: Buffer): void {
    try {
      for (const frame of this.#frames.push(chunk)) {
        const [request] = this.#pending;
        if (request === undefined) throw new MalformedError('no request is waiting for it');
        const response = decodeResponse(request.call, frame) as { throttleTime?: number };
        this.#mutedUntilMs = performance.now() + Math.min(response.throttleTime ?? 0, RETRY_AFTER_MS_MAX);
        this.#pending.shift();
        this.#restartTimer();
        request.resolve(response);
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.close(new Error(`the response is not valid in Kafka's protocol: ${error.message}`));
    }
  }

  #restartTimer(): void {
    clearTimeout(this.#timer);
    if (this.isIdle) return;
    const { timeoutMs } = this;
    const expire = (): void => this.close(new Error(`no response within ${exactDuration(timeoutMs)}`));
    this.#timer = setTimeout(expire, timeoutMs + Math.max(0, this.#mutedUntilMs - performance.now()));
  }
}
