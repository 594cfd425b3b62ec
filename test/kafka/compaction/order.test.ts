// What Kafka's clients see of a compacted topic before, during and after its passes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { compactTopic } from '../../../src/kafka/topics/compacted.ts';
import { nodeLags, overtakenPositions } from '../../../src/monitor/local-logs.ts';
import { KAFKA_TOPIC_MARK } from '../../../src/replica/modules/kafka/kafka-topic.ts';
import { RECORD_ORDER, withBounds } from '../../../src/replica/modules/kafka/record-order.ts';
import { OPEN_POLICY } from '../../../src/serve/permissions/policy.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import { KAFKA_TOPIC } from '../../../src/wire/operations/compaction.ts';
import { ADD_PARTITIONS, PartitionAction } from '../../../src/wire/operations/topics.ts';
import { readRetained } from '../../../src/wire/session/keyed-logs.ts';
import { fetchRequest } from '../support/client.ts';
import { SimulatedNode, track } from '../support/node.ts';
import { createTopic } from '../support/server.ts';
import {
  EARLIEST,
  fetchCompacted,
  LATEST,
  NEWEST,
  RETAIN_MS,
  recordsOf,
  Table,
  TOPIC,
  textOf,
} from './support.ts';

const test = suite('kafka/compaction/order');

test('the survivors keep their order, offsets, times and headers across passes and a restart', async () => {
  const table = await Table.start();
  const headers = [
    ['empty', ''],
    ['null', null],
  ] as const;
  await table.node.finish(table.client.produce(TOPIC, [{ key: 'first', value: '1', headers, timestamp: 5 }]));
  const [first] = (await table.fetch(0)).records;
  await table.write('a=1', 'b=1', 'a=2', 'c=1', 'c');
  await table.compact();
  assert.is(await table.load(), '0:first=1 2:b=1 3:a=2 5:c');
  assert.equal([await table.offsetAt(EARLIEST), await table.offsetAt(LATEST)], [0, 6]);
  const at = await table.write('b', 'd=1');
  await table.compact();
  await table.continueIn((world) => world.restart());
  assert.is(await table.load(), `0:first=1 3:a=2 ${at}:b ${at + 1}:d=1`);
  assert.equal((await table.fetch(0)).records[0], first);
  assert.is((await table.fetch(1_000)).error, KafkaCode.OFFSET_OUT_OF_RANGE);
});

test('a restore gets the keys that change after it has fetched its end, from originals and from blocks', async () => {
  const table = await Table.start();
  await table.write('old=1', 'old-deleted=1', ...Array(9).fill('hot=1'));
  await table.compact();
  await table.write('new=1', 'new-deleted=1', ...Array(20).fill('hot=2'));
  // Lowering the retention time later lets the block and the originals expire together.
  const retain = (retainMs: number) => table.node.finish(table.node.logs.alter({ log: TOPIC }, { retainMs }));
  await retain(3 * RETAIN_MS);
  await table.pass(2 * RETAIN_MS);
  const end = await table.offsetAt(LATEST);
  const expected = await table.load(end);
  await table.write('old=2', 'old-deleted', 'new=2', 'new-deleted');
  await retain(RETAIN_MS);
  await table.until(() => table.order.bounds!.horizon >= end);
  await table.pass(RETAIN_MS / 8 - 2_000);
  assert.is(await table.load(end), expected);
  await table.until(() => table.replica().logStart >= end);
  assert.is(await table.load(end), `${end - 1}:hot=2`);
});

for (const others of [[], ['kept=1']]) {
  test(`a tombstone outlasts its value by the retention time, beside ${others.length} live keys`, async () => {
    const table = await Table.start();
    const at = (await table.write(...others, 'customer=secret', 'customer')) + others.length + 1;
    const live = others.map((text) => `0:${text}`);
    await table.compact();
    await table.pass(RETAIN_MS - 4_000);
    await table.continueIn((world) => world.crash());
    assert.equal(table.findOnDisk('secret'), []);
    assert.is(await table.load(), [...live, `${at}:customer`].join(' '));
    const { node } = table;
    assert.equal(await node.finish(readRetained(node.logs, { log: TOPIC }, Buffer.from('customer'))), []);
    assert.is(table.replica().committedEnd - table.replica().logStart, others.length);

    const next = await table.write('next');
    await table.until(() => table.findOnDisk('customer').length === 0);
    assert.is(await table.load(), [...live, `${next}:next`].join(' '));
    await table.until(() => table.order.bounds!.tombstoneStart === next);
    await table.pass(2 * RETAIN_MS);
    const { commitIndex } = table.replica();
    await table.pass(3 * RETAIN_MS);
    assert.is(table.replica().commitIndex, commitIndex, 'an idle topic writes nothing');
  });
}

for (const others of [[], ['kept=1']]) {
  test(`only the last record's tombstone stays until the next record, beside ${others.length} live keys`, async () => {
    const table = await Table.start();
    await table.write(...others, 'erased-key=secret', 'latest=secret');
    await table.pass(RETAIN_MS);
    const at = (await table.write('erased-key', 'latest')) + 1;
    const live = others.map((text) => `0:${text}`);
    await table.until(() => table.findOnDisk('erased-key').length === 0);
    await table.continueIn((world) => world.crash());
    await table.pass(3 * RETAIN_MS);
    assert.is(await table.load(), [...live, `${at}:latest`].join(' '));
    assert.equal(
      [await table.offsetAt(LATEST), await table.offsetAt(NEWEST)],
      [at + 1, live.length > 0 ? 0 : at],
    );
    assert.equal(table.findOnDisk('secret'), []);

    const next = await table.write('next=1');
    await table.until(() => table.findOnDisk('latest').length === 0);
    assert.is(await table.load(), [...live, `${next}:next=1`].join(' '));
  });
}

test('an end without a record is an empty batch after the wait, and nothing for Fetch version 4', async () => {
  const table = await Table.start();
  await table.write('a=1', 'b=1', 'b');
  await table.compact();
  // Release 0.9 also expired the last record.
  const bounds = { ...table.order.bounds!, tombstoneStart: 3, trims: [] };
  table.replica().modules.stage(RECORD_ORDER, withBounds(bounds));
  const waiting = track(fetchCompacted(table.node.connect().client, 1, { maxWaitMs: 5_000 }));
  await table.pass(4_000);
  assert.equal(waiting, {});
  await table.pass(2_000);
  const { records, nextOffset, highWatermark } = waiting.value!;
  assert.equal([records, nextOffset, highWatermark], [[], 3, 3]);
  const old = await table.node.finish(table.client.call(FETCH, fetchRequest({ [TOPIC]: 1 }), 4));
  assert.is(old.topics[0]!.partitions[0]!.records.length, 0);
  const at = await table.write('c=1');
  assert.is(textOf((await table.fetch(1)).records), `${at}:c=1`);
});

test('a block of tombstones does not keep a later erased value on disk', async () => {
  const table = await Table.start();
  await table.write('a=1', 'a');
  await table.pass(RETAIN_MS - 5_000);
  await table.write('b=secret', 'b');
  await table.until(() => table.order.blocks.length > 0);
  const { manifestIndex } = table.order.blocks[0]!;
  await table.compact();
  assert.ok(table.order.neededIndex > manifestIndex);
  assert.is(await table.load(), '1:a 3:b');
  await table.until(() => table.findOnDisk('secret').length === 0);
});

test('a waiting consumer gets no copy, and gets the next original immediately', async () => {
  const table = await Table.start();
  await table.write('a=1', 'a=2', 'a=3');
  await table.pass(RETAIN_MS - 1_000);
  const waiting = track(fetchCompacted(table.node.connect().client, 3, { maxWaitMs: 30_000 }));
  await table.compact();
  assert.equal(waiting, {});
  await table.write('b=1');
  assert.is(textOf(waiting.value!.records), '4:b=1');
});

test('a search by time finds the exact record inside a block', async () => {
  const table = await Table.start();
  const times: number[] = [];
  for (const text of ['a=1', 'b=1', 'c=1', 'b']) {
    const records = recordsOf([text]).map((record) => ({ ...record, timestamp: -1 }));
    await table.node.finish(table.client.produce(TOPIC, records));
    times.push(table.replica().log.lastAppendTime);
    await table.pass(10);
  }
  await table.compact();
  const found = await Promise.all([...times, times[3]! + 1, NEWEST].map((time) => table.offsetAt(time)));
  assert.equal(found, [0, 2, 2, 3, -1, 3]);
});

test('a Fetch of blocks respects its limit, except for one large value or tombstone', async () => {
  const table = await Table.start();
  const key = 'k'.repeat(65_000);
  for (let i = 0; i < 40; i++) await table.write(`${i}=1`.padEnd(20_000));
  await table.write('large=1'.padEnd(900_000), key);
  const expected = await table.load();
  await table.compact();
  assert.ok((await table.load()) === expected);
  const counts: number[] = [];
  for (const offset of [0, 39, 40, 41])
    counts.push((await table.fetch(offset, { maxBytes: 50_000 })).records.length);
  assert.equal(counts, [2, 1, 1, 1]);
});

test('a consumer that loses its permission gets no more blocks', async () => {
  let mayConsume = true;
  const table = await Table.start({
    policy: { ...OPEN_POLICY, allows: (_, action) => mayConsume || !['read', 'consume'].includes(action) },
  });
  await table.write('a=1', 'b');
  await table.compact();
  assert.is(await table.load(), '0:a=1 1:b');
  mayConsume = false;
  assert.is((await table.fetch(1)).error, KafkaCode.TOPIC_AUTHORIZATION_FAILED);
});

test("a group's lag and a rewind use Kafka's start and end, and a native position does not", async () => {
  const table = await Table.start();
  const { node, client } = table;
  await table.write('a=1', 'b=1', 'c');
  await table.compact();
  for (const [group, offset] of Object.entries({ done: 3, rewound: EARLIEST })) {
    const topics = [{ name: TOPIC, partitions: [{ index: 0, offset, metadata: '' }] }];
    void client.call(OFFSET_COMMIT, { group, generation: -1, memberId: '', topics });
    await table.until(() => table.replica().state.positions.get(group) != null);
  }
  await node.finish(node.logs.putPosition({ log: TOPIC }, 'native', 1, -1));
  const lags = nodeLags(node.world.node, 10).map(({ position, lag }) => `${position} ${lag}`);
  assert.equal(lags, ['native 4', 'rewound 3', 'done 0']);
  assert.equal(
    overtakenPositions(node.world.node, 10).map(({ position }) => position),
    ['native'],
  );
});

test('the copies of unordered passes keep their offsets once the passes are ordered', async () => {
  const table = await Table.startUnmarked();
  await table.write('a=1', 'b=1', 'b');
  await table.compact();
  await table.node.finish(table.node.logs.invoke(KAFKA_TOPIC, { log: TOPIC, setsMark: 1 }));
  assert.equal([await table.load(), table.order.isEmpty], ['3:a=1', true]);
  await table.continueIn((world) => world.restart());
  await table.write('c=1', 'd');
  await table.compact();
  assert.equal([await table.load(), await table.offsetAt(EARLIEST)], ['3:a=1 4:c=1 5:d', 3]);
});

const marksOf = (table: Table, count: number): boolean[] =>
  Array.from({ length: count }, (_, i) =>
    table.replica(`${TOPIC}.p${i}`).state.modules.has(KAFKA_TOPIC_MARK),
  );

async function plainPartitions(): Promise<Table> {
  const table = new Table(await SimulatedNode.start());
  await table.node.finish(createTopic(table.client, { name: TOPIC, partitionCount: 2 }));
  return table;
}

test('the partitions get the mark at creation, when they are added, and when their topic is altered', async () => {
  const created = await Table.start({}, 2);
  await created.node.finish(
    created.node.logs.invoke(ADD_PARTITIONS, { log: TOPIC, action: PartitionAction.GROW, value: 3 }),
  );
  assert.equal(marksOf(created, 3), [true, true, true]);
  const altered = await plainPartitions();
  await altered.node.finish(compactTopic(altered.node.logs, { log: TOPIC }, RETAIN_MS));
  assert.equal(marksOf(altered, 2), [true, true]);
});

test('a partition of release 0.8 inherits the mark before its pass, and only if its head has it', async () => {
  for (const setsMark of [0, 1] as const) {
    const table = await plainPartitions();
    const { node } = table;
    await node.finish(node.logs.invoke(KAFKA_TOPIC, { log: TOPIC, setsMark }));
    await node.finish(
      node.logs.alter(
        { log: TOPIC },
        { compact: true, retainMs: RETAIN_MS, compressions: UNCOMPRESSED_ONLY },
      ),
    );
    await table.write('a=1', 'b');
    await table.compact(`${TOPIC}.p0`);
    const { error, records } = await table.fetch(0);
    assert.is(error || textOf(records), setsMark === 1 ? '0:a=1 1:b' : KafkaCode.OFFSET_OUT_OF_RANGE);
  }
});

test.run();
