// Compaction with old batches, damage, budgets and full disks.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BatchBuilder } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Compression } from '../../../src/wire/ops.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { LOG } from '../key-index/support.ts';
import { CompactedNode, EXPIRY_MS, RETAIN_MS } from './support.ts';

const test = suite('compaction: faults');

const MIB = 1024 * 1024;
const LARGE = 'v'.repeat(50_000);

/** Writes large values to the keys that `keyOf` returns until the log refuses one. Returns the number of writes. */
async function fill(node: CompactedNode, keyOf: (count: number) => string): Promise<number> {
  for (let count = 0; ; count++) {
    const isStored = await node.write(`${keyOf(count)}=${LARGE}`).then(
      () => true,
      ({ code }) => void assert.is(code, 'STORAGE_FULL'),
    );
    if (!isStored) return count;
    if (count % 20 === 0) await node.world.advance(50);
  }
}

test('compressed records are copied unpacked, and a batch that cannot be unpacked has no keys', async () => {
  const node = await CompactedNode.startPlain();
  const { keyed, world } = node;
  await keyed.use((logs) => logs.alter({ log: LOG }, { keyIndex: false, compressions: 3 }));
  for (const isBroken of [false, true]) {
    const builder = new BatchBuilder();
    for (const value of ['1', '2', '3']) builder.add({ key: isBroken ? 'broken' : 'a', value });
    const packed = isBroken ? Buffer.from('no gzip') : gzipSync(builder.records());
    const batch = builder.finish(
      {},
      { compression: Compression.GZIP, rawLen: builder.records().length, packed },
    );
    await keyed.use((logs) => logs.append({ log: LOG }, { batch, note: NO_NOTE, expectedOffset: NONE }));
  }
  keyed.isClockStopped = true;
  await keyed.use((logs) =>
    logs.alter({ log: LOG }, { compressions: 1, compact: true, retainMs: RETAIN_MS }),
  );
  // A real thread unpacks the batches, so the test cannot tell after how many ticks the pass ends.
  while (keyed.replica().logStart === 0) await world.advance(1_000);
  assert.is(await node.contents(), 'a=3*');
  assert.is((await node.describe()).keylessExpired, 3);
});

test('a damaged record stops compaction with an alert, and nothing is trimmed until it is readable', async () => {
  const node = await CompactedNode.start();
  await node.write('precious=only-value');
  for (let i = 0; i < 30; i++) await node.write(`a=${LARGE}`);
  await node.write('a');
  await node.continueIn(node.world.restart());
  const { disk } = node.world;
  await node.pass(2_000);
  const { directory } = node.keyed.replica().log;
  const paths = (await disk.list(directory))
    .map((name) => `${directory}/${name}`)
    .filter((path) => !path.endsWith('keys'));
  const path = paths.find((one) => Buffer.from(disk.contents(one)).includes('only-value'))!;
  const position = Buffer.from(disk.contents(path)).indexOf('only-value');
  disk.corrupt(path, position);
  await node.pass(4 * EXPIRY_MS);
  assert.is(node.keyed.replica().logStart, 0);
  assert.match((await node.describe()).failure, /checksum/);
  assert.is(node.events('compaction stopped').length, 1);
});

test('a log at its budget is compacted although less than half of it is garbage', async () => {
  const node = await CompactedNode.start();
  await node.keyed.use((logs) => logs.alter({ log: LOG }, { budgetBytes: 4 * MIB }));
  const count = await fill(node, (written) => `k${written % 55}`);
  assert.ok(count > 70 && count < 100);
  await node.pass(EXPIRY_MS + 10_000);
  assert.is((await node.table()).size, 55);
  await node.write('k0=new');
});

test('a full disk recovers, although the oldest segments are entirely live', async () => {
  const options = { reserveBytes: 200_000, maxBatchBytes: 65_536, diskOptions: { totalBytes: 12 * MIB } };
  const node = await CompactedNode.start({}, options);
  await node.pass(2_000);
  await fill(node, (written) => (written < 80 ? `live${written}` : 'hot'));
  await node.pass(EXPIRY_MS + 30_000);
  assert.is((await node.describe()).failure, '');
  assert.is((await node.records()).length, 81);
  await node.write(`hot=${LARGE}`);
});

test.run();
