// A time to live counts the uses at every node.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll } from '../support/sidecar.ts';

const test = suite('cluster/expiry');
test.after.each(endAll);

test('a stream lives while it is read at a follower, and ends after that', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  await fetch(`http://${cluster.nodes[0]!.address}/v1/stream/short`, { method: 'PUT', headers: { 'Stream-TTL': '3' }, body: 'a' });
  const leader = await cluster.leaderOf('short');
  const url = `http://${cluster.nodes.find((node) => node !== leader)!.address}/v1/stream/short`;
  for (let i = 0; i < 16; i++) {
    await delay(500);
    assert.is(await (await fetch(`${url}?offset=-1`)).text(), 'a');
  }
  for (let i = 0; (await fetch(url, { method: 'HEAD' })).status !== 404; i++) {
    assert.ok(i < 60, 'it does not end');
    await delay(500);
  }
});

test.run();
