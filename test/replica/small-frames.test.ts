// Batches that were stored under a higher --max-batch, and clients whose frames are too small for them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { records, sized, valuesOf, World } from './support.ts';

const test = suite('replica/small frames');
const MAX_BATCH = 64 * 1024;
const MAX_FRAME = MAX_BATCH + 8192;

async function begin() {
  const before = await World.start();
  const writer = await before.connect();
  for (const batch of [records('first'), sized(500_000), records('last')]) {
    await writer.produce('default', batch);
  }
  const world = await before.restart({ maxBatchBytes: MAX_BATCH });
  return { world, client: await world.connect({}, MAX_FRAME) };
}

test('a FETCH of such a batch is refused, and the connection reads on', async () => {
  const { world, client } = await begin();
  const { code, error } = await client.fetch('default', { value: 1 });
  assert.equal([code, error.detail.limit], ['BATCH_TOO_LARGE', MAX_FRAME]);
  assert.equal(valuesOf((await client.fetch('default', { value: 2 })).value.batches), ['2:last']);
  const [, advised] = /max_frame of at least (\d+)/.exec(error.message);
  const roomy = await world.connect({}, Number(advised));
  assert.is((await roomy.fetch('default', { value: 1 })).code, 'OK');
});

test('a subscription ends before such a batch, and skips nothing', async () => {
  const { world, client } = await begin();
  const id = client.sendSubscribe('default');
  await world.settle();
  await client.produce('default', records('later'));
  const { bytes, end } = client.delivered(id);
  assert.equal([valuesOf(bytes), end.name], [['0:first'], 'BATCH_TOO_LARGE']);
  assert.is(world.node.directory.find('default').here.replica.readers.count, 0);
});

test.run();
