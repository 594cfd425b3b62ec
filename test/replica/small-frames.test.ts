// Batches that were stored under a higher --max-batch, and clients whose frames are too small for them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { replicaOn, Story } from '../sim/story.ts';
import { records, sized, TestClient, valuesOf, World } from './support.ts';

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

test('so does a subscription through a node without a replica', async () => {
  const story = await new Story(4, { maxBatchBytes: 1 << 20 }).start();
  await story.create(story.nodes[0], 'orders');
  await story.pass(2);
  const edge = story.nodes.find((node) => replicaOn(node, 'orders') === null);
  for (const value of ['first', 'x'.repeat(500_000), 'last']) await story.produce(edge, 'orders', value);
  const settle = async () => {
    for (let turns = 0; turns < 20; turns++) {
      await story.pass(0.05);
      client.endTurn();
    }
  };
  // The simulator's own clients always take the largest frames.
  const config = { nodeName: edge.name, clusterId: Buffer.alloc(16), maxBatchBytes: MAX_BATCH };
  const world = { config, service: edge.service, clock: edge.clock, settle };
  const client = new TestClient(world, { name: 'tester', mechanism: 'local', admin: true });
  await client.hello(MAX_FRAME);
  const id = client.sendSubscribe('orders');
  await settle();
  const { bytes, end } = client.delivered(id);
  assert.equal([valuesOf(bytes), end.name, end.detail.limit], [['0:first'], 'BATCH_TOO_LARGE', MAX_FRAME]);
  assert.is(client.session.attachment.subscriptions.size, 0);
});

test.run();
