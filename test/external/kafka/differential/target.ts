// The requests of the differential test. Both servers get them through this class.
import { setTimeout as delay } from 'node:timers/promises';
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import {
  DESCRIBE_ACLS,
  LIST_PARTITION_REASSIGNMENTS,
} from '../../../../src/kafka/requests/absent-features.ts';
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from '../../../../src/kafka/requests/configs.ts';
import { FETCH } from '../../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../../src/kafka/requests/list-offsets.ts';
import { FIND_COORDINATOR } from '../../../../src/kafka/requests/membership.ts';
import { OFFSET_COMMIT } from '../../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../../src/kafka/requests/offset-fetch.ts';
import { PRODUCE } from '../../../../src/kafka/requests/produce.ts';
import { DELETE_RECORDS } from '../../../../src/kafka/requests/storage.ts';
import { CREATE_PARTITIONS, DELETE_TOPICS } from '../../../../src/kafka/requests/topics.ts';
import { withSize, KafkaClient } from '../../../kafka/support/client.ts';
import { createTopic } from '../../../kafka/support/server.ts';
import { loadKafkajs } from '../programs.mjs';
import type { Reading, StoredRecord } from './guarantees.ts';

const TOPIC_RESOURCE = 2;
const TOPIC_SOURCE = 1;
const NOT_COORDINATOR = 16;
const OFFSET_NOT_AVAILABLE = 78;
const RETRIABLE: readonly number[] = [
  KafkaCode.LEADER_NOT_AVAILABLE,
  KafkaCode.NOT_LEADER_OR_FOLLOWER,
  KafkaCode.REQUEST_TIMED_OUT,
  KafkaCode.COORDINATOR_LOAD_IN_PROGRESS,
  KafkaCode.COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  OFFSET_NOT_AVAILABLE,
];
const timeoutMs = 30_000;

export interface ConfigChange {
  readonly name: string;
  readonly operation: number;
  readonly value: string | null;
}

export interface NewTopic {
  readonly partitionCount: number;
  readonly replicationFactor: number;
  readonly configs: readonly ConfigChange[];
}

export interface TestServer {
  /** Resolves with the address to use from then on. */
  restart?(): Promise<string>;
  /** Resolves when every completed change is visible through the target's connection. */
  settle?(target: Target): Promise<void>;
  beforeDeletion?(target: Target, topic: string): Promise<unknown>;
}

/** Repeats a request as a client would, and returns the last response. */
async function retried<Result extends { error: number }>(send: () => Promise<Result>): Promise<Result> {
  const deadlineMs = performance.now() + timeoutMs;
  for (;;) {
    const result = await send();
    if (!RETRIABLE.includes(result.error) || performance.now() > deadlineMs) return result;
    await delay(50);
  }
}

function onlyPartition<Result extends { error: number }>(
  send: () => Promise<{ topics: readonly { partitions: readonly Result[] }[] }>,
): Promise<Result> {
  return retried(async () => (await send()).topics[0]!.partitions[0]!);
}

/** Decodes with kafkajs, which accepts the gaps and the empty batches that compaction leaves. */
async function decodePage(bytes: Buffer): Promise<{ records: StoredRecord[]; next: number }> {
  const Decoder = loadKafkajs('src/protocol/decoder');
  const all = await loadKafkajs('src/protocol/requests/fetch/v4/decodeMessages')(
    new Decoder(withSize(bytes)),
  );
  // Without transactions, Kafka serves no control record. Some clients would deliver one, so it counts as a record.
  const records = all.map(({ offset, key, value, timestamp, headers }) => ({
    offset: Number(offset),
    key: key?.toString() ?? null,
    value: value?.toString() ?? null,
    timestamp: Number(timestamp),
    headers: Object.entries(headers).map(([name, text]) => [name, String(text)]),
  }));
  let next = 0;
  // Kafka cuts the last batch of a full page.
  const endOf = (at: number): number =>
    at + 12 > bytes.length ? Infinity : at + 12 + bytes.readInt32BE(at + 8);
  for (let at = 0; endOf(at) <= bytes.length; at = endOf(at))
    next = Number(bytes.readBigInt64BE(at)) + bytes.readInt32BE(at + 23) + 1;
  return { records, next };
}

export class Target {
  client!: KafkaClient;
  address = '';
  readonly #server: TestServer;

  constructor(server: TestServer) {
    this.#server = server;
  }

  async connect(address = this.address): Promise<this> {
    this.client?.close();
    this.address = address;
    this.client = await KafkaClient.connect(address);
    // sidelog closes a connection that sends no first request.
    await this.client.metadata([]);
    return this;
  }

  async restart(): Promise<void> {
    await this.connect(await this.#server.restart!());
    await this.#settled({ error: 0 });
  }

  async create(name: string, topic: NewTopic, validateOnly = false): Promise<number> {
    return this.#settled(await retried(() => createTopic(this.client, { name, ...topic }, validateOnly)));
  }

  /** Kafka responds before it has created the topic, so the first error says nothing. */
  async createAutomatically(name: string): Promise<number> {
    for (let attempt = 1; ; attempt++) {
      const { error } = await retried(async () => (await this.client.metadata([name], true)).topics[0]!);
      await this.#settled({ error: 0 });
      if (error === 0 || attempt === 20) return error;
    }
  }

  async alter(
    name: string,
    configs: readonly ConfigChange[],
    replaces = false,
    validateOnly = false,
  ): Promise<number> {
    const request = { resources: [{ type: TOPIC_RESOURCE, name, configs }], validateOnly };
    const api = replaces ? ALTER_CONFIGS : INCREMENTAL_ALTER_CONFIGS;
    return this.#settled(await retried(async () => (await this.client.call(api, request)).results[0]!));
  }

  async grow(name: string, count: number, validateOnly: boolean): Promise<number> {
    const request = { topics: [{ name, count }], timeoutMs, validateOnly };
    return this.#settled(
      await retried(async () => (await this.client.call(CREATE_PARTITIONS, request)).topics[0]!),
    );
  }

  async delete(name: string): Promise<number> {
    await this.#server.beforeDeletion?.(this, name);
    const request = { names: [name], timeoutMs };
    return this.#settled(
      await retried(async () => (await this.client.call(DELETE_TOPICS, request)).topics[0]!),
    );
  }

  /** `replicas` has the number of replicas of each partition. */
  async describe(name: string): Promise<{ error: number; id: string; replicas: number[] }> {
    const { error, id, partitions } = await retried(
      async () => (await this.client.metadata([name])).topics[0]!,
    );
    return { error, id: id!, replicas: partitions.map(({ replicas }) => replicas.length) };
  }

  async list(prefix: string): Promise<string[]> {
    const { topics } = await this.client.metadata(null);
    return topics.flatMap(({ name }) => (name!.startsWith(prefix) ? name! : [])).sort();
  }

  /** Returns the configs that are set on the topic, and the names of the others. */
  async configs(
    name: string,
  ): Promise<{ error: number; values: Record<string, string | null>; unset: string[] }> {
    const resources = [{ type: TOPIC_RESOURCE, name, keys: null }];
    const { error, configs } = await retried(
      async () => (await this.client.call(DESCRIBE_CONFIGS, { resources })).results[0]!,
    );
    const own = configs.filter(({ source }) => source === TOPIC_SOURCE);
    const unset = configs.flatMap((config) => (own.includes(config) ? [] : config.name)).sort();
    return { error, values: Object.fromEntries(own.map((config) => [config.name, config.value])), unset };
  }

  async produce(name: string, index: number, records: Buffer): Promise<{ error: number; offset: number }> {
    const request = {
      transactionalId: '',
      acks: -1,
      timeoutMs,
      topics: [{ name, partitions: [{ index, records }] }],
    };
    const { error, offset } = await onlyPartition(() => this.client.call(PRODUCE, request));
    return { error, offset };
  }

  async listOffset(
    name: string,
    timestamp: number,
  ): Promise<{ error: number; offset: number; timestamp: number }> {
    const topics = [{ name, partitions: [{ index: 0, timestamp }] }];
    const found = await onlyPartition(() => this.client.call(LIST_OFFSETS, { topics }));
    return { error: found.error, offset: found.offset, timestamp: found.timestamp };
  }

  async deleteRecords(name: string, offset: number): Promise<{ error: number; logStart: number }> {
    const topics = [{ name, partitions: [{ index: 0, offset }] }];
    const { error, logStart } = await onlyPartition(() =>
      this.client.call(DELETE_RECORDS, { topics, timeoutMs }),
    );
    return { error, logStart };
  }

  /** Reads like a restoring stream processor: it fetches the end first, and stops there. */
  async read(name: string, index: number, from: number): Promise<Reading> {
    const offsetAt = (timestamp: number): Promise<{ offset: number }> =>
      onlyPartition(() =>
        this.client.call(LIST_OFFSETS, { topics: [{ name, partitions: [{ index, timestamp }] }] }),
      );
    const [start, end] = [(await offsetAt(-2)).offset, (await offsetAt(-1)).offset];
    const records: StoredRecord[] = [];
    const maxBytes = 1024 * 1024;
    for (let offset = from; ;) {
      const topics = [{ name, partitions: [{ index, offset, maxBytes }] }];
      const page = await onlyPartition(() =>
        this.client.call(FETCH, { maxWaitMs: 0, minBytes: 0, maxBytes, topics }),
      );
      const decoded = await decodePage(page.records);
      records.push(...decoded.records.filter((record) => record.offset >= offset && record.offset < end));
      if (decoded.next <= offset || decoded.next >= end)
        return { error: page.error, start, end, from, reached: Math.max(offset, decoded.next), records };
      offset = decoded.next;
    }
  }

  async commit(
    group: string,
    name: string,
    partition: { index: number; offset: number; metadata: string },
  ): Promise<number> {
    await this.#findCoordinator(group);
    const request = { group, generation: -1, memberId: '', topics: [{ name, partitions: [partition] }] };
    return (await onlyPartition(() => this.client.call(OFFSET_COMMIT, request))).error;
  }

  async committed(group: string, name: string, partitions: number[]): Promise<string[]> {
    await this.#findCoordinator(group);
    const { topics } = await retried(() =>
      this.client.call(OFFSET_FETCH, { group, topics: [{ name, partitions }] }),
    );
    return topics[0]!.partitions
      .map(({ index, error, offset, metadata }) => [index, error, offset, metadata].join())
      .sort();
  }

  async describeAbsentFeatures(): Promise<unknown[]> {
    const filter = {
      type: 1,
      name: null,
      patternType: 1,
      principal: null,
      host: null,
      operation: 1,
      permission: 1,
    };
    const acls = await this.client.call(DESCRIBE_ACLS, filter);
    const moves = await this.client.call(LIST_PARTITION_REASSIGNMENTS, { timeoutMs, topics: null });
    return [acls.error, acls.resources, moves.error, moves.topics];
  }

  async #findCoordinator(key: string): Promise<void> {
    await retried(() => this.client.call(FIND_COORDINATOR, { key, keyType: 0 }));
  }

  async #settled({ error }: { error: number }): Promise<number> {
    if (error === 0) await this.#server.settle?.(this);
    return error;
  }
}
