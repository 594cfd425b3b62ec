// A seeded sequence of steps on a few topics. The steps depend only on the seed and on the servers' results.
import { setTimeout as delay } from 'node:timers/promises';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../../src/kafka-wire/errors.ts';
import { encodeBatch } from '../../../kafka/support/batches.ts';
import { KafkaClient } from '../../../kafka/support/client.ts';
import { createTopic } from '../../../kafka/support/server.ts';
import type { Prng } from '../../../support/prng.ts';
import { until } from '../../../support/sidecar.ts';
import { type Comparison, TopicModel } from './comparison.ts';
import { endOf, keepsDeletedKey, type Reading, type StoredRecord, violationsOf } from './guarantees.ts';
import type { ConfigChange, NewTopic, Target } from './target.ts';

const TOPIC_COUNT = 6;
const GROUPS = ['billing', 'shop::consumer'];
const Operation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const;
const RETENTION_MS = 6_000;
const SHORT_RETENTION_MS = 1_000;
const PASS_TIMEOUT_MS = 60_000;
const UNLIMITED = '9223372036854775807';

/** No value lets retention delete a record during the test. */
const CONFIGS: Readonly<Record<string, readonly string[]>> = {
  'cleanup.policy': ['compact', 'compact', 'delete', 'compact,delete', 'shred'],
  'retention.ms': ['-1', '86400000', '604800000', UNLIMITED],
  'retention.bytes': ['-1', '1073741824'],
  'delete.retention.ms': ['2000', '4000', '86400000'],
  'min.compaction.lag.ms': ['0', '3000'],
  'max.compaction.lag.ms': ['60000', UNLIMITED],
  'segment.bytes': ['1048576', '67108864', '2000000000'],
  'segment.ms': ['500', '1000', 'soon'],
  'max.message.bytes': ['1048576', '5000000'],
  'min.insync.replicas': ['1'],
  'min.cleanable.dirty.ratio': ['0.01', '0.1'],
  'compression.type': ['producer', 'uncompressed'],
  'local.retention.ms': ['-2'],
  'remote.storage.enable': ['false'],
  'message.timestamp.type': ['CreateTime', 'CreateTime', 'LogAppendTime'],
  'message.timestamp.after.max.ms': [UNLIMITED, UNLIMITED, '3600000'],
  'no.such.config': ['1'],
};

/** How often each step occurs in a sequence. */
const STEP_COUNTS = {
  create: 25,
  createAutomatically: 12,
  recreate: 12,
  shrink: 3,
  delete: 12,
  alter: 60,
  replaceConfigs: 12,
  syncConfigs: 8,
  grow: 25,
  produce: 150,
  read: 80,
  commit: 50,
  list: 8,
  askForAbsentFeatures: 1,
  compact: 2,
  expireTombstones: 1,
  replaceWithinLag: 1,
  restart: 1,
  interruptCreation: 1,
} as const;
type Step = keyof typeof STEP_COUNTS;

const set = (name: string, value: string): ConfigChange => ({ name, operation: Operation.SET, value });
const unset = (name: string): ConfigChange => ({ name, operation: Operation.DELETE, value: null });

export class Sequence {
  readonly #both: Comparison;
  readonly #prng: Prng;
  readonly #prefix: string;
  readonly #factors: readonly number[];
  readonly #topics: TopicModel[];
  #serial = 0;

  constructor(both: Comparison, prng: Prng, prefix: string, factors: readonly number[]) {
    this.#both = both;
    this.#prng = prng;
    this.#prefix = prefix;
    this.#factors = factors;
    this.#topics = Array.from({ length: TOPIC_COUNT }, () => this.#newModel());
  }

  async run(): Promise<void> {
    const steps = Object.entries(STEP_COUNTS).flatMap(([step, count]) =>
      Array<Step>(count).fill(step as Step),
    );
    for (const step of this.#prng.shuffle(steps)) {
      const topic = this.#prng.pick(this.#topics);
      const needsTopic = topic.partitions.length === 0 && !step.startsWith('create');
      if (needsTopic && this.#prng.chance(0.6)) await this.create(topic);
      await this[step](topic);
      for (const [i, one] of this.#topics.entries()) {
        if (!one.hasDiverged) continue;
        await this.delete(one);
        this.#topics[i] = this.#newModel();
      }
    }
    await this.#verifyAll();
    for (const topic of this.#topics) await this.delete(topic);
  }

  create(topic: TopicModel): Promise<void> {
    const prng = this.#prng;
    const valid = {
      partitionCount: prng.pick([-1, 1, 1, 2, 3, 4]),
      replicationFactor: prng.pick(this.#factors),
      configs: this.#someConfigs(),
    };
    const flaw = prng.pick([{ partitionCount: 0 }, { replicationFactor: 0 }, { replicationFactor: 7 }]);
    return this.#create(
      topic,
      prng.chance(0.1) ? { ...valid, configs: [], ...flaw } : valid,
      prng.chance(0.1),
    );
  }

  createAutomatically(topic: TopicModel): Promise<void> {
    return this.#change(topic, 'automatic creation', {}, (target) => target.createAutomatically(topic.name));
  }

  async recreate(topic: TopicModel): Promise<void> {
    await this.delete(topic);
    await (this.#prng.chance(0.25) ? this.createAutomatically(topic) : this.create(topic));
    await this.#compareCommits(topic);
  }

  async shrink(topic: TopicModel): Promise<void> {
    for (const partitionCount of [4, this.#prng.between(1, 3)]) {
      await this.delete(topic);
      await this.#create(topic, { partitionCount, replicationFactor: 1, configs: [] });
    }
  }

  delete(topic: TopicModel): Promise<void> {
    return this.#change(topic, 'delete', {}, (target) => target.delete(topic.name));
  }

  alter(topic: TopicModel): Promise<void> {
    const prng = this.#prng;
    const isList = topic.configs['cleanup.policy']?.includes(',');
    const operation = isList ? Operation.SUBTRACT : Operation.APPEND;
    const configs = prng.chance(0.1)
      ? [{ name: 'cleanup.policy', operation, value: prng.pick(['compact', 'delete']) }]
      : this.#someConfigs().map((config) => (prng.chance(0.3) ? unset(config.name) : config));
    return this.#alter(topic, configs, false, prng.chance(0.1));
  }

  replaceConfigs(topic: TopicModel): Promise<void> {
    return this.#alter(topic, this.#someConfigs(), true);
  }

  /** Like MirrorMaker, deletes every config that Kafka reports as unset. */
  async syncConfigs(topic: TopicModel): Promise<void> {
    const names = (await this.#both.kafka.configs(topic.name)).unset.filter(
      (name) => name !== 'retention.ms',
    );
    await this.#alter(topic, [set('retention.ms', '172800000'), ...names.map(unset)]);
  }

  grow(topic: TopicModel): Promise<void> {
    const count = topic.partitions.length + this.#prng.pick([-1, 0, 1, 1, 1, 2]);
    const isTrial = this.#prng.chance(0.1);
    return this.#change(topic, 'grow', { count, isTrial }, (target) =>
      target.grow(topic.name, count, isTrial),
    );
  }

  produce(topic: TopicModel): Promise<void> {
    const prng = this.#prng;
    const records = Array.from({ length: prng.between(1, 20) }, () => ({
      key: prng.chance(0.005) ? null : `key-${prng.next(prng.pick([3, 30]))}`,
      value: prng.chance(0.15) ? null : `value-${++this.#serial}`,
    }));
    return this.#write(topic, this.#somePartition(topic), records);
  }

  read(topic: TopicModel): Promise<void> {
    const index = this.#somePartition(topic);
    const end = topic.written(this.#both.kafka, index).length;
    return this.#read(topic, index, this.#prng.pick([0, this.#prng.next(end + 1), end, end + 10_000]));
  }

  async commit(topic: TopicModel): Promise<void> {
    const prng = this.#prng;
    const index = this.#somePartition(topic);
    const offset = prng.next(topic.written(this.#both.kafka, index).length + 3);
    const given = { group: prng.pick(GROUPS), index, offset, metadata: prng.pick(['', `note-${offset}`]) };
    await this.#both.compare(topic, 'commit', given, (target) =>
      target.commit(given.group, topic.name, given),
    );
    await this.#compareCommits(topic);
  }

  async list(topic: TopicModel): Promise<void> {
    await this.#both.compare(topic, 'list', {}, (target) => target.list(this.#prefix));
  }

  async askForAbsentFeatures(): Promise<void> {
    await this.#both.compare(this.#newModel(), 'ACLs and reassignments', {}, (target) =>
      target.describeAbsentFeatures(),
    );
    const topic = new TopicModel('__consumer_offsets');
    await this.#both.compare(topic, 'internal topic', {}, async (target) => {
      await target.createAutomatically(topic.name);
      const { error, isInternal } = (await target.client.metadata([topic.name])).topics[0]!;
      return { error, isInternal };
    });
  }

  /** Writes garbage to a new compacted topic, and reads it continuously until both servers have removed some. */
  async compact(): Promise<void> {
    const topic = this.#newModel();
    const partitionCount = this.#prng.between(1, 2);
    const index = this.#prng.next(partitionCount);
    const configs = [set('cleanup.policy', 'compact'), set('delete.retention.ms', `${RETENTION_MS}`)];
    this.#topics.push(topic);
    await this.#create(topic, { partitionCount, replicationFactor: 1, configs });
    await this.#write(topic, index, [
      { key: 'deleted', value: 'old' },
      { key: 'kept', value: 'first' },
    ]);
    await this.#write(topic, index, [
      ...Array(200).fill({ key: 'hot', value: 'garbage' }),
      { key: 'deleted', value: null },
    ]);
    for (let i = 0; i < 4; i++) await this.produce(topic);
    // Kafka compacts only closed segments, and closes one when a later record arrives.
    await delay(1_200);
    await this.#write(topic, index, [{ key: 'late', value: 'last' }]);
    const watch = (target: Target): Promise<string[]> => watchPass(target, topic, index);
    assert.equal(
      await this.#both.compare(topic, 'compaction', { index }, watch),
      [],
      'Kafka must pass the checks',
    );
    await this.#verifyAll();
  }

  /** A group stops before two tombstones, of which the second is the last record. The topic then stays idle. */
  async expireTombstones(): Promise<void> {
    const topic = await this.#createCompacted(set('delete.retention.ms', `${SHORT_RETENTION_MS}`));
    const keys = ['kept', 'earlier', 'last'];
    await this.#write(
      topic,
      0,
      keys.map((key) => ({ key, value: 'old' })),
    );
    const given = { group: GROUPS[0]!, index: 0, offset: keys.length, metadata: '' };
    await this.#both.compare(topic, 'commit', given, (target) =>
      target.commit(given.group, topic.name, given),
    );
    await this.#write(topic, 0, [{ key: 'earlier', value: null }]);
    await this.#write(topic, 0, [{ key: 'last', value: null }]);
    // Kafka keeps both tombstones in its active segment.
    await until(async () => {
      const { records } = await this.#both.sidelog.read(topic.name, 0, 0);
      return !records.some(({ key }) => key === 'earlier');
    }, PASS_TIMEOUT_MS);
    for (const from of [0, given.offset, given.offset + 1]) await this.#read(topic, 0, from);
    await this.#compareCommits(topic);
  }

  /** Replaces a value shortly before it is as old as min.compaction.lag.ms, as a versioned store does. */
  async replaceWithinLag(): Promise<void> {
    const topic = await this.#createCompacted(
      set('delete.retention.ms', `${SHORT_RETENTION_MS}`),
      set('min.compaction.lag.ms', `${RETENTION_MS}`),
    );
    await this.#write(
      topic,
      0,
      ['first', 'second'].map((value) => ({ key: 'rate', value })),
    );
    await delay(RETENTION_MS - 1_500);
    const dueMs = performance.now() + RETENTION_MS;
    await this.#write(topic, 0, [{ key: 'rate', value: 'third' }]);
    const keepsValue = async (target: Target): Promise<boolean> => {
      for (; ; await delay(100)) {
        const { records } = await target.read(topic.name, 0, 0);
        if (performance.now() >= dueMs) return true;
        if (!records.some(({ value }) => value === 'second')) return false;
      }
    };
    assert.ok(await this.#both.compare(topic, 'minimum lag', {}, keepsValue), 'Kafka must keep the value');
  }

  async restart(): Promise<void> {
    await Promise.all([this.#both.kafka.restart(), this.#both.sidelog.restart()]);
    await this.#verifyAll();
  }

  /** Restarts each server once it shows a new topic. Like Kafka Streams, then creates the topic only if it is unknown. */
  async interruptCreation(): Promise<void> {
    const topic = this.#newModel();
    const { name } = topic;
    const given = { partitionCount: 24, replicationFactor: 1, configs: [set('retention.ms', '86400000')] };
    const unknown = KafkaCode.UNKNOWN_TOPIC_OR_PARTITION;
    await this.#change(topic, 'interrupted creation', given, async (target) => {
      const creator = await KafkaClient.connect(target.address);
      const creating = Promise.allSettled([createTopic(creator, { name, ...given })]);
      await until(async () => (await target.client.metadata([name])).topics[0]!.error !== unknown);
      await target.restart();
      await creating;
      const { error } = await target.describe(name);
      return error === unknown ? target.create(name, given) : error;
    });
    await this.delete(topic);
    await this.#verifyAll();
  }

  #newModel(): TopicModel {
    return new TopicModel(`${this.#prefix}${++this.#serial}`);
  }

  async #createCompacted(...others: ConfigChange[]): Promise<TopicModel> {
    const topic = this.#newModel();
    const configs = [set('cleanup.policy', 'compact'), ...others];
    this.#topics.push(topic);
    await this.#create(topic, { partitionCount: 1, replicationFactor: 1, configs });
    return topic;
  }

  #someConfigs(): ConfigChange[] {
    const prng = this.#prng;
    const names = prng.shuffle(Object.keys(CONFIGS)).slice(0, prng.between(1, 3));
    if (prng.chance(0.25)) names.push('cleanup.policy', 'delete.retention.ms');
    return [...new Set(names)].map((name) => set(name, prng.pick(CONFIGS[name]!)));
  }

  /** Sometimes returns a partition that does not exist. */
  #somePartition({ partitions: { length } }: TopicModel): number {
    return length === 0 || this.#prng.chance(0.05) ? length : this.#prng.next(length);
  }

  async #change(
    topic: TopicModel,
    step: string,
    given: object,
    send: (target: Target) => Promise<number>,
  ): Promise<void> {
    await this.#both.compare(topic, step, given, send);
    if (!topic.hasDiverged) await this.#both.inspect(topic);
  }

  #create(topic: TopicModel, given: NewTopic, isTrial = false): Promise<void> {
    return this.#change(topic, 'create', { ...given, isTrial }, (target) =>
      target.create(topic.name, given, isTrial),
    );
  }

  #alter(topic: TopicModel, configs: ConfigChange[], replaces = false, isTrial = false): Promise<void> {
    return this.#change(topic, 'alter', { configs, replaces, isTrial }, (target) =>
      target.alter(topic.name, configs, replaces, isTrial),
    );
  }

  async #write(
    topic: TopicModel,
    index: number,
    pairs: Pick<StoredRecord, 'key' | 'value'>[],
  ): Promise<void> {
    const producerId = ++this.#serial;
    const extras = { timestamp: Date.now(), headers: [['batch', `${producerId}`]] as const };
    const records = pairs.map((pair) => ({ ...pair, ...extras }));
    // The producer's id makes a retry safe.
    const batch = encodeBatch(records, { producerId });
    const given = { index, count: records.length, lacksKey: records.some(({ key }) => key === null) };
    await this.#both.compare(topic, 'produce', given, async (target) => {
      const result = await target.produce(topic.name, index, batch);
      const stored = records.map((record, i) => ({ ...record, offset: result.offset + i }));
      if (result.error === 0)
        topic.partitions[index]?.set(target, [...topic.written(target, index), ...stored]);
      return result;
    });
  }

  /** Continues like a consumer that has read `from` records. */
  async #read(topic: TopicModel, index: number, from: number): Promise<void> {
    if (topic.hasDiverged) return;
    const { violations } = await this.#both.compare(topic, 'read', { index, from }, async (target) => {
      const written = topic.written(target, index);
      const offset = endOf(written.slice(0, from)) + Math.max(0, from - written.length);
      const reading = await target.read(topic.name, index, offset);
      const { error } = reading;
      return {
        error,
        violations: error === 0 ? violationsOf(reading, written, topic.mayBeCompacted) : [],
      };
    });
    assert.equal(violations, [], `Kafka must pass the checks:\n${topic.history.join('\n')}`);
  }

  async #compareCommits(topic: TopicModel): Promise<void> {
    const indexes = [...topic.partitions.keys(), topic.partitions.length];
    for (const group of GROUPS)
      await this.#both.compare(topic, 'committed offsets', { group }, (target) =>
        target.committed(group, topic.name, indexes),
      );
  }

  async #verifyAll(): Promise<void> {
    for (const topic of this.#topics) {
      await this.#both.inspect(topic);
      await this.#compareCommits(topic);
      for (const index of topic.partitions.keys()) await this.#read(topic, index, 0);
    }
  }
}

/** Returns the guarantees that any reading has broken by the time that the first record is gone. */
async function watchPass(target: Target, topic: TopicModel, index: number): Promise<string[]> {
  const violations = new Set<string>();
  const deadlineMs = performance.now() + PASS_TIMEOUT_MS;
  let earlier: { reading: Reading; atMs: number } | null = null;
  for (let atMs = performance.now(); atMs < deadlineMs; atMs = performance.now()) {
    const reading = await target.read(topic.name, index, 0);
    for (const rule of violationsOf(reading, topic.written(target, index), true)) violations.add(rule);
    const isQuick = earlier !== null && performance.now() - earlier.atMs < RETENTION_MS / 8;
    if (isQuick && keepsDeletedKey('deleted', earlier!.reading, reading))
      violations.add('a tombstone outlasts its value');
    if (reading.records[0]?.offset !== 0) return [...violations];
    earlier = { reading, atMs };
    await delay(50);
  }
  return [...violations, 'compaction removes garbage'];
}
