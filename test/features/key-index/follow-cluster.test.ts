// Followers of keys on a cluster of real processes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { TestCluster } from '../../support/cluster.ts';
import { endAll } from '../../support/sidecar.ts';
import { checkRemoteFollowers } from './remote-followers.ts';

const test = suite('features/key-index/follow-cluster');
let cluster: TestCluster;

test.before(async () => {
  cluster = await TestCluster.start(3);
});
test.after(endAll);

test('followers at a node without a replica wait there, and survive a trim and a kill', async () => {
  await cluster.nodes[0]!.ask((client) => client.logs.create('single', { keyIndex: true, replication: 1 }));
  const holder = await cluster.leaderOf('single');
  const other = cluster.nodes.find((node) => node !== holder)!;
  await other.ask((client) => checkRemoteFollowers(client, 'single', holder));
});

test('a follower at each node gets every record once although the leader is killed', async () => {
  const { addresses } = cluster;
  const clients = await Promise.all(
    addresses.map((_, i) => connect([...addresses.slice(i), ...addresses.slice(0, i)])),
  );
  try {
    await clients[0]!.logs.create('chat', { keyIndex: true, replication: 3 });
    await cluster.voters('chat', 3);
    const followers = clients.map((client) => client.followKey('chat', 'a'));
    for (let i = 0; i < 10; i++) {
      const received = Promise.all(followers.map((follower) => follower.next()));
      if (i === 5) await (await cluster.leaderOf('chat')).end('SIGKILL');
      const records = ['a', 'b'].map((key) => ({ key, value: key + i }));
      await clients[0]!.produce('chat', records, { idempotencyKey: `append-${i}` });
      for (const { value } of await received) assert.is(String(value!.value), `a${i}`);
    }
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
});

test.run();
