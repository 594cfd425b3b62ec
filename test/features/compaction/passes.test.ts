// When a pass runs, what it copies, and what it erases.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KAFKA_TOPIC_MARK } from '../../../src/replica/modules/kafka/kafka-topic.ts';
import { Prng } from '../../support/prng.ts';
import { LOG } from '../key-index/support.ts';
import { CompactedNode, EXPIRY_MS, RETAIN_MS } from './support.ts';

const test = suite('compaction: passes');

test('a pass keeps the latest record of each key, and deletes tombstones and records without a key', async () => {
  const node = await CompactedNode.start();
  const writtenMs = node.world.clock.wall;
  await node.copy('a=1', 'b=1', '=keyless', 'c=1', 'a=2', 'b', 'empty=');
  await node.pass(RETAIN_MS - 2_000);
  assert.is(await node.contents(), 'a=1 b=1 =keyless c=1 a=2 b empty=');
  await node.pass(EXPIRY_MS - RETAIN_MS);
  assert.is(await node.contents(), 'c=1* a=2* empty=*');
  assert.equal(
    (await node.records()).map(({ offset, clientTime }) => [offset, clientTime]),
    [
      [7, writtenMs],
      [8, writtenMs],
      [9, writtenMs],
    ],
  );
  const { liveKeys, garbageBytes, keylessExpired, overdueNodes, failure } = await node.describe();
  assert.equal([liveKeys, garbageBytes, keylessExpired, overdueNodes, failure], [3, 0, 1, [], '']);
});

test("a Kafka topic's originals outlast their copies, for readers that stop at an earlier end", async () => {
  const node = await CompactedNode.start();
  node.keyed.replica().modules.stage(KAFKA_TOPIC_MARK, true);
  await node.write('a=1', 'b=secret', 'b');
  const writtenMs = node.world.clock.wall;
  while (node.keyed.replica().committedEnd === 3) await node.pass(1_000);
  await node.pass(RETAIN_MS / 8 - 2_000);
  assert.is(await node.contents(), 'a=1 b=secret b a=1*');
  await node.pass(4_000);
  assert.is(await node.contents(), 'a=1*');
  await node.pass(writtenMs + 2 * RETAIN_MS - node.world.clock.wall);
  assert.not.ok(await node.isOnDisk('secret'));
});

test('a key with a record that has not expired gets no copy', async () => {
  const node = await CompactedNode.start();
  await node.write('a=1', 'b=1', 'c=1');
  await node.pass(30_000);
  await node.write('a=2', 'b');
  await node.pass(EXPIRY_MS - 30_000);
  assert.is(await node.contents(), 'a=2 b c=1*');
});

test('no pass runs while less than half of the expired bytes are garbage', async () => {
  const node = await CompactedNode.start();
  await node.write('a=1', 'b=1', 'c=1', 'a=2');
  await node.pass(2 * EXPIRY_MS);
  assert.is(await node.contents(), 'a=1 b=1 c=1 a=2');
  assert.is((await node.describe()).liveKeys, 3);
  await node.write('a=3');
  await node.pass(EXPIRY_MS);
  assert.is(await node.contents(), 'a=3 b=1* c=1*');
});

test('a log that has only copies writes nothing more, even across a restart', async () => {
  const node = await CompactedNode.start();
  await node.write('a=1', 'a=2', 'b=1', 'c=1', 'c');
  await node.pass(3 * EXPIRY_MS);
  const { lastIndex } = node.keyed.replica().log;
  await node.pass(3 * EXPIRY_MS);
  assert.is(node.keyed.replica().log.lastIndex, lastIndex);
  await node.continueIn(node.world.restart());
  await node.pass(2 * EXPIRY_MS);
  assert.equal(node.events('log compacted'), []);
  assert.is(node.keyed.replica().committedEnd, 7);
});

test('an erased value leaves the disk within twice the retention time, although a live record shares its segment', async () => {
  const node = await CompactedNode.start();
  await node.pass(EXPIRY_MS);
  await node.write('customer=secret-address', 'customer');
  await node.pass(RETAIN_MS / 2 - 3_000);
  await node.write('neighbor=1');
  await node.pass(EXPIRY_MS - RETAIN_MS / 2 - 3_000);
  assert.is(await node.contents(), 'neighbor=1');
  assert.ok(await node.isOnDisk('secret-address'));
  await node.pass(2 * RETAIN_MS - EXPIRY_MS + 6_000);
  assert.not.ok(await node.isOnDisk('secret-address'));
  assert.is(await node.contents(), 'neighbor=1*');
  assert.is(node.state.unconfirmedMs, 0);
});

test('an erasure completes, and copying ends, while append times are stuck in the future', async () => {
  const node = await CompactedNode.start();
  const replica = node.keyed.replica();
  const futureMs = node.world.clock.wall + 365 * 86_400_000;
  Object.defineProperty(replica, 'nextAppendTime', { get: () => futureMs });
  await node.write('customer=secret-address', 'neighbor=1', 'customer');
  await node.pass(4 * EXPIRY_MS);
  assert.not.ok(await node.isOnDisk('secret-address'));
  const passes = node.events('log compacted').length;
  await node.pass(3 * EXPIRY_MS);
  assert.is(node.events('log compacted').length, passes);
  assert.is(await node.contents(), 'neighbor=1*');
});

test('a longer retention time protects records that had already expired', async () => {
  const node = await CompactedNode.start();
  await node.write('a=1', 'b=1', 'c=1');
  await node.pass(EXPIRY_MS);
  assert.is(node.state.expiredEnd, 3);
  await node.keyed.use((logs) => logs.alter({ log: LOG }, { retainMs: 100 * RETAIN_MS }));
  await node.write('a=2', 'b=2', 'c=2');
  await node.pass(3 * EXPIRY_MS);
  assert.is(await node.contents(), 'a=1 b=1 c=1 a=2 b=2 c=2');
});

test('enabling compaction together with a retention time keeps the values of an old log', async () => {
  const node = await CompactedNode.startPlain();
  await node.write('a=1', 'a=2', 'a=3', 'b=1');
  await node.pass(3 * EXPIRY_MS);
  await node.enable();
  const order = node.world.events
    .map(({ event }) => event)
    .filter((event) => /compaction|altered/.test(event));
  assert.equal(order, ['compaction enabled', 'log altered']);
  await node.pass(EXPIRY_MS);
  assert.is(await node.contents(), 'a=3* b=1*');
});

test('keys that do not fit into the table are compacted in several rounds and passes', async () => {
  const seed = Number(process.env['SEED'] ?? Date.now() % 1e9);
  const prng = new Prng(seed);
  const node = await CompactedNode.start({ tableBytes: 2_048, passRecordsMax: 700, windowBytes: 4_096 });
  const expected = new Map<string, string>();
  for (let batch = 0; batch < 100; batch++) {
    const records = Array.from({ length: 30 }, (_, i) => {
      const key = `key-${prng.next(500)}`.padEnd(prng.chance(0.05) ? 100 : 0, '.');
      if (prng.chance(0.1)) expected.delete(key);
      else expected.set(key, `${batch}.${i}`);
      return expected.has(key) ? `${key}=${expected.get(key)}` : key;
    });
    await node.write(...records);
  }
  await node.pass(EXPIRY_MS + 10_000);
  const sorted = (table: Map<string, string>) => [...table].sort();
  assert.equal(sorted(await node.table()), sorted(expected), `SEED=${seed}`);
  assert.is((await node.records()).length, expected.size, `SEED=${seed}`);
  assert.is((await node.describe()).liveKeys, expected.size, `SEED=${seed}`);
});

test.run();
