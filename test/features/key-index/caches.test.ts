// What reads by key cost in disk reads, and the memory of their caches.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type CacheEntries, ChunkCache } from '../../../src/features/key-index/cache.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { cycling, KeyedNode } from './support.ts';

const test = suite('features/key-index/caches');

test('a repeated read uses no disk, and idle caches return their memory to the budget', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 50 });
  await node.produce(cycling(100, 30));
  const { memoryBudget } = node.replica().context;
  const bytesBefore = memoryBudget.usage().keys;
  assert.is(await node.read('k1'), '1,31,61,91 to 100');
  assert.ok(memoryBudget.usage().keys > bytesBefore);
  node.world.disk.failNext('read', 'EIO', /./, Infinity);
  assert.is(await node.read('k1'), '1,31,61,91 to 100');
  node.world.disk.clearFaults();
  for (let second = 0; second < 15; second++) await node.world.advance(1_000);
  assert.ok(memoryBudget.usage().keys <= bytesBefore);
});

test('nearby batches share one read, in which damage fails only the key that it affects', async () => {
  const node = await KeyedNode.start({});
  await node.produce([...cycling(50, 5), [{ key: 'k2', value: 'damage me' }], ...cycling(50, 5)]);
  const { disk } = node.world;
  const segment = node.replica().log.parts.list.first;
  disk.corrupt(segment.path, disk.contents(segment.path).indexOf('damage me'));
  const file = segment.file!;
  const read = file.read.bind(file);
  let readCount = 0;
  file.read = (...range) => {
    readCount++;
    return read(...range);
  };
  assert.equal([(await node.read('k1')).split(',').length, readCount], [20, 1]);
  assert.is(await node.read('k2'), 'DATA_LOSS');
});

test('the cache returns only what its owner added, and stays near its limit', () => {
  const prng = new Prng(testSeed('chunk-cache'));
  const cache = new ChunkCache(1_000_000, () => {});
  const owners: CacheEntries[] = [new Map(), new Map()];
  let hits = 0;
  for (let step = 0; step < 20_000; step++) {
    const [owner, id] = [prng.next(2), prng.next(1_000)];
    const value = Buffer.alloc(1 + id * 3, `${owner} ${id}`);
    const cached = cache.get(owners[owner]!, id);
    if (cached === null) cache.add(owners[owner]!, id, value.length)!.set(value);
    else hits++;
    assert.ok(cached === null || cached.equals(value));
    assert.ok(cache.bytes < 1_100_000);
    if (prng.chance(0.002)) cache.sweep();
    if (prng.chance(0.001)) cache.evictOne();
  }
  assert.ok(hits > 1_000);
  while (cache.evictOne());
  assert.equal([cache.bytes, ...owners.map(({ size }) => size)], [0, 0, 0]);
});

test.run();
