// Following a key in a cluster that still has nodes of release 0.5, which cannot wait for a key's records.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { checkRemoteFollowers, countReads } from '../features/key-index/remote-followers.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll } from '../support/sidecar.ts';
import { current, testEachRelease, withClient } from './release.ts';

const test = suite('releases/follow-key');

test.after.each(endAll);

async function checkMixedCluster(release) {
  const cluster = await TestCluster.start(3, { program: release.program });
  await cluster.nodes[0].ask((client) => client.logs.create('chat', { keyIndex: true, replication: 1 }));
  const holder = await cluster.leaderOf('chat');
  const upgraded = cluster.nodes.find((node) => node !== holder);
  await upgraded.end();
  upgraded.options = { program: current.program };
  await upgraded.start();
  await withClient(current, upgraded.address, (client) => checkRemoteFollowers(client, 'chat', holder));

  await withClient(current, holder.address, async (client) => {
    const before = await countReads(holder);
    const startedMs = performance.now();
    const received = client.followKey('chat', 'polled', { from: 'earliest' }).next();
    await sleep(1_000);
    await client.produce('chat', { key: 'polled', value: 'v' });
    assert.is(String((await received).value.value), 'v');
    const readCount = (await countReads(holder)) - before;
    assert.ok(readCount <= 3 + (performance.now() - startedMs) / 400, `the follower sent ${readCount} reads`);
  });
}

testEachRelease(
  test,
  'keys are followed without a busy loop through either build',
  checkMixedCluster,
  ({ version }) => version === '0.5.0',
);

test.run();
