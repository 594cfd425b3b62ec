// The checks that keep a key index correct when its log is truncated, replaced or partly lost.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { keyIndexNotes } from '../../../src/monitor/reports/key-index.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { FETCH_KEY_LAST } from '../../../src/wire/keys.ts';
import { appendIf, cycling, KeyedNode, LOG } from './support.ts';

const test = suite('features/key-index/guards');
/** A batch of this size is written asynchronously, so the index sees it before the write ends. */
const LARGE_VALUE = 'v'.repeat(300_000);

/** Sends one record per key in a batch that the leader indexes and then truncates, because its write fails. */
async function sendFailingBatch(node: KeyedNode, keys: readonly string[]): Promise<void> {
  const client = await node.world.connect();
  node.world.disk.failNext('write', 'ENOSPC', /\.seg$/);
  client.sendProduce(LOG, buildBatch(keys.map((key) => ({ key, value: LARGE_VALUE }))));
}

test('a full table is not written as a run before its entries are committed', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 2 });
  await sendFailingBatch(node, ['lost', 'lost']);
  await node.world.advance(30_000);
  assert.equal(await node.files(), []);
  await node.produce(cycling(2, 1));
  assert.is(await node.read('k0'), '0,1 to 2');
});

test('a search that outlives a truncation does not trust what it learned before', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 16 });
  await node.produce(cycling(16, 16));
  const run = node.index().parts!.runs[0]!;
  const search = run.searchForward.bind(run);
  let resume = (): void => {};
  const paused = new Promise<void>((resolve) => (resume = resolve));
  run.searchForward = (...range) => paused.then(() => search(...range));

  // The condition on "a" is checked from memory up to offset 17, and the one on "k0" has to search the run.
  await sendFailingBatch(node, ['lost']);
  const logs = node.world.service.open({ name: 'app', mechanism: 'local', admin: true });
  const appending = appendIf(logs, { a: 16, k0: 1 });
  await node.world.advance(2_000);
  await node.produce([[{ key: 'a', value: 'v' }]]);
  resume();
  assert.not.match(await node.use(() => appending), 'stored');
  assert.is(await node.read('a'), '16 to 17');
});

test('a run that was made from other entries at the same positions is rebuilt', async () => {
  const [other, node] = [
    await KeyedNode.start({ tableRowsMax: 4 }),
    await KeyedNode.start({ tableRowsMax: 4 }),
  ];
  await other.produce(cycling(4, 1));
  await node.produce(cycling(4, 4));
  const [[otherPath], [path]] = [await other.files(), await node.files()];
  await node.continueIn(node.world.restart());
  const file = await node.world.disk.open(path!, 'write');
  const bytes = other.world.disk.contents(otherPath!);
  await file.write(bytes, 0, bytes.length, 0);
  await file.close();
  assert.is(await node.read('k3'), '3 to 4');
});

test('a retry gets its receipt while the disk is full', async () => {
  const node = await KeyedNode.start();
  assert.is(await node.appendIf({ a: 0 }, 7), 'stored at 0');
  await sendFailingBatch(node, ['lost']);
  await node.world.settle();
  assert.is(await node.appendIf({ b: 0 }, 8), 'STORAGE_FULL');
  assert.is(await node.appendIf({ a: 0 }, 7), 'duplicate of 0');
});

test('after a power cut at any step of writing and merging runs, reads agree with the log', async () => {
  for (let step = 1, isCut = true; isCut; step += 2) {
    const node = await KeyedNode.start({ tableRowsMax: 4 });
    await node.produce(cycling(12, 3));
    const { disk } = node.world;
    const client = await node.world.connect();
    isCut = false;
    void disk.haltAt(disk.operationCount + step).then(() => (isCut = true));
    client.sendProduce(LOG, buildBatch(cycling(4, 3).flat()));
    await node.world.settle();
    if (!isCut) disk.clearFaults();
    if (!isCut) assert.is((await node.files()).length, 1, 'four runs were merged');
    await node.continueIn(node.world.crash({ mode: 'power', keep: 'random' }));
    assert.match(await node.read('k1'), /^1,4,7,10( to 12|,13 to 16)$/, `cut at step ${step}`);
  }
});

for (const damage of ['deleted', 'cut short', 'overwritten in a batch header', 'overwritten in its head']) {
  test(`a build skips a segment that was ${damage}, and only requests that cover it fail`, async () => {
    const node = await KeyedNode.start({ tableRowsMax: 4 });
    await node.produce(cycling(12, 3, 'v'.repeat(300_000)));
    const { directory, parts } = node.replica().log;
    const { path, firstOffset } = parts.list.withOffset(5);
    assert.ok(firstOffset > 0 && parts.list.withOffset(9).path !== path);
    await node.continueIn(node.world.restart());
    assert.is(await node.read('absent'), ' to 12');

    const { disk } = node.world;
    const bytes = disk.contents(path);
    if (damage === 'deleted') disk.vanish(path);
    else if (damage === 'cut short') await (await disk.open(path, 'write')).truncate(400_000);
    else disk.corrupt(path, damage.endsWith('head') ? 20 : bytes.indexOf('SLB1', 300_000) + 20);
    for (const name of await disk.list(directory)) {
      if (name.endsWith('.idx') && path.includes(name.slice(0, -4))) disk.vanish(`${directory}/${name}`);
    }
    await node.setIndex(false);
    await node.setIndex(true);
    const isReadable = damage.endsWith('head');
    assert.is(await node.read('absent'), isReadable ? ' to 12' : 'DATA_LOSS');
    assert.is(await node.read('k2', { flags: FETCH_KEY_LAST }), '11 to 12');
    assert.is(await node.read('k1', { from: 9 }), '10 to 12');
  });
}

test('the status reports how far a build is', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 16, memoryBytes: 4_096 });
  node.world.disk.failNext('write', 'ENOSPC', /\.run/, Infinity);
  await node.produce(cycling(100, 30, 'v'.repeat(50_000)));
  const { keyIndex } = node.world.features;
  const [stalled] = keyIndex.stats();
  assert.ok(stalled!.indexedEnd > 0 && stalled!.indexedEnd < 100);
  assert.equal([stalled!.log, stalled!.committedEnd], [LOG, 100]);
  const note = /^the key index of orders cannot be built \(ENOSPC\): it has reached offset \d+ of 100$/;
  assert.match(keyIndexNotes({ keyIndex }).join(), note);
  node.world.disk.clearFaults();
  await node.world.advance(2_000);
  const [done] = keyIndex.stats();
  assert.equal([done!.indexedEnd, done!.records, done!.error], [100, 100, null]);
  assert.equal(keyIndexNotes({ keyIndex }), []);
});

test.run();
