// Mirrors, forwards, fences and growing topics in a cluster, through failovers.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type ClusterNode, TestCluster } from '../../support/cluster.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { expectLiftedFence, mirrorFlags, PATIENCE_MS, Site } from './support.ts';

const test = suite('features/mirrors/clusters');
test.after.each(endAll);

function siteOf({ address, server }: ClusterNode): Site {
  return Object.assign(new Site(address), { server: server! });
}

/** Kills the log's leader, and returns its successor. */
async function failOver(cluster: TestCluster, log: string): Promise<Site> {
  await cluster.voters(log, 3);
  await (await cluster.leaderOf(log)).end('SIGKILL');
  return siteOf(await cluster.leaderOf(log));
}

async function untilClusterNote({ user }: Site, note: string): Promise<void> {
  await until(async () => (await user.run('cluster status')).stdout.includes(note));
}

test('a lifted fence and the note about missing records survive a failover', async () => {
  const hub = await Site.start();
  const cluster = await TestCluster.start(3, { args: () => [`--forward=default=sidelog://${hub.address}`] });
  const first = siteOf(cluster.nodes[0]!);
  for (const command of ['produce default a', 'forward wait default']) await first.user.lines(command);
  for (const command of ['log delete default', 'log create default']) await hub.user.lines(command);
  for (const command of ['produce default b', 'forward wait default']) await first.user.lines(command);
  await first.ask((client) => client.fence('default', 5));
  await first.user.lines('log unfence default');
  const successor = await failOver(cluster, 'default');
  await expectLiftedFence(successor, 5);
  const follower = siteOf(cluster.running.find(({ address }) => address !== successor.address)!);
  await untilClusterNote(follower, 'may lack records that were sent before offset 1');
  await follower.user.lines('forward dismiss default');
  assert.not.match((await successor.status()).notes.join(), 'may lack records');
});

test('cluster status on every node has the notes about mirrors, fences and partial coverage', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create events');
  await hub.append('events', 'a');
  const cluster = await TestCluster.start(3, { args: () => mirrorFlags(hub.address, 'events') });
  const site = siteOf(cluster.nodes[0]!);
  await site.expectValues('events', ['a']);
  for (const command of ['log create jobs --partitions 2', 'group create jobs.p0 mail'])
    await site.user.lines(command);
  await site.ask((client) => client.fence('default', 1));
  await hub.restart([`--forward=default=sidelog://${site.address}`]);
  for (const command of ['log delete events', 'log create events', 'produce default a'])
    await hub.user.lines(command);
  for (const note of ['the mirror events is held', 'the fence of default', 'the group mail covers only'])
    for (const node of cluster.nodes) await untilClusterNote(siteOf(node), note);
});

test('a topic grows, and copies its groups, while partition 0 has no leader', async () => {
  const cluster = await TestCluster.start(3);
  const { user } = siteOf(cluster.nodes[0]!);
  await user.lines('cluster status --wait 1m');
  let topic = '';
  // The cluster chooses the nodes, and only partition 0 may be on the one that stops.
  const [first, head] = await until(async () => {
    topic += 't';
    await user.lines(`log create ${topic} --partitions 2 --replication 1`);
    const nodes = await Promise.all(['.p0', '', '.p1'].map((suffix) => cluster.leaderOf(topic + suffix)));
    return nodes.lastIndexOf(nodes[0]!) === 0 && nodes;
  }, PATIENCE_MS);
  await user.lines(`group create ${topic} mail --attempts 7`);
  await first!.end();
  await siteOf(head!).user.lines(`log alter ${topic} --partitions 3`);
  assert.is((await siteOf(head!).user.json(`group show ${topic}.p2 mail`))[0]!['maxAttempts'], 7);
});

test.run();
