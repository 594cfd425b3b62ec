// Eviction of index blocks, in active and in sealed segments.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BlockCache } from '../../src/index/block-cache.ts';
import { DiskError } from '../../src/index/disk.ts';
import { BLOCK_SIZE } from '../../src/index/mapped-file.ts';
import { ENTRIES_PER_BLOCK } from '../../src/index/offset-index.ts';
import { HandleCache } from '../../src/segment/handles.ts';
import { indexName } from '../../src/segment/head.ts';
import type { SegmentedLog } from '../../src/segment/log.ts';
import { batchOf, createLog, DIRECTORY } from '../segment/support.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('memory/index-blocks');
const BATCH = batchOf('x', 2);
const COUNT = 4 * ENTRIES_PER_BLOCK;
const INDEX_PATH = `${DIRECTORY}/${indexName(1)}`;

async function append(log: SegmentedLog, count: number): Promise<void> {
  for (let i = 1; i <= count; i++) {
    log.append(BATCH, 0, BATCH.length, 1, 1000);
    if (i % 1000 === 0 || i === count) await log.whenIdle();
  }
}

/** Returns a log whose only segment has four index blocks. */
async function longLog(): Promise<{ disk: SimDisk; log: SegmentedLog; blocks: BlockCache }> {
  const disk = new SimDisk();
  const blocks = new BlockCache(() => {});
  const handles = new HandleCache({ disk, yieldTurn: () => Promise.resolve(), blocks });
  const log = await createLog(disk, { segmentBytes: 1 << 26, cacheBytes: 0, handles });
  await append(log, COUNT);
  assert.ok(blocks.bytes >= 2 * BLOCK_SIZE);
  return { disk, log, blocks };
}

function evictAll(blocks: BlockCache): void {
  blocks.sweep();
  blocks.sweep();
  assert.is(blocks.bytes, 0);
}

async function checkLookups(log: SegmentedLog): Promise<void> {
  for (let index = 1; index <= log.lastIndex; index += 997) {
    assert.is(await log.ask(() => log.indexOfOffset(2 * index - 1)), index);
  }
}

test('evicted blocks are loaded again, before and after their segment is sealed or truncated', async () => {
  const { log, blocks } = await longLog();
  evictAll(blocks);
  await checkLookups(log);
  assert.ok(blocks.bytes > 0);
  evictAll(blocks);
  log.completeSegment();
  await append(log, 10);
  evictAll(blocks);
  await checkLookups(log);
  evictAll(blocks);
  await log.truncateSuffix(ENTRIES_PER_BLOCK + 7);
  evictAll(blocks);
  await append(log, 2 * ENTRIES_PER_BLOCK);
  await checkLookups(log);
  await log.close();
  assert.is(blocks.bytes, 0);
});

async function damagedLog(): ReturnType<typeof longLog> {
  const parts = await longLog();
  evictAll(parts.blocks);
  parts.disk.corrupt(INDEX_PATH, 100);
  return parts;
}

test('a damaged block of the active segment is rebuilt while appends continue', async () => {
  const { log, blocks } = await damagedLog();
  const lookUp = () => log.ask(() => log.offsetAtIndex(8));
  const [, ...offsets] = await Promise.all([append(log, ENTRIES_PER_BLOCK), lookUp(), lookUp()]);
  assert.equal(offsets, [14, 14]);
  assert.is(log.durableIndex, COUNT + ENTRIES_PER_BLOCK);
  evictAll(blocks);
  await checkLookups(log);
  await log.close();
  assert.is(blocks.bytes, 0);
});

test('a log can be truncated inside a damaged block', async () => {
  const { log } = await damagedLog();
  await log.truncateSuffix(9);
  await append(log, 2000);
  assert.is(log.durableIndex, 2008);
  await checkLookups(log);
});

test('a rebuild works while the segment is sealed or truncated', async () => {
  const seal = (log: SegmentedLog) => {
    log.completeSegment();
    return append(log, 1);
  };
  for (const change of [seal, (log: SegmentedLog) => log.truncateSuffix(COUNT - 5)]) {
    for (const isChangeFirst of [true, false]) {
      const { log, blocks } = await damagedLog();
      const changed = isChangeFirst ? change(log) : null;
      const offset = log.ask(() => log.offsetAtIndex(8));
      await (changed ?? change(log));
      assert.is(await offset, 14);
      evictAll(blocks);
      await checkLookups(log);
    }
  }
});

test('a failed rebuild fails only its lookup, and the next lookup tries again', async () => {
  const { disk, log } = await damagedLog();
  const { open } = disk;
  disk.open = (path) => Promise.reject(new DiskError('ENOSPC', 'open', path));
  assert.instance(await log.ask(() => log.offsetAtIndex(8)).catch((error: unknown) => error), DiskError);
  disk.open = open;
  await append(log, 10);
  assert.is(log.durableIndex, COUNT + 10);
  await checkLookups(log);
});

test.run();
