// Reads the requests and responses that pass the proxies, to tell a client's own repetitions from a fault of the server.
import type { Socket } from 'node:net';
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import { MessageReader } from '../../../../src/kafka-wire/schema.ts';
import { sequenceOf } from '../../../../src/kafka/records/decode.ts';
import { decompress } from '../../../../src/kafka/records/decompress.ts';
import { AT_ATTRIBUTES, Attribute, HEADER_SIZE } from '../../../../src/kafka-wire/format.ts';
import { isFlexible, type KafkaApi } from '../../../../src/kafka/requests/api.ts';
import { OFFSET_COMMIT } from '../../../../src/kafka/requests/offset-commit.ts';
import { PRODUCE } from '../../../../src/kafka/requests/produce.ts';
import { requestHeader } from '../../../../src/kafka/requests/serve.ts';
import { decodeResponse } from '../../../kafka/support/client.ts';
import type { TcpProxy } from '../../../support/proxy.ts';
import { TOPIC } from './nodes.ts';

const GAP_CODES: readonly unknown[] = [KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER, KafkaCode.UNKNOWN_PRODUCER_ID];
/** The results after which a batch may be stored. A proxy may discard the response to a successful request. */
const UNCERTAIN_CODES: readonly unknown[] = [null, KafkaCode.NONE, KafkaCode.REQUEST_TIMED_OUT];
const RECORDS_SIZE_MAX = 8 * 1024 * 1024;

/** Returns a consumer of a socket's chunks, which calls `onFrame` with each frame without its size. */
function readFrames(onFrame: (frame: Buffer) => void): (chunk: Buffer) => void {
  let input: Buffer = Buffer.alloc(0);
  return (chunk) => {
    input = Buffer.concat([input, chunk]);
    while (input.length >= 4 && input.length >= 4 + input.readUInt32BE(0)) {
      const end = 4 + input.readUInt32BE(0);
      onFrame(input.subarray(4, end));
      input = input.subarray(end);
    }
  };
}

/** `onRequest` may return a function, which gets the server's response even if the proxy then discards it. */
function observe<Request, Response>(
  proxies: readonly TcpProxy[],
  api: KafkaApi<Request, Response>,
  onRequest: (request: Request, upstream: Socket) => ((response: Response) => void) | undefined,
): void {
  const readers = new WeakMap<Socket, (chunk: Buffer) => void>();
  const startReading = (upstream: Socket): ((chunk: Buffer) => void) => {
    const waiting = new Map<number, (frame: Buffer) => void>();
    upstream.on(
      'data',
      readFrames((frame) => waiting.get(frame.readInt32BE(0))?.(frame)),
    );
    return readFrames((frame) => {
      const r = new MessageReader(frame);
      const { apiKey, version, correlationId } = requestHeader.read(r);
      if (apiKey !== api.key) return;
      Object.assign(r, { version, isFlexible: isFlexible(api, version) }).skipTaggedFields();
      const onResponse = onRequest(api.request.read(r), upstream);
      waiting.set(correlationId, (response) =>
        onResponse?.(decodeResponse(api, response, { version, correlationId })),
      );
    });
  };
  for (const proxy of proxies) {
    proxy.onRequest = (chunk, { upstream }) => {
      if (!readers.has(upstream)) readers.set(upstream, startReading(upstream));
      readers.get(upstream)!(chunk);
      upstream.write(chunk);
    };
  }
}

interface Sending {
  /** The producer's id and epoch. */
  readonly epoch: string;
  /** Null until the server has responded. */
  code: number | null;
}

/** The Produce requests that have passed the proxies, for each record. */
export class ProduceHistory {
  readonly #sendings = new Map<string, Sending[]>();

  constructor(proxies: readonly TcpProxy[]) {
    observe(proxies, PRODUCE, ({ topics }) => {
      const { records } = topics[0]!.partitions[0]!;
      const { producerId, epoch } = sequenceOf(records);
      const sending: Sending = { epoch: `${producerId} ${epoch}`, code: null };
      for (const name of namesIn(records)) this.#sendings.set(name, [...this.#of(name), sending]);
      return (response) => {
        sending.code = response.topics[0]!.partitions[0]!.error;
      };
    });
  }

  /**
   * Counts the epochs in which a record may have been stored.
   *
   * When a record times out, librdkafka starts a new epoch and renumbers the records behind it, including those that
   * may be stored already. Java does the same when it notices a request timeout and a delivery timeout at once. No
   * broker can recognize such a retry, so the record may be stored once for each epoch. An epoch does not count if its
   * last request got error 45 or 59, because the server has then claimed that the record is not stored.
   */
  epochCount(name: string): number {
    const lastCodes = new Map(this.#of(name).map(({ epoch, code }) => [epoch, code]));
    return [...lastCodes.values()].filter((code) => !GAP_CODES.includes(code)).length;
  }

  /**
   * Whether a request before the last one may have stored the record.
   *
   * franz-go forgets a request whose response it has missed as soon as a retry gets a transient error. It then reports
   * the record as not stored. A broker cannot prevent that, because the error describes only the retry.
   */
  hasEarlierUncertainRequest(name: string): boolean {
    return this.#of(name)
      .slice(0, -1)
      .some(({ code }) => UNCERTAIN_CODES.includes(code));
  }

  #of(name: string): Sending[] {
    return this.#sendings.get(name) ?? [];
  }
}

function namesIn(batch: Buffer): string[] {
  const codec = batch.readInt16BE(AT_ATTRIBUTES) & Attribute.CODEC;
  const text = decompress(codec, batch.subarray(HEADER_SIZE), RECORDS_SIZE_MAX).toString('latin1');
  // A name is followed by dots only in the record's value.
  return text.match(/(?:confluent-kafka|java|franz-go):\d+(?=\.\.)/g) ?? [];
}

interface Commit {
  readonly group: string;
  readonly memberId: string;
  readonly generation: number;
  readonly offset: number;
  /** The generation, the connection and the time of the request, and then its response. */
  details: string;
}

/** The OffsetCommit requests that have passed the proxies, in order. */
export class CommitHistory {
  readonly #commits: Commit[] = [];

  constructor(proxies: readonly TcpProxy[]) {
    const now = (): string => new Date().toISOString();
    observe(proxies, OFFSET_COMMIT, ({ group, memberId, generation, topics }, { localPort, remotePort }) => {
      const offset = topics.find(({ name }) => name === TOPIC)?.partitions[0]?.offset;
      if (offset === undefined) return;
      const details = `generation ${generation}, ports ${localPort} to ${remotePort}, sent ${now()}`;
      const commit = { group, memberId, generation, offset, details };
      this.#commits.push(commit);
      return (response) => {
        commit.details += `, code ${response.topics[0]?.partitions[0]?.error} at ${now()}`;
      };
    });
  }

  /**
   * Whether one member has committed `to` after `from`.
   *
   * librdkafka retries an earlier commit after a later one has succeeded. A broker must accept that from the member
   * that holds the topic, because a deliberate rewind looks the same.
   * A commit from an older generation is no rewind.
   */
  isOwnRewind(group: string, from: number, to: number): boolean {
    const commits = this.#withOffsets(group, from, to);
    const rewinds = (earlier: Commit, later: Commit): boolean =>
      later.memberId === earlier.memberId && later.offset === to && later.generation >= earlier.generation;
    return commits.some(
      (earlier, i) => earlier.offset === from && commits.slice(i).some((later) => rewinds(earlier, later)),
    );
  }

  /** Returns a line for each commit of one of the offsets. */
  describe(group: string, ...offsets: number[]): string {
    const commits = this.#withOffsets(group, ...offsets);
    return commits.map(({ offset, memberId, details }) => `${offset} by ${memberId}: ${details}`).join('\n');
  }

  #withOffsets(group: string, ...offsets: number[]): Commit[] {
    return this.#commits.filter((commit) => commit.group === group && offsets.includes(commit.offset));
  }
}
