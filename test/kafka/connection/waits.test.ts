// Fetch requests that wait for records, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { CompactedNode, EXPIRY_MS } from '../../features/compaction/support.ts';
import { LOG } from '../../features/key-index/support.ts';
import type { KafkaClient } from '../support/client.ts';
import { SimulatedNode, track } from '../support/node.ts';

const test = suite('kafka/connection/waits');
const LONG = { maxWaitMs: 20_000 };

async function start(...topics: string[]): Promise<[SimulatedNode, KafkaClient, KafkaClient]> {
  const node = await SimulatedNode.start();
  const [consumer, producer] = [node.connect().client, node.connect().client];
  await node.run(producer.createTopics(...topics));
  return [node, consumer, producer];
}

const requestCount = ({ world }: SimulatedNode): number =>
  world.node.counters.requests.reduce((sum, count) => sum + count, 0);

test('a Fetch waits for its whole time, but for at most 30 seconds', async () => {
  const [node, consumer] = await start('a');
  for (const [maxWaitMs, waitMs] of [
    [2_000, 2_000],
    [2 ** 31 - 1, 30_000],
  ] as const) {
    const fetched = track(consumer.fetch('a', 0, { maxWaitMs }));
    await node.advance(waitMs - 1, 10_000);
    assert.is(fetched.value, undefined);
    await node.advance(1);
    assert.equal([fetched.value?.error, fetched.value?.values], [0, []]);
  }
  assert.is((await node.run(consumer.fetch('a', 0, { maxWaitMs: -1 }))).error, 0);
});

test('a record in any of its topics ends the wait, also in consecutive requests', async () => {
  const [node, consumer, producer] = await start('a', 'b', 'c');
  const offsets = { a: 0, b: 0, c: 0 };
  for (const topic of ['c', 'a', 'a', 'b', 'c'] as const) {
    const fetching = consumer.fetchMany(offsets, LONG);
    await node.settle();
    assert.is(node.waitingReads.count, 3);
    await node.run(producer.produce(topic, [topic]));
    const values = (await node.run(fetching)).flatMap((fetched) => fetched.values);
    assert.equal(values, [topic]);
    offsets[topic]++;
  }
  await node.closeAll();
  assert.is(node.waitingReads.count, 0);
});

test('a wait that is left over from a shorter Fetch neither ends a longer one nor loses its record', async () => {
  const [node, consumer, producer] = await start('a', 'b');
  await node.run(
    Promise.all([consumer.fetchMany({ a: 0, b: 0 }, { maxWaitMs: 1_000 }), producer.produce('a', [''])]),
  );
  const fetched = track(consumer.fetch('b', 0, LONG));
  await node.advance(3_000);
  assert.is(fetched.value, undefined);
  await node.run(producer.produce('b', ['late']));
  assert.equal(fetched.value?.values, ['late']);
});

test('a Fetch waits at the end of a closed log without spinning, and Produce gets error 44', async () => {
  const [node, consumer, producer] = await start('a');
  const closing = { batch: Buffer.alloc(0), note: { ...NO_NOTE, closes: true }, expectedOffset: NONE };
  await node.run(node.logs.append({ log: 'a' }, closing));
  const before = requestCount(node);
  const fetched = track(consumer.fetch('a', 0, { maxWaitMs: 5_000 }));
  await node.advance(4_999);
  assert.is(fetched.value, undefined);
  await node.advance(1);
  assert.is(fetched.value?.error, 0);
  assert.ok(requestCount(node) - before < 6);
  assert.is((await node.run(producer.produce('a', ['x']))).error, KafkaCode.POLICY_VIOLATION);
});

test('deleting the log ends the wait with error 3', async () => {
  const [node, consumer] = await start('a');
  const fetched = track(consumer.fetch('a', 0, LONG));
  await node.settle();
  await node.run(node.logs.delete({ log: 'a' }));
  await node.advance(250);
  assert.is(fetched.value?.error, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
});

test("beyond the node's limit of waiting reads, a Fetch finds its records when its time is over", async () => {
  const [node, consumer, producer] = await start('a', 'b');
  node.waitingReads.max = 1;
  const fetched = track(consumer.fetchMany({ a: 0, b: 0 }, { maxWaitMs: 500 }));
  await node.settle();
  assert.is(node.waitingReads.count, 1);
  await node.run(producer.produce('b', ['x']));
  await node.advance(500);
  assert.equal(fetched.value?.[1]?.values, ['x']);
});

test("the client's FIN ends the wait", async () => {
  const [node, consumer] = await start('a');
  const fetching = consumer.fetch('a', 0, LONG);
  await node.settle();
  consumer.socket.end();
  assert.is((await node.run(fetching)).error, 0);
});

test("compaction's copies wake a consumer, have the header sidelog-copy, and keep their times", async () => {
  const compacted = await CompactedNode.start();
  const node = new SimulatedNode(compacted.world);
  const { client } = node.connect();
  const records = [
    { key: 'a', value: '1' },
    { key: 'b', value: '1' },
    { key: 'a', value: '2', timestamp: 5, headers: [['own', 'x']] as const },
    { key: 'b', value: null },
  ];
  assert.is((await node.run(client.produce(LOG, records))).error, 0);
  await node.advance(EXPIRY_MS - 25_000, 1_000);
  const fetched = track(client.fetch(LOG, 4, { maxWaitMs: 30_000 }));
  await node.advance(25_000, 1_000);
  const copies = fetched.value?.records.map(
    (one) => `${one.offset} ${one.key}=${one.value} ${one.timestamp} ${one.headers}`,
  );
  assert.equal(copies, ['4 a=2 5 own,x,sidelog-copy,1']);
  assert.is((await node.run(client.fetch(LOG, 0))).error, KafkaCode.OFFSET_OUT_OF_RANGE);
});

test('a Fetch waits for fetch.min.bytes without holding records, and at most for its time', async () => {
  const [node, consumer, producer] = await start('a', 'b');
  const fetched = track(consumer.fetchMany({ a: 0, b: 0 }, { ...LONG, minBytes: 50_000 }));
  await node.run(producer.produce('a', ['x'.repeat(30_000)]));
  await node.advance(5_000);
  assert.equal([fetched.value, node.chargedBytes], [undefined, 0]);
  await node.run(producer.produce('b', ['x'.repeat(30_000)]));
  assert.equal(
    fetched.value?.map(({ values }) => values.length),
    [1, 1],
  );
  const late = track(consumer.fetch('a', 0, { maxWaitMs: 1_000, minBytes: 50_000 }));
  await node.advance(750);
  assert.is(late.value, undefined);
  await node.advance(250);
  assert.is(late.value?.values.length, 1);
});

test('a Fetch does not wait for more bytes than its limit admits', async () => {
  const [node, consumer, producer] = await start('a');
  for (const value of ['first', 'second']) await node.run(producer.produce('a', [value]));
  const fetched = await node.run(consumer.fetch('a', 0, { ...LONG, minBytes: 50_000, partitionMaxBytes: 1 }));
  assert.equal(fetched.values, ['first']);
});

test.run();
