// A consumer that is behind in more logs than a response has room for, on simulated nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import { decodeBatches } from '../support/batches.ts';
import { fetchRequest } from '../support/client.ts';

const test = suite('kafka/connection/fetch-order');
const story = new KafkaStory();
/** A page has four records, and a response has room for nine. */
const LIMITS = { partitionMaxBytes: 4_500, maxBytes: 10_000 };

test.before(async () => {
  await story.start();
});

async function newBacklog(replication: 1 | 3): Promise<string> {
  const log = await story.newLog({ replication });
  for (let i = 0; i < 30; i++) await story.produce(story.leaderOf(log)!, log, `${log} ${i}`.padEnd(1_000));
  return log;
}

/** Returns how many records each log has delivered, through a node that does not lead the last log. */
async function consume(logs: readonly string[], fetchCount: number): Promise<number[]> {
  const connection = story.dial(story.followersOf(logs.at(-1))[0]);
  const offsets = Object.fromEntries(logs.map((log) => [log, 0]));
  for (let i = 0; i < fetchCount; i++) {
    const { topics } = await story.finish(connection.call(FETCH, fetchRequest(offsets, LIMITS)));
    for (const { name, partitions } of topics)
      for (const { value } of decodeBatches(partitions[0].records))
        assert.is(String(value).trimEnd(), `${name} ${offsets[name]++}`);
  }
  return Object.values(offsets);
}

for (const [where, replication] of [
  ['this', 3],
  ['another', 1],
] as const) {
  test(`every log gets its turn if the request never changes its order, and the last log is on ${where} node`, async () => {
    const logs = [
      await newBacklog(3),
      await newBacklog(3),
      await newBacklog(3),
      await newBacklog(replication),
    ];
    const counts = await consume(logs, 6);
    assert.ok(Math.min(...counts) >= 8, counts.join());
  });
}

test.run();
