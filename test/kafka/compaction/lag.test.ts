// min.compaction.lag.ms keeps a replaced value until its successor has that age.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { unmetLagOf } from '../../../src/features/compaction/trim-delay.ts';
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { compactTopic } from '../../../src/kafka/topics/compacted.ts';
import { COMPACTION_LAG, lagOf } from '../../../src/replica/modules/kafka/compaction-lag.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import { ADD_PARTITIONS, PartitionAction } from '../../../src/wire/operations/topics.ts';
import { DECLARE_CONFIGS } from '../../../src/wire/operations/topics.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { kill } from '../../sim/story.ts';
import { decodeCompacted, encodeBatch } from '../support/batches.ts';
import { fetchRequest, produceRequest } from '../support/client.ts';
import { SimulatedNode } from '../support/node.ts';
import { createTopic } from '../support/server.ts';
import { compactedFor, RETAIN_MS, recordsOf, Table, TOPIC, textOf } from './support.ts';

const LAG_MS = RETAIN_MS;
const [MIN_LAG, MAX_LAG] = ['min.compaction.lag.ms', 'max.compaction.lag.ms'];

const test = suite('kafka/compaction/lag');

async function start({ partitionCount = 1 } = {}): Promise<Table> {
  const table = new Table(await SimulatedNode.start({ cacheBytes: 0 }));
  const configs = [...compactedFor(2_000), { name: MIN_LAG, value: `${LAG_MS}` }];
  assert.is(
    (await table.node.finish(createTopic(table.client, { name: TOPIC, partitionCount, configs }))).error,
    0,
  );
  return table;
}

async function alter(table: Table, name: string, value: number | null): Promise<void> {
  const configs = [{ name, operation: Number(value === null), value: value?.toString() ?? null }];
  const request = { resources: [{ type: 2, name: TOPIC, configs }], validateOnly: false };
  const { results } = await table.node.finish(table.client.call(INCREMENTAL_ALTER_CONFIGS, request));
  assert.is(results[0]!.error, 0);
}

/** Replaces a value shortly before it expires, and returns the time until consumers no longer get it. */
async function timeUntilRemoved(
  table: Table,
  meanwhile = (): Promise<void> => table.pass(1_000),
): Promise<number> {
  await table.write('rate=first', 'rate=second');
  await table.pass(RETAIN_MS - 5_000);
  await table.write('rate=third');
  const replacedMs = table.node.world.clock.wall;
  const ageMs = (): number => table.node.world.clock.wall - replacedMs;
  while ((await table.load()).includes('second') && ageMs() < 3 * LAG_MS) await meanwhile();
  return ageMs();
}

function assertBetween(ms: number, lowMs: number, highMs: number): void {
  assert.ok(lowMs <= ms && ms < highMs, `${ms} is not between ${lowMs} and ${highMs}`);
}

const countOf = ({ node }: Table, name: string): number =>
  node.world.events.filter(({ event }) => event === name).length;

test('a replaced value stays for the lag, and neither restarts nor a repeated config prolong that', async () => {
  const table = await start();
  const ageMs = await timeUntilRemoved(table, async () => {
    await table.continueIn((world) => world.restart(), 6_000);
    await alter(table, MIN_LAG, LAG_MS);
  });
  assertBetween(ageMs, LAG_MS, 2 * LAG_MS);
  assert.is(unmetLagOf(table.replica()), undefined);
});

test('under continuous writes, each value stays for the lag, and each erasure meets its deadline', async () => {
  const table = await start();
  const stepMs = 4_000;
  const [keptSteps, erasureSteps] = [LAG_MS / stepMs, (2 * (RETAIN_MS + LAG_MS)) / stepMs];
  for (let step = 0; step < 2.5 * erasureSteps; step++) {
    // Each key is replaced after about one retention time, when its value expires.
    await table.write(
      `key${step % 9}=value-${step};`,
      `customer${step}=secret-${step};`,
      `customer${step - 1}`,
    );
    await table.pass(stepMs);
    const loaded = await table.load();
    for (let kept = Math.max(0, step - 9 - keptSteps + 2); kept <= step; kept++)
      assert.ok(loaded.includes(`value-${kept};`), `value ${kept} is gone at step ${step}`);
    assert.equal(table.findOnDisk(`secret-${step - erasureSteps};`), []);
  }
  assert.equal([countOf(table, 'erasure is overdue'), countOf(table, 'compaction lag shortened')], [0, 0]);
});

test('a topic from active version 8 has a note instead of the lag, until the config is set again', async () => {
  const table = new Table(await SimulatedNode.start({ cacheBytes: 0 }));
  const { node } = table;
  await node.finish(createTopic(table.client, { name: TOPIC, configs: compactedFor(LAG_MS) }));
  const configs = [{ name: MIN_LAG, value: `${LAG_MS}` }];
  await node.finish(node.logs.invoke(DECLARE_CONFIGS, { log: TOPIC, replicas: 1, configs, removed: [] }));
  assert.not.ok(table.replica().state.modules.has(COMPACTION_LAG));
  await table.continueIn((world) => world.restart());
  await alter(table, 'delete.retention.ms', 3_000);
  assertBetween(await timeUntilRemoved(table), 0, LAG_MS / 2);
  assert.is(unmetLagOf(table.replica()), 'inactive');
  await alter(table, MIN_LAG, LAG_MS);
  assert.is(unmetLagOf(table.replica()), undefined);
  assertBetween(await timeUntilRemoved(table), LAG_MS, 3 * LAG_MS);
});

test('max.compaction.lag.ms shortens the wait, with a note', async () => {
  const table = await start();
  await alter(table, MAX_LAG, 2 * RETAIN_MS + LAG_MS);
  assert.is(unmetLagOf(table.replica()), 'shortened');
  assertBetween(await timeUntilRemoved(table), LAG_MS / 2, LAG_MS);
});

test('a full log ends the wait, with a warning', async () => {
  const table = await start();
  const { node } = table;
  const ageMs = await timeUntilRemoved(table, async () => {
    if (lagOf(table.replica().state.modules).preparedEnd > 0) {
      const { space } = node.world.node.context;
      Object.defineProperty(space, 'full', { value: true, writable: true, configurable: true });
    }
    await table.pass(1_000);
  });
  assertBetween(ageMs, 0, LAG_MS / 2);
  assert.is(countOf(table, 'compaction lag shortened'), 1);
});

test('the partitions get the lag at creation, when they are added, and when their topic is altered', async () => {
  const table = await start({ partitionCount: 2 });
  const { node } = table;
  const lags = (): number[] =>
    [0, 1, 2].map((i) => lagOf(table.replica(`${TOPIC}.p${i}`).state.modules).minLagMs);
  await node.finish(node.logs.invoke(ADD_PARTITIONS, { log: TOPIC, action: PartitionAction.GROW, value: 3 }));
  assert.equal(lags(), [LAG_MS, LAG_MS, LAG_MS]);
  await alter(table, MIN_LAG, null);
  assert.equal(lags(), [0, 0, 0]);
});

test('the next leaders continue the wait of a pass, and keep the replaced value', async () => {
  const story = new KafkaStory();
  await story.start();
  const log = await story.newLog({ compressions: UNCOMPRESSED_ONLY });
  const follower = (): SimNode => story.followersOf(log)[0];
  const write = (...texts: string[]): Promise<unknown> =>
    story.ask(follower(), PRODUCE, produceRequest(log, encodeBatch(recordsOf(texts))));
  const load = async (): Promise<string> => {
    const { topics } = await story.ask(follower(), FETCH, fetchRequest({ [log]: 0 }));
    return textOf(decodeCompacted(topics[0].partitions[0].records).records);
  };
  await story.use(follower(), (logs) =>
    compactTopic(logs, { log }, RETAIN_MS, { minLagMs: LAG_MS, maxLagMs: 0 }),
  );
  await write('rate=first', 'rate=second');
  await story.pass(RETAIN_MS / 1_000 - 5);
  await write('rate=third');
  const replacedUs = story.scheduler.nowUs;
  const ageMs = (): number => (story.scheduler.nowUs - replacedUs) / 1_000;
  while ((await load()).includes('second') && ageMs() < 3 * LAG_MS) {
    kill(story.leaderOf(log)!);
    await story.pass(5);
    await story.start();
    await story.pass(5);
  }
  assertBetween(ageMs(), LAG_MS, 2 * LAG_MS);
  assert.match(await load(), 'rate=third');
});

test.run();
