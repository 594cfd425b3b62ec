// Implements KafkaClient (kafka-target/client.ts): finds the leaders of a topic, and sends each its batches.
//
// Invariant: a producer id is requested and used only on a connection whose broker has reported the same cluster and
// topic id. An address can come to lead to another cluster, where that id belongs to another producer.
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { KafkaCode } from '../../../../kafka-wire/errors.ts';
import { HEADER_SIZE, withHeader } from '../../../../kafka-wire/format.ts';
import { ResourceType } from '../../../../kafka-wire/messages.ts';
import { rotated } from '../../../../outbound/dial.ts';
import type { Destination, ProducerId } from '../../../../replica/modules/forwards/kafka-rounds.ts';
import { type Address, formatAddress } from '../../../../text/units.ts';
import { digestOf } from '../../../../wire/idempotency.ts';
import type {
  BatchResponse,
  KafkaClient,
  OutgoingBatch,
  TopicDescription,
} from '../../kafka-target/client.ts';
import { isSameDestination } from '../../kafka-target/placement.ts';
import { explainCode, verdictOf } from '../../kafka-target/responses.ts';
import { SIZE_CONFIG } from '../../kafka-target/session.ts';
import { BATCH_SIZE_MAX } from '../../kafka-target/sizing.ts';
import { TIME_CONFIGS } from '../../kafka-target/times.ts';
import {
  DESCRIBE_CONFIGS,
  INIT_PRODUCER_ID,
  METADATA,
  PRODUCE,
  readConfigs,
  readMetadata,
  readProduced,
  readProducerId,
  type TopicMetadata,
} from './apis.ts';
import { type BrokerRoute, Brokers } from './brokers.ts';
import type { BrokerConnection } from './connection.ts';

const ALL_ACKS = -1;
const GZIP_ATTRIBUTE = 1;
/** The broker gets this share of the timeout, so that its own error arrives before the connection is closed. */
const BROKER_TIMEOUT_SHARE = 0.8;
/** The number of leaders that are asked about the topic if no configured address responds. */
const FALLBACKS_MAX = 3;
const CHECK_ADVERTISED =
  "Kafka advertises this address, so it must be reachable from here: check the broker's advertised.listeners";

export interface KafkaRoute extends BrokerRoute {
  readonly addresses: readonly Address[];
  readonly topic: string;
  readonly isCompressed: boolean;
  /** True if the forward can do without the topic's configs, whatever the reason for which they cannot be read. */
  readonly areConfigsOptional?: boolean;
}

/** A complete batch, and its place in the call's responses. */
interface SealedBatch {
  readonly at: number;
  readonly index: number;
  readonly records: Buffer;
}

export class KafkaCluster implements KafkaClient {
  readonly #route: KafkaRoute;
  readonly #brokers: Brokers;
  /** What the broker of each connection has reported last. */
  readonly #reported = new WeakMap<BrokerConnection, Destination>();
  #leaders: TopicMetadata['leaders'] = [];
  /** Advances after each failure, because the broker that describes the topic may be cut off from its cluster. */
  #turn = 0;

  constructor(route: KafkaRoute) {
    this.#route = route;
    this.#brokers = new Brokers(route);
  }

  describe(): Promise<TopicDescription> {
    return this.#askAny(async (connection) => {
      const { destination, leaders } = await this.#metadata(connection);
      const configs = await this.#configs(connection);
      this.#leaders = leaders;
      return { destination, hasLeader: leaders.map((leader) => leader !== null), configs };
    });
  }

  newProducer(destination: Destination): Promise<ProducerId> {
    return this.#askAny(async (connection) => {
      await this.#verify(connection, destination);
      if (connection.versionOf(INIT_PRODUCER_ID) === null)
        throw new Error(explainCode(KafkaCode.UNSUPPORTED_VERSION, 'a request for a producer id'));
      const request = { transactionalId: '', transactionTimeoutMs: this.#route.timeoutMs };
      return readProducerId(await connection.request(INIT_PRODUCER_ID, request));
    });
  }

  async produce(
    destination: Destination,
    producer: ProducerId | null,
    batches: readonly OutgoingBatch[],
    maySend: () => boolean,
  ): Promise<BatchResponse[]> {
    const responses: BatchResponse[] = [];
    const byLeader = new Map<Address, SealedBatch[]>();
    for (const [at, batch] of batches.entries()) {
      const { partition: index } = batch;
      const leader = this.#leaders[index];
      if (leader == null) {
        responses[at] = {
          kind: 'failure',
          message: `partition ${index} of the topic has no leader`,
          wasSent: false,
        };
        continue;
      }
      if (!byLeader.has(leader)) byLeader.set(leader, []);
      byLeader.get(leader)!.push({ at, index, records: await this.#seal(batch, producer) });
    }
    await Promise.all(
      Array.from(byLeader, ([leader, sealed]) =>
        this.#sendTo(leader, destination, sealed, responses, maySend),
      ),
    );
    if (responses.some((response) => verdictOf(response) !== 'acknowledged')) this.#turn++;
    return responses;
  }

  close(): void {
    this.#brokers.close();
  }

  /** Tries the configured addresses, and then some leaders. Rejects with the reasons of the configured ones. */
  async #askAny<T>(ask: (connection: BrokerConnection) => Promise<T>): Promise<T> {
    const { addresses } = this.#route;
    const leaders = [...new Set(this.#leaders)].filter(
      (leader): leader is Address => leader !== null && !this.#isConfigured(leader),
    );
    const candidates = [...addresses, ...leaders.slice(0, FALLBACKS_MAX)];
    const addressesByReason = new Map<string, string[]>();
    for (const address of rotated(candidates, this.#turn)) {
      try {
        const result = await ask(await this.#brokers.connect(address));
        this.#turn = candidates.indexOf(address);
        return result;
      } catch (error) {
        const { message } = error as Error;
        if (addresses.includes(address))
          addressesByReason.set(
            message,
            [...(addressesByReason.get(message) ?? []), formatAddress(address)].sort(),
          );
      }
    }
    const reasons = Array.from(addressesByReason, ([reason, where]) => `${where.join(', ')}: ${reason}`);
    throw new Error(reasons.sort().join('; '));
  }

  #isConfigured({ host, port }: Address): boolean {
    return this.#route.addresses.some((address) => address.host === host && address.port === port);
  }

  async #metadata(connection: BrokerConnection): Promise<TopicMetadata> {
    const { topic, addresses } = this.#route;
    this.#reported.delete(connection);
    const response = await connection.request(METADATA, { topics: [topic], allowsCreation: false });
    connection.closeAdvice = '';
    const metadata = readMetadata(
      response,
      topic,
      digestOf(addresses.map(formatAddress).join()).toString('hex'),
    );
    this.#reported.set(connection, metadata.destination);
    return metadata;
  }

  async #configs(connection: BrokerConnection): Promise<TopicDescription['configs']> {
    if (connection.versionOf(DESCRIBE_CONFIGS) === null) return null;
    const { topic, areConfigsOptional } = this.#route;
    const resources = [{ type: ResourceType.TOPIC, name: topic, keys: [...TIME_CONFIGS, SIZE_CONFIG] }];
    return readConfigs(await connection.request(DESCRIBE_CONFIGS, { resources }), topic, areConfigsOptional);
  }

  async #verify(connection: BrokerConnection, destination: Destination): Promise<void> {
    const reported = this.#reported.get(connection);
    if (reported !== undefined && isSameDestination(reported, destination)) return;
    if (isSameDestination((await this.#metadata(connection)).destination, destination)) return;
    throw new Error('the broker belongs to another cluster, or the topic was recreated');
  }

  async #seal(batch: OutgoingBatch, producer: ProducerId | null): Promise<Buffer> {
    const { count, baseTimestamp, maxTimestamp, sequence } = batch;
    const { isCompressed } = this.#route;
    const bytes = isCompressed
      ? Buffer.concat([Buffer.alloc(HEADER_SIZE), await promisify(gzip)(batch.bytes.subarray(HEADER_SIZE))])
      : batch.bytes;
    const fields = { baseOffset: 0, lastOffsetDelta: count - 1, baseTimestamp, maxTimestamp, count };
    const attributes = isCompressed ? GZIP_ATTRIBUTE : 0;
    return withHeader(bytes, { ...fields, attributes, producer: producer && { ...producer, sequence } });
  }

  /** Puts a response for each batch into `responses`. */
  async #sendTo(
    leader: Address,
    destination: Destination,
    batches: readonly SealedBatch[],
    responses: BatchResponse[],
    maySend: () => boolean,
  ): Promise<void> {
    const { topic, timeoutMs } = this.#route;
    const fail = (failed: readonly SealedBatch[], error: unknown, wasSent: boolean): void => {
      const advice = wasSent || this.#isConfigured(leader) ? '' : `. ${CHECK_ADVERTISED}`;
      const message = `${formatAddress(leader)}, the leader of partition ${failed[0]!.index}: ${(error as Error).message}${advice}`;
      for (const { at } of failed) responses[at] = { kind: 'failure', message, wasSent };
    };
    let connection: BrokerConnection;
    try {
      connection = await this.#brokers.connect(leader);
      await this.#verify(connection, destination);
      if (!maySend()) throw new Error('this node has stopped sending');
    } catch (error) {
      return fail(batches, error, false);
    }
    const request = {
      transactionalId: '',
      acks: ALL_ACKS,
      timeoutMs: Math.floor(timeoutMs * BROKER_TIMEOUT_SHARE),
    };
    const send = async (partitions: readonly SealedBatch[]): Promise<void> => {
      try {
        const response = await connection.request(PRODUCE, {
          ...request,
          topics: [{ name: topic, partitions }],
        });
        const results = readProduced(
          response,
          topic,
          partitions.map(({ index }) => index),
        );
        for (const [i, { at }] of partitions.entries()) responses[at] = results[i]!;
      } catch (error) {
        fail(partitions, error, true);
      }
    };
    await Promise.all(requestsOf(batches).map(send));
  }
}

/** Divides the batches among requests of the size that Kafka's own producer sends, which every service accepts. */
function requestsOf(batches: readonly SealedBatch[]): SealedBatch[][] {
  const requests: SealedBatch[][] = [];
  let size = Infinity;
  for (const batch of batches) {
    size += batch.records.length;
    if (size > BATCH_SIZE_MAX) {
      requests.push([]);
      size = batch.records.length;
    }
    requests.at(-1)!.push(batch);
  }
  return requests;
}
