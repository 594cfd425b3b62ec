// Sends each request to both servers, and looks up unequal results in the table of differences.
import { inspect, isDeepStrictEqual } from 'node:util';
import { ConnectionClosedError } from '../../../kafka/support/client.ts';
import { DIFFERENCES } from '../differences.mjs';
import type { StoredRecord } from './guarantees.ts';
import type { Target } from './target.ts';

const HISTORY_SHOWN = 6;

/** A topic name, and what Kafka has under it. */
export class TopicModel {
  readonly name: string;
  /** For each partition, the records that each server has acknowledged. Empty while the topic does not exist. */
  partitions: Map<Target, StoredRecord[]>[] = [];
  /** The number of partitions at the last deletion. */
  formerCount = 0;
  configs: Record<string, string | null> = {};
  mayBeCompacted = false;
  /** Set when the servers may have different states, so that further comparisons would mean nothing. */
  hasDiverged = false;
  readonly ids = new Map<Target, string>();
  readonly history: string[] = [];

  constructor(name: string) {
    this.name = name;
  }

  written(target: Target, index: number): StoredRecord[] {
    return this.partitions[index]?.get(target) ?? [];
  }
}

const show = (value: unknown): string =>
  inspect(value, { depth: 4, breakLength: Infinity, compact: true, maxArrayLength: 8 });

export class Comparison {
  readonly kafka: Target;
  readonly sidelog: Target;
  count = 0;
  /** The number of differences that the table does not list. */
  failureCount = 0;
  /** The subjects of the listed differences that have occurred. */
  readonly listed = new Set<string>();

  constructor(kafka: Target, sidelog: Target) {
    this.kafka = kafka;
    this.sidelog = sidelog;
  }

  /** Returns Kafka's result. The table's rows can match on `step` and `given`. */
  async compare<Result>(
    topic: TopicModel,
    step: string,
    given: object,
    send: (target: Target) => Promise<Result>,
  ): Promise<Result> {
    const [kafka, sidelog] = await Promise.all([
      send(this.kafka),
      send(this.sidelog).catch(async (error: unknown) => {
        if (!(error instanceof ConnectionClosedError)) throw error;
        await this.sidelog.connect();
        return 'a closed connection';
      }),
    ]);
    if (topic.hasDiverged) return kafka;
    this.count++;
    topic.history.push(`${step} ${show(given)}: ${show(kafka)}`);
    if (isDeepStrictEqual(kafka, sidelog)) return kafka;
    const row = DIFFERENCES.find(({ matches }) => matches?.({ step, given, topic, kafka, sidelog }));
    if (row === undefined) {
      const title = `${step} of ${topic.name}: Kafka has ${show(kafka)}, and sidelog has ${show(sidelog)}`;
      this.failureCount++;
      console.log([`DIFFERENT ${title}`, ...topic.history.slice(-HISTORY_SHOWN)].join('\n    '));
    } else {
      this.listed.add(row.subject);
    }
    topic.hasDiverged = row?.keepsState !== true;
    return kafka;
  }

  /** Compares what the servers report about a topic, and updates the model. */
  async inspect(topic: TopicModel): Promise<void> {
    const { name, ids } = topic;
    const formerIds = new Map(ids);
    const { replicas } = await this.compare(topic, 'metadata', {}, async (target) => {
      const { id, ...shape } = await target.describe(name);
      if (shape.error === 0) ids.set(target, id);
      return shape;
    });
    const given = { isRecreated: topic.partitions.length === 0, count: replicas.length };
    await this.compare(topic, 'new id', given, async (target) => ids.get(target) !== formerIds.get(target));
    const { values } = await this.compare(topic, 'configs', {}, async (target) => {
      const { error, values } = await target.configs(name);
      return { error, values };
    });
    if (replicas.length === 0 && topic.partitions.length > 0) {
      topic.formerCount = topic.partitions.length;
      topic.mayBeCompacted = false;
    }
    topic.partitions = replicas.map((_, index) => topic.partitions[index] ?? new Map());
    topic.configs = values;
    topic.mayBeCompacted ||= values['cleanup.policy']?.includes('compact') === true;
  }
}
