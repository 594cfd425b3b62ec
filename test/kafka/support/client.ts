// A minimal Kafka client. It sends exactly the requests that a test gives it, and never retries.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { int32, MessageReader, MessageWriter } from '../../../src/kafka-wire/schema.ts';
import { isFlexible, type KafkaApi } from '../../../src/kafka/requests/api.ts';
import { API_VERSIONS } from '../../../src/kafka/requests/api-versions.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/kafka/requests/sasl.ts';
import { requestHeader } from '../../../src/kafka/requests/serve.ts';
import { type DecodedRecord, decodeBatches, encodeBatch, type RecordInput } from './batches.ts';

export type RequestOf<Api> = Api extends KafkaApi<infer Request, infer _> ? Request : never;
export type ResponseOf<Api> = Api extends KafkaApi<infer _, infer Response> ? Response : never;
export type Produced = ResponseOf<typeof PRODUCE>['topics'][number]['partitions'][number];
export type Fetched = Omit<ResponseOf<typeof FETCH>['topics'][number]['partitions'][number], 'records'> & {
  readonly records: DecodedRecord[];
  readonly values: string[];
};

/** A complete batch, or the records for one. */
export type Batch = Buffer | readonly (RecordInput | string)[];

export interface FetchOptions {
  readonly maxWaitMs?: number;
  readonly minBytes?: number;
  readonly maxBytes?: number;
  readonly partitionMaxBytes?: number;
}

export interface HeaderOptions {
  /** The default is the newest version that names one group, member or topic as the older ones do. */
  readonly version?: number | undefined;
  readonly correlationId?: number;
  readonly clientId?: string;
  /** Returns the tagged fields, with their count, that end each struct of a flexible request. */
  readonly taggedFields?: (() => Buffer) | undefined;
}

const MIB = 1024 * 1024;
const USUAL_VERSIONS: Readonly<Record<string, number>> = {
  Fetch: 12,
  OffsetFetch: 7,
  FindCoordinator: 3,
  LeaveGroup: 2,
};

const usualVersion = ({ name, versions }: KafkaApi<unknown, unknown>): number =>
  USUAL_VERSIONS[name] ?? versions[1];

export function withSize(bytes: Buffer): Buffer {
  const size = Buffer.alloc(4);
  size.writeUInt32BE(bytes.length);
  return Buffer.concat([size, bytes]);
}

/** Returns a request as it is sent, beginning with its size. */
export function encodeRequest<Request>(
  api: KafkaApi<Request, unknown>,
  request: NoInfer<Request>,
  { version = usualVersion(api), correlationId = 0, clientId = 'test', taggedFields }: HeaderOptions = {},
): Buffer {
  const w = new MessageWriter(version);
  requestHeader.write(w, { apiKey: api.key, version, correlationId, clientId });
  w.isFlexible = isFlexible(api, version);
  if (w.isFlexible && taggedFields !== undefined) w.endTaggedFields = () => w.raw(taggedFields());
  w.endTaggedFields();
  api.request.write(w, request);
  return withSize(Buffer.concat(w.chunks()));
}

/** Replaces each byte that `pattern` matches with 0xff, which UTF-8 never uses. */
export function withInvalidUtf8(request: Buffer, pattern: RegExp): Buffer {
  const text = request.toString('latin1').replace(pattern, (match) => '\xff'.repeat(match.length));
  return Buffer.from(text, 'latin1');
}

/** `frame` is a response without its size. Throws unless it has the correlation id and no extra bytes. */
export function decodeResponse<Response>(
  api: KafkaApi<unknown, Response>,
  frame: Buffer,
  { version = usualVersion(api), correlationId = 0 }: HeaderOptions = {},
): Response {
  const r = new MessageReader(frame);
  r.version = version;
  r.elementsLeft = Infinity;
  const id = int32.read(r);
  if (id !== correlationId) throw new Error(`expected the response ${correlationId}, but got ${id}`);
  r.isFlexible = isFlexible(api, version);
  if (api.key !== API_VERSIONS.key) r.skipTaggedFields();
  const response = api.response.read(r);
  if (r.remaining > 0) throw new Error(`the ${api.name} response has ${r.remaining} extra bytes`);
  return response;
}

export function produceRequest(topic: string, batch: Batch, acks = -1): RequestOf<typeof PRODUCE> {
  const records = Buffer.isBuffer(batch) ? batch : encodeBatch(batch);
  const topics = [{ name: topic, partitions: [{ index: 0, records }] }];
  return { transactionalId: '', acks, timeoutMs: 30_000, topics };
}

/** `offsets` has the offset to read for each topic. */
export function fetchRequest(
  offsets: Readonly<Record<string, number>>,
  { maxWaitMs = 0, minBytes = 1, maxBytes = 50 * MIB, partitionMaxBytes = MIB }: FetchOptions = {},
): RequestOf<typeof FETCH> {
  const topics = Object.entries(offsets).map(([name, offset]) => {
    return { name, partitions: [{ index: 0, offset, maxBytes: partitionMaxBytes }] };
  });
  return { maxWaitMs, minBytes, maxBytes, topics };
}

export const plainCredentials = (token: string): Buffer => Buffer.from(`\0user\0${token}`);

export class ConnectionClosedError extends Error {}

export class KafkaClient {
  readonly socket: Socket;
  /** Resolves when the connection is closed, whether by FIN or by a reset. */
  readonly closed: Promise<void>;
  clientId = 'test';
  #correlationId = 0;
  #chunks: Buffer[] = [];
  #size = 0;
  readonly #frames: Buffer[] = [];
  readonly #readers: { resolve(frame: Buffer): void; reject(error: Error): void }[] = [];

  /** `address` is HOST:PORT. */
  static async connect(address: string, tls?: ConnectionOptions): Promise<KafkaClient> {
    const at = address.lastIndexOf(':');
    const target = { host: address.slice(0, at), port: Number(address.slice(at + 1)) };
    const socket = tls === undefined ? connect(target) : connectTls({ ...target, ...tls });
    await once(socket, tls === undefined ? 'connect' : 'secureConnect');
    return new KafkaClient(socket.setNoDelay());
  }

  constructor(socket: Socket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()));
    socket.on('error', () => {});
    socket.on('close', () => this.#deliver());
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
  }

  close(): void {
    this.socket.destroy();
  }

  /** Sends a request without expecting a response, and returns its correlation id. */
  send<Request>(api: KafkaApi<Request, unknown>, request: NoInfer<Request>, version?: number): number {
    const correlationId = ++this.#correlationId;
    this.socket.write(encodeRequest(api, request, { version, correlationId, clientId: this.clientId }));
    return correlationId;
  }

  /** Resolves with the next response, without its size. Rejects with ConnectionClosedError. */
  nextFrame(): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      this.#readers.push({ resolve, reject });
      this.#deliver();
    });
  }

  /** Sends the request before it returns, so several calls can be in flight. */
  async call<Request, Response>(
    api: KafkaApi<Request, Response>,
    request: NoInfer<Request>,
    version?: number,
  ): Promise<Response> {
    const correlationId = this.send(api, request, version);
    return decodeResponse(api, await this.nextFrame(), { version, correlationId });
  }

  async produce(topic: string, batch: Batch): Promise<Produced> {
    return (await this.call(PRODUCE, produceRequest(topic, batch))).topics[0]!.partitions[0]!;
  }

  async fetch(topic: string, offset: number, options: FetchOptions = {}): Promise<Fetched> {
    return (await this.fetchMany({ [topic]: offset }, options))[0]!;
  }

  async fetchMany(offsets: Readonly<Record<string, number>>, options: FetchOptions = {}): Promise<Fetched[]> {
    const { topics } = await this.call(FETCH, fetchRequest(offsets, options));
    return topics.map(({ partitions }) => {
      const records = decodeBatches(partitions[0]!.records);
      return { ...partitions[0]!, records, values: records.map(({ value }) => String(value)) };
    });
  }

  /** Null asks for all topics. */
  metadata(topics: readonly string[] | null, allowsCreation = false): Promise<ResponseOf<typeof METADATA>> {
    return this.call(METADATA, { topics, allowsCreation });
  }

  /** Creates the topics that do not exist. */
  async createTopics(...names: string[]): Promise<void> {
    const failed = (await this.metadata(names, true)).topics.find(({ error }) => error !== 0);
    if (failed !== undefined) throw new Error(`creating ${failed.name} failed with error ${failed.error}`);
  }

  /** Sends a token with SASL/PLAIN, and returns Kafka's error code. */
  async authenticate(token: string): Promise<number> {
    await this.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' });
    return (await this.call(SASL_AUTHENTICATE, { credentials: plainCredentials(token) })).error;
  }

  #receive(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    while (this.#size >= 4) {
      const end = 4 + Buffer.concat(this.#chunks, 4).readUInt32BE(0);
      if (this.#size < end) break;
      const all = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
      this.#frames.push(all.subarray(4, end));
      this.#chunks = end === all.length ? [] : [all.subarray(end)];
      this.#size -= end;
    }
    this.#deliver();
  }

  #deliver(): void {
    while (this.#readers.length > 0 && this.#frames.length > 0)
      this.#readers.shift()!.resolve(this.#frames.shift()!);
    if (!this.socket.destroyed) return;
    for (const { reject } of this.#readers.splice(0))
      reject(new ConnectionClosedError('the connection was closed before the response'));
  }
}
