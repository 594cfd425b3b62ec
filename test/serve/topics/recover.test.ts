// `sidelog cluster recover` for a grown log whose only replica is lost.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const test = suite('serve/topics/recover');
test.after.each(endAll);

test('the topic keeps its other partition and its budget, and partition 0 can be recreated', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const creator = new TopicUser(cluster.nodes[0]!.server!);
  // The topic's random series decides the node of partition 1, and this test needs the partitions on two nodes.
  const victim = await until(async () => {
    await creator.lines('log create orders --replication 1');
    const holder = await cluster.leaderOf('orders');
    await creator.lines('log alter orders --budget 1GiB --partitions 2 --yes');
    if ((await cluster.leaderOf('orders.p1')) !== holder) return holder;
    await creator.lines('log delete orders');
    return null;
  }, 60_000);
  const user = new TopicUser(cluster.nodes.find((node) => node !== victim)!.server!);
  await user.lines('produce orders.p1 kept');
  await victim.end('SIGKILL');
  await until(async () => /add --accept-loss/.test(await user.refusal('cluster recover orders.p0')), 60_000);
  await user.lines('cluster recover orders.p0 --accept-loss');
  assert.equal(await user.contents('orders'), [null, 'kept']);
  await user.lines('log alter orders --recreate-partition 0');
  assert.equal(await user.contents('orders'), ['', 'kept']);
  assert.is((await user.http('GET', 'logs/orders.p0'))['budgetBytes'], 1 << 30);
});

test.run();
