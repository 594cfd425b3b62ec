// The age of each position's oldest unread record, and what a scrape pays for it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { nodeLags } from '../../src/monitor/local-logs.ts';
import { PositionAges, READS_PER_SCRAPE_MAX } from '../../src/monitor/position-ages.ts';
import { NONE } from '../../src/wire/limits.ts';
import { KeyedNode, LOG } from '../features/key-index/support.ts';

const test = suite('monitor/position-ages');
const never = (): Promise<void> => new Promise(() => {});

/** A log with one record per second. The first is `count` seconds old. */
async function startWith(count: number) {
  const node = await KeyedNode.start();
  for (let i = 0; i < count; i++) {
    await node.produce([[{ value: 'x' }]]);
    await node.world.advance(1000);
  }
  const put = (name: string, offset: number): Promise<void> =>
    node.use((logs) => logs.putPosition({ log: LOG }, name, offset, NONE));
  const ages = new PositionAges(node.world.node);
  const scrape = async (): Promise<Record<string, number | null>> => {
    const rows = await node.use(() => ages.of(nodeLags(node.world.node, 1000), never));
    return Object.fromEntries(rows.map(({ position, oldestAgeMs }) => [position, oldestAgeMs]));
  };
  const { log } = node.replica();
  const reads = { count: 0, read: log.read.bind(log) };
  log.read = (...args) => {
    reads.count++;
    return reads.read(...args);
  };
  return { node, ages, put, scrape, reads };
}

test('the age is that of the record at the position, which is read once', async () => {
  const { node, put, scrape, reads } = await startWith(5);
  for (const [name, offset] of Object.entries({ a: 1, twin: 1, b: 4, done: 5 })) await put(name, offset);
  assert.equal(await scrape(), { a: 4000, twin: 4000, b: 1000, done: 0 });
  assert.is(reads.count, 2);
  await node.world.advance(60_000);
  await put('a', 2);
  assert.equal(await scrape(), { a: 63_000, twin: 64_000, b: 61_000, done: 0 });
  assert.is(reads.count, 3);
});

test('a scrape reads a limited number of records, and later scrapes read the others', async () => {
  const count = READS_PER_SCRAPE_MAX + 3;
  const { put, scrape, reads } = await startWith(count);
  for (let i = 0; i < count; i++) await put(`p${i}`, i);
  assert.is(Object.values(await scrape()).filter((ageMs) => ageMs === null).length, 3);
  assert.is(reads.count, READS_PER_SCRAPE_MAX);
  assert.is((await scrape())[`p${count - 1}`], 1000);
  assert.is(reads.count, count);
});

test('ages keep growing in a closed log, which a scrape does not open', async () => {
  const { node, put, scrape } = await startWith(3);
  await put('read', 0);
  await scrape();
  await put('unread', 1);
  const { opener } = node.world.node.replicas;
  const slot = node.world.service.find(LOG, null)!.here!;
  await node.use(() => opener.close(slot));
  assert.equal(await scrape(), { read: 3000, unread: null });
  await node.world.advance(60_000);
  assert.equal(await scrape(), { read: 63_000, unread: 60_000 });
  assert.is(slot.replica, null);
});

test('a stalled disk delays only one scrape, and gets only one read', async () => {
  const { node, ages, put, scrape, reads } = await startWith(3);
  await put('a', 0);
  reads.read = () => new Promise(() => {});
  await ages.of(nodeLags(node.world.node, 1000), () => node.world.advance(1000));
  await node.world.advance(5000);
  assert.ok((await scrape())['a']! >= 5000);
  assert.is(reads.count, 1);
});

test.run();
