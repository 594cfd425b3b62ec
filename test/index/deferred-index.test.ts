// The index of an active segment gets its file late. Entries and seals must not notice when.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ENTRIES_PER_BLOCK, OffsetIndex } from '../../src/index/offset-index.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('index/deferred-index');

async function fill(index: OffsetIndex, count: number, step = 100): Promise<void> {
  await index.ensureRoom(count - index.count);
  for (let i = index.count; i < count; i++) index.append(step * i, i, i);
}

async function storedPositions(disk: SimDisk, count: number): Promise<number[]> {
  const index = (await OffsetIndex.open(disk, 'a.idx', 1, 0, 0, count))!;
  const positions = Array.from({ length: count }, (_, i) => index.positionAt(i));
  await index.close();
  return positions;
}

const positionsOf = (count: number) => Array.from({ length: count }, (_, i) => 100 * i);

for (const mapBackend of ['mmap', 'heap'] as const) {
  test(`${mapBackend}: a short one touches no file, and a long one keeps the entries that it had before`, async () => {
    const disk = new SimDisk({ mapBackend });
    const index = OffsetIndex.deferred(disk, 'a.idx', 1, 0, 0);
    await fill(index, ENTRIES_PER_BLOCK);
    assert.is(disk.operationCount, 0);
    await fill(index, ENTRIES_PER_BLOCK + 5);
    await index.seal();
    await index.close();
    assert.equal(await storedPositions(disk, ENTRIES_PER_BLOCK + 5), positionsOf(ENTRIES_PER_BLOCK + 5));
  });

  test(`${mapBackend}: it replaces an older sealed file, also after the disk was full once`, async () => {
    const disk = new SimDisk({ mapBackend });
    const older = await OffsetIndex.create(disk, 'a.idx', 1, 0, 0);
    await fill(older, 10, 777);
    await older.seal();
    await older.close();
    const index = OffsetIndex.deferred(disk, 'a.idx', 1, 0, 0);
    await fill(index, 5);
    disk.failNext('writeNow', 'ENOSPC');
    assert.is(await index.store().catch(({ code }) => code), 'ENOSPC');
    await index.store();
    await fill(index, 10);
    await index.seal();
    await index.close();
    assert.equal(await storedPositions(disk, 10), positionsOf(10));
  });
}

test('closed while it makes its file in advance, it leaves none open', async () => {
  const disk = new SimDisk();
  const index = OffsetIndex.deferred(disk, 'a.idx', 1, 0, 0);
  const growing = index.ensureRoom(ENTRIES_PER_BLOCK + 1)!.catch(({ code }) => code);
  await index.close();
  assert.is(disk.openFileCount, 0);
  assert.is(await growing, 'EBADF');
});

test.run();
