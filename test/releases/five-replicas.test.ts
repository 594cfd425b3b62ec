// Five nodes of release 0.10, whose logs have three replicas, upgrade to an active version that gives them five.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, until } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';

const test = suite('releases/five-replicas');
test.after.each(endAll);

testEachRelease(
  test,
  'upgrade finalize states the disk space first, and only then do default logs grow',
  async ({ program }) => {
    const cluster = await TestCluster.start(5, { program });
    const [first] = cluster.nodes;
    const sidelog = (...args) => run([...args, '--to', first.address]);
    const replicasOf = async (log) =>
      (await first.ask((client) => client.logs.describe(log))).replicas.length;
    await first.ask(async (client) => {
      await client.logs.create('pinned');
      for (let i = 0; i < 10; i++) await client.produce('default', [{ value: Buffer.alloc(2 ** 19) }]);
    });
    await cluster.stopAll();
    for (const node of cluster.nodes) node.options = {};
    await cluster.startAll();
    await until(async () => (await sidelog('cluster', 'status')).code === 0);
    assert.is((await sidelog('log', 'alter', 'pinned', '--replication', '3')).code, 0);

    const asked = await sidelog('upgrade', 'finalize');
    assert.match(asked.stderr, /1 log will get 5 replicas instead of 3\. That needs 10(\.\d)? MiB more/);
    assert.equal([asked.code, await replicasOf('default')], [1, 3]);

    await until(async () => (await sidelog('upgrade', 'finalize', '--yes')).code === 0);
    await cluster.voters('default', 5);
    assert.is(await replicasOf('pinned'), 3);
  },
  ({ version }) => version === '0.10.0',
);

test.run();
