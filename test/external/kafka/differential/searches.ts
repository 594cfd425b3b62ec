// The part of the differential test with random timestamps: searches by time, and deletions inside batches.
import * as assert from 'uvu/assert';
import { encodeBatch } from '../../../kafka/support/batches.ts';
import type { Prng } from '../../../support/prng.ts';
import { type Comparison, TopicModel } from './comparison.ts';

const TOPIC_COUNT = 4;
const ROUNDS = 30;
const [EARLIEST, HIGHEST_TIMESTAMP] = [-2, -3];
/** Kafka refuses a timestamp that is more than an hour ahead. */
const SPREAD_MS = 3_000_000;
/** With several segments, Kafka can miss a match if an earlier segment has one among its deleted records. */
const ONE_SEGMENT = [
  { name: 'retention.ms', operation: 0, value: '-1' },
  { name: 'segment.ms', operation: 0, value: `${Number.MAX_SAFE_INTEGER}` },
];

export async function compareSearches(both: Comparison, prng: Prng): Promise<void> {
  for (let i = 0; i < TOPIC_COUNT; i++) await compareTopic(both, prng, new TopicModel(`search-${i}`));
}

async function compareTopic(both: Comparison, prng: Prng, topic: TopicModel): Promise<void> {
  const { name } = topic;
  const given = { partitionCount: 1, replicationFactor: 1, configs: ONE_SEGMENT };
  assert.is(await both.compare(topic, 'create', given, (target) => target.create(name, given)), 0);
  const nowMs = Date.now();
  /** Times drift upward, and often repeat. */
  const someTime = (round: number): number =>
    prng.chance(0.01) ? 0 : nowMs + (SPREAD_MS / 60) * (round + prng.between(-30, 30) * prng.pick([0, 1]));
  const times: number[] = [];
  let start = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const records = Array.from({ length: prng.between(1, 50) }, () => ({
      value: 'v'.repeat(prng.pick([1, 10_000])),
      timestamp: someTime(round),
    }));
    times.push(...records.map(({ timestamp }) => timestamp));
    const batch = encodeBatch(records, { producerId: 1 + round, codec: prng.pick(['none', 'gzip']) });
    await both.compare(topic, 'produce', { round }, (target) => target.produce(name, 0, batch));
    if (prng.chance(0.25)) {
      const offset = prng.between(
        Math.max(0, start - 5),
        prng.chance(0.9) ? times.length - 1 : times.length + 1,
      );
      const { logStart } = await both.compare(topic, 'delete records', { offset }, (target) =>
        target.deleteRecords(name, offset),
      );
      start = Math.max(start, logStart);
      for (const from of [start, start - 1])
        await both.compare(topic, 'read', { from }, (target) => target.read(name, 0, from));
    }
    const wanted = Array.from({ length: 5 }, () => Math.max(0, prng.pick(times) + prng.between(-1, 1)));
    for (const timestamp of [...wanted, EARLIEST, HIGHEST_TIMESTAMP])
      await both.compare(topic, 'search', { timestamp, start }, (target) =>
        target.listOffset(name, timestamp),
      );
  }
}
