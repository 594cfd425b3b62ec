// readTable on three real nodes: a failover, and a pass that overtakes a reader.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { Cache, HOUR_MS, write } from './support.ts';

const test = suite('client/compaction/passes');
test.after(endAll);

const LOG = 'customers';

test('readers end with the right table after a failover and a pass', async () => {
  const cluster = await TestCluster.start(3);
  const admin = await connect(cluster.addresses);
  await admin.logs.create(LOG, { compact: true, retainMs: HOUR_MS });
  await cluster.voters(LOG, 3);
  await write(admin, LOG, 'erased=1', 'kept=1');
  const leader = await cluster.leaderOf(LOG);
  const others = cluster.addresses.filter((address) => address !== leader.address);
  const client = await connect([leader.address, ...others]);
  const direct = await connect({ address: others, direct: true });
  const [slow, spread] = [new Cache(client, LOG), new Cache(direct, LOG)];
  for (const cache of [slow, spread]) assert.is(await cache.until(), 'reset erased=1 kept=1 caughtUp');
  const { checkpoint } = slow;

  await leader.end('SIGKILL');
  await admin.produce(LOG, { key: 'kept', value: '2' }, { idempotencyKey: 'failover' });
  for (const cache of [slow, spread]) assert.is(await cache.next(), 'kept=2');
  spread.reader.close();

  // These records exceed the credit of the reader that has stopped reading, so it never receives the tombstone.
  for (let i = 0; i < 12; i++) await admin.produce(LOG, { key: 'erased', value: Buffer.alloc(512 * 1024) });
  await write(admin, LOG, 'erased');
  const { committedEnd } = await admin.fetch(LOG, { from: 'next' });
  await admin.logs.alter(LOG, { retainMs: 1_000 });
  await until(async () => (await client.fetch(LOG, { from: 'next' })).logStart >= committedEnd, 90_000);
  await admin.logs.alter(LOG, { retainMs: HOUR_MS });

  // One of these nodes is a follower, which must pass the client's feature bit on.
  for (const node of cluster.running) {
    assert.ok((await node.ask(({ logs }) => logs.compaction(LOG))).tableStart! >= committedEnd, node.name);
  }
  const stale = new Cache(client, LOG, { checkpoint });
  for (const cache of [slow, stale]) {
    assert.match(await cache.until(), /^(erased=\0+ )*(reset (kept=2\* )*)+caughtUp$/);
    assert.equal([...cache.table], [['kept', '2']]);
  }
  const { value: followed } = await client.followKey(LOG, 'kept', { from: 'earliest' }).next();
  const reads = [
    await client.fetch(LOG),
    await client.fetchKey(LOG, 'kept', { last: true }),
    await client.fetchKey(LOG, 'kept', { from: 'earliest' }),
  ];
  assert.equal([followed!.copy, ...reads.map(({ records }) => records[0]!.copy)], [true, true, true, true]);
  await Promise.all([admin.close(), client.close(), direct.close()]);
});

test.run();
