// Simulated nodes with `--kafka`, on which a test changes partitioned topics and interrupts those changes.
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { CREATE_PARTITIONS, CREATE_TOPICS, DELETE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { logsOfTopic } from '../../../src/kafka/topics/partitions.ts';
import type { Directory, LogFacts } from '../../../src/node/directory.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { Op } from '../../../src/wire/ops.ts';
import { partitionName } from '../../../src/wire/partitions.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../../src/wire/session/logs.ts';
import { decodeBatches, encodeBatch } from '../../kafka/support/batches.ts';
import { ADMIN } from '../delivery/stage.ts';
import { KafkaStory } from '../kafka/story.ts';
import type { SimNode } from '../node/sim-node.ts';

const STEP_OPS = [
  Op.ALTER_LOG,
  Op.ALTER_BUFFER,
  Op.ENABLE_COMPACTION,
  Op.ADD_PARTITIONS,
  Op.DESCRIBE_STREAM,
  Op.CHECK_GROWTH,
];
const TIMEOUT = { timeoutMs: 30_000, validateOnly: false };
export const COMPACTED = [{ name: 'cleanup.policy', value: 'compact' }];

/** Resolves with an error code of either protocol, or with null if the connection ends first. */
export type Change = (node: SimNode) => Promise<number | null>;

export class TopicStory extends KafkaStory {
  #topicCount = 0;
  #syncCount = 0;

  constructor(nodeCount: 1 | 3 | 5, config = {}) {
    super({ logsMax: 1_000, ...config }, nodeCount);
    this.first.delayDisk = ({ call }) => {
      if (call === 'sync' || call === 'syncDirectory') this.#syncCount++;
      return false;
    };
  }

  get first(): SimNode {
    return this.nodes[0]!;
  }

  get directory(): Directory {
    return this.first.node!.directory;
  }

  newName(): string {
    return `topic${++this.#topicCount}`;
  }

  /** Starts the nodes that are down, and resolves when no change is in progress and every log has a leader. */
  override async start(): Promise<this> {
    for (const node of this.nodes) node.start();
    await this.until(() => this.nodes.every(({ listening }) => listening));
    if (this.nodes.length === 1) return this;
    // A change whose node has survived ends by itself.
    await this.pass(1);
    for (let waitedMs = 0; this.cluster.unfinished() !== ''; waitedMs += 250) {
      assert.ok(waitedMs < 120_000, this.cluster.unfinished());
      await this.pass(0.25);
    }
    return this;
  }

  creation(name: string, partitionCount: number, configs = COMPACTED): Change {
    const topics = [{ name, partitionCount, replicationFactor: -1, configs }];
    return async (node) =>
      (await this.dial(node).call(CREATE_TOPICS, { topics, ...TIMEOUT }))?.topics[0]?.error ?? null;
  }

  growth(name: string, count: number): Change {
    const request = { topics: [{ name, count }], ...TIMEOUT };
    return async (node) => (await this.dial(node).call(CREATE_PARTITIONS, request))?.topics[0]?.error ?? null;
  }

  deletion(name: string): Change {
    const request = { names: [name], ...TIMEOUT };
    return async (node) => (await this.dial(node).call(DELETE_TOPICS, request))?.topics[0]?.error ?? null;
  }

  undeletion(name: string): Change {
    const { uid } = this.directory.listDeleted(name).find((log) => log.name === name)!;
    const settings = { ...DEFAULT_SETTINGS, restoreUid: Buffer.from(uid, 'hex') };
    return this.nativeChange((logs) => logs.create(name, settings));
  }

  nativeChange(work: (logs: Logs) => Promise<unknown>): Change {
    return async (node) => {
      const logs = node.service!.open(ADMIN);
      try {
        await work(logs);
        logs.end();
        return 0;
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        return error.status;
      }
    };
  }

  async apply(change: Change): Promise<void> {
    assert.is(await this.finish(change(this.first)), 0);
  }

  /** Creates a topic in which each partition has its own index as its only record. */
  async newTopic(count: number, configs = COMPACTED): Promise<string> {
    const name = this.newName();
    await this.apply(this.creation(name, count, configs));
    await this.start();
    for (let index = 0; index < count; index++) assert.is(await this.append(name, index, `${index}`), 0);
    return name;
  }

  async append(name: string, index: number, value: string): Promise<number> {
    const topics = [{ name, partitions: [{ index, records: encodeBatch([{ key: value, value }]) }] }];
    const response = await this.ask(this.first, PRODUCE, {
      transactionalId: '',
      acks: -1,
      timeoutMs: 30_000,
      topics,
    });
    return response.topics[0]!.partitions[0]!.error;
  }

  /** Returns the values of each partition, or its error code. */
  async contents(name: string, count: number): Promise<(string | number)[]> {
    const partitions = Array.from({ length: count }, (_, index) => ({ index, offset: 0, maxBytes: 10_000 }));
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 100_000, topics: [{ name, partitions }] };
    const { topics } = await this.ask(this.first, FETCH, request);
    return topics[0]!.partitions.map(
      ({ error, records }) =>
        error ||
        decodeBatches(records)
          .map(({ value }) => value)
          .join(),
    );
  }

  /** What Metadata shows: `absent`, `unfinished`, or a character for each partition, `+` if it is online. */
  async shape(name: string, allowsCreation = false): Promise<string> {
    const [topic] = (await this.ask(this.first, METADATA, { topics: [name], allowsCreation })).topics;
    if (topic!.error === KafkaCode.UNKNOWN_TOPIC_OR_PARTITION) return 'absent';
    if (topic!.error === KafkaCode.LEADER_NOT_AVAILABLE) return 'unfinished';
    return topic!.partitions.map(({ error }) => (error === KafkaCode.NONE ? '+' : '-')).join('');
  }

  /** The same as `shape`, from a node's directory at this instant. */
  shapeOn({ node }: SimNode, name: string): string {
    if (node!.directory.find(name) === null) return 'absent';
    return (
      logsOfTopic(node!.directory, name)
        .map((log) => (log === null ? '-' : '+'))
        .join('') || 'unfinished'
    );
  }

  /** Returns the head and all partitions that exist. */
  logsNamed(name: string): LogFacts[] {
    return this.directory.list(name).flatMap(({ log }) => (log.name.split('.')[0] === name ? log : []));
  }

  /** Asserts that every partition that the head counts has the head's settings. */
  async checkSettings(name: string): Promise<void> {
    const settingsOf = async (log: string): Promise<object> => {
      const { rules, compact, keyIndex } = await this.use(this.first, (logs) => logs.confirmedState({ log }));
      const { retainMs, compressions } = this.directory.find(log)!.log.settings;
      return { rules, compact, keyIndex, retainMs, compressions };
    };
    const wanted = await settingsOf(name);
    for (const index of logsOfTopic(this.directory, name).keys())
      assert.equal(
        await settingsOf(partitionName(name, index)),
        wanted,
        `the settings of partition ${index}`,
      );
  }

  /**
   * Lets time pass until a change has begun `stepCount` steps, and resolves with false if it has ended before that. At
   * every instant, each node must show the topic in a shape that `allowed` matches.
   */
  async runFor(
    stepCount: number,
    outcome: Promise<unknown>,
    name: string,
    allowed: RegExp,
  ): Promise<boolean> {
    let steps = 0;
    let isOver = false;
    let progress = this.#progress();
    void outcome.then(() => (isOver = true));
    await this.until(() => {
      for (const node of this.nodes) {
        const shape = this.shapeOn(node, name);
        if (!allowed.test(shape)) assert.unreachable(`${node.name} shows the topic as ${shape}`);
      }
      const before = progress;
      progress = this.#progress();
      if (progress !== before) steps++;
      return isOver || steps > stepCount;
    });
    return !isOver;
  }

  /** Rises with each step: a sync of a single node, or in a cluster a request or a change of the catalog. */
  #progress(): number {
    if (this.nodes.length === 1) return this.#syncCount;
    let total = 0;
    for (const { node } of this.nodes)
      for (const op of STEP_OPS) total += node!.context.counters.requests[op]!;
    return total + this.directory.version;
  }
}
