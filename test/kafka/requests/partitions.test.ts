// Kafka's requests on topics with several partitions.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from '../../../src/kafka/requests/storage.ts';
import { CREATE_PARTITIONS, DELETE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { isCompactedTopic } from '../../../src/kafka/topics/compacted.ts';
import { ADD_PARTITIONS, CREATE_TOPIC, PartitionAction } from '../../../src/wire/operations/topics.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { decodeBatches, encodeBatch } from '../support/batches.ts';
import type { KafkaClient } from '../support/client.ts';
import { SimulatedNode } from '../support/node.ts';
import { createTopic } from '../support/server.ts';

const test = suite('kafka/requests/partitions');
const name = 'orders';
const { INVALID_PARTITIONS, NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_OR_PARTITION: UNKNOWN } = KafkaCode;
let node: SimulatedNode;
let client: KafkaClient;

test.before.each(async () => {
  node = await SimulatedNode.start();
  client = node.connect().client;
});

async function create(
  partitionCount: number,
  configs: { name: string; value: string }[] = [],
): Promise<number> {
  return (await node.finish(createTopic(client, { name, partitionCount, configs }))).error;
}

async function grow(count: number, validateOnly = false): Promise<number> {
  const request = { topics: [{ name, count }], timeoutMs: 0, validateOnly };
  return (await node.finish(client.call(CREATE_PARTITIONS, request))).topics[0]!.error;
}

async function produce(index: number, records: Buffer): Promise<number> {
  const request = {
    transactionalId: '',
    acks: -1,
    timeoutMs: 30_000,
    topics: [{ name, partitions: [{ index, records }] }],
  };
  return (await node.run(client.call(PRODUCE, request))).topics[0]!.partitions[0]!.error;
}

/** Returns the values of each partition from its offset, or its error code. */
async function fetch(offsets: readonly number[]): Promise<(string | number)[]> {
  const partitions = offsets.map((offset, index) => ({ index, offset, maxBytes: 10_000 }));
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 100_000, topics: [{ name, partitions }] };
  const { topics } = await node.run(client.call(FETCH, request));
  return topics[0]!.partitions.map(
    ({ error, records }) =>
      error ||
      decodeBatches(records)
        .map(({ value }) => value)
        .join(),
  );
}

async function listed(): Promise<string[]> {
  return (await node.run(client.metadata(null))).topics.map(
    (topic) => `${topic.name} ${topic.partitions.length}`,
  );
}

const remove = (): Promise<unknown> =>
  node.finish(client.call(DELETE_TOPICS, { names: [name], timeoutMs: 0 }));

test('a client does not automatically replace a deleted partitioned topic with a plain log', async () => {
  await create(2);
  await remove();
  assert.is((await node.finish(client.metadata([name], true))).topics[0]!.error, UNKNOWN);
  assert.is(await create(3), 0);
});

test('each partition has its own records, offsets and size', async () => {
  assert.is(await create(2), 0);
  for (const [index, value] of [
    [0, 'a'],
    [1, 'b'],
    [1, 'c'],
  ] as const)
    assert.is(await produce(index, encodeBatch([value])), 0);
  assert.equal(
    [await produce(2, encodeBatch(['d'])), await produce(-1, encodeBatch(['d']))],
    [UNKNOWN, UNKNOWN],
  );
  assert.equal(await fetch([0, 0, 0]), ['a', 'b,c', UNKNOWN]);
  const trim = { topics: [{ name, partitions: [{ index: 1, offset: 1 }] }], timeoutMs: 0 };
  await node.run(client.call(DELETE_RECORDS, trim));
  const partitions = [0, 1].flatMap((index) => [-2, -1].map((timestamp) => ({ index, timestamp })));
  const { topics } = await node.run(client.call(LIST_OFFSETS, { topics: [{ name, partitions }] }));
  assert.equal(
    topics[0]!.partitions.map(({ offset }) => offset),
    [0, 1, 1, 2],
  );
  const { dirs } = await node.run(client.call(DESCRIBE_LOG_DIRS, { topics: [{ name, partitions: [1, 5] }] }));
  const { bytes } = await node.run(node.logs.describe({ log: 'orders.p1' }));
  assert.equal(
    dirs[0]!.topics[0]!.partitions.map(({ index, size }) => [index, size]),
    [[1, bytes]],
  );
});

test("a partition's log is not a topic, but a plain log with such a name is", async () => {
  await create(2);
  await node.run(client.createTopics('other.p0'));
  assert.equal(await listed(), ['default 1', 'orders 2', 'other.p0 1']);
  assert.is(
    (await node.run(client.metadata(['orders.p0'], true))).topics[0]!.error,
    KafkaCode.INVALID_TOPIC_EXCEPTION,
  );
  assert.is((await node.run(client.produce('orders.p0', ['a']))).error, UNKNOWN);
  assert.is((await node.run(client.produce('other.p0', ['a']))).error, 0);
});

test('CreatePartitions only ever raises the count', async () => {
  await create(2);
  assert.equal(
    [await grow(1), await grow(2), await grow(257)],
    [INVALID_PARTITIONS, INVALID_PARTITIONS, INVALID_PARTITIONS],
  );
  assert.equal([await grow(5, true), await grow(3)], [0, 0]);
  assert.equal(await listed(), ['default 1', 'orders 3']);
});

test('configs and compaction apply to every partition', async () => {
  await create(2, [{ name: 'cleanup.policy', value: 'compact' }]);
  const configs = [{ name: 'delete.retention.ms', operation: 0, value: '3600000' }];
  const change = { resources: [{ type: 2, name, configs }], validateOnly: false };
  assert.is((await node.finish(client.call(INCREMENTAL_ALTER_CONFIGS, change))).results[0]!.error, 0);
  await grow(3);
  for (const log of ['orders.p0', 'orders.p2']) {
    assert.ok(await node.run(isCompactedTopic(node.logs, { log })));
    assert.is((await node.run(node.logs.describe({ log }))).retainMs, 3_600_000);
  }
  const resources = [{ type: 2, name, keys: ['cleanup.policy'] }];
  assert.is(
    (await node.run(client.call(DESCRIBE_CONFIGS, { resources }))).results[0]!.configs[0]!.value,
    'compact',
  );
});

test('a consumer is told when its topic was replaced, also by one of the other kind', async () => {
  for (const count of [1, 2, 2, 1]) {
    assert.is(await create(count), 0);
    await produce(0, encodeBatch(['a', 'b']));
    const expected = node.front.errorCounts.size === 0 ? 'b' : KafkaCode.OFFSET_OUT_OF_RANGE;
    assert.equal(await fetch([1]), [expected]);
    assert.equal(await fetch([1]), ['b']);
    await remove();
    assert.equal(await fetch([1]), [UNKNOWN]);
  }
});

test('a batch does not overtake one that arrived before the partitions existed', async () => {
  const batch = (sequence: number): Buffer => encodeBatch([`${sequence}`], { producerId: 7, sequence });
  assert.is(await produce(0, batch(0)), UNKNOWN);
  await node.finish(node.logs.invoke(CREATE_TOPIC, { ...DEFAULT_SETTINGS, log: name, partitions: 2 }));
  assert.is(await produce(1, batch(0)), NOT_LEADER_OR_FOLLOWER);
  await node.finish(
    node.logs.invoke(ADD_PARTITIONS, { log: name, action: PartitionAction.FINISH, value: 2 }),
  );
  for (const index of [0, 1]) {
    assert.is(await produce(index, batch(1)), NOT_LEADER_OR_FOLLOWER);
    assert.equal([await produce(index, batch(0)), await produce(index, batch(1))], [0, 0]);
  }
  assert.equal(await fetch([0, 0]), ['0,1', '0,1']);
});

test('with --kafka-ignore-partitions, a topic is one plain log', async () => {
  Object.assign(node.front.options, { ignoresPartitions: true });
  assert.equal([await create(100), await grow(200)], [0, 0]);
  assert.equal(await listed(), ['default 1', 'orders 1']);
});

test.run();
