// The number of replicas of a log that has no replication of its own.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, until } from '../support/sidecar.ts';

const test = suite('cluster/default-replication');
test.after.each(endAll);

const records = (count) => Array.from({ length: count }, (_, i) => ({ value: `r${i}` }));

test('five nodes keep every record if two are lost while a third restarts', async () => {
  const cluster = await TestCluster.start(5);
  await cluster.nodes[0].ask((client) => client.logs.create('orders'));
  await cluster.voters('orders', 5);
  const { replicas } = await cluster.nodes[0].ask((client) => client.logs.describe('orders'));
  const [first, second, restarting] = replicas.map(({ node }) =>
    cluster.nodes.find(({ name }) => name === node),
  );
  await restarting.end();
  await first.ask((client) => client.produce('orders', records(100)));
  await Promise.all([first.end('SIGKILL'), second.end('SIGKILL')]);
  await restarting.start();
  const read = () => restarting.ask((client) => client.fetch('orders', { from: 'earliest' }));
  await until(async () => (await read().catch(() => null))?.records.length === 100);
});

test('a cluster shrinks from five nodes to three, and its logs follow', async () => {
  const cluster = await TestCluster.start(5, { args: () => ['--leave-on-term'] });
  const [first] = cluster.nodes;
  await first.ask((client) => client.produce('default', records(10)));
  await cluster.voters('default', 5);
  for (const node of cluster.nodes.slice(3)) assert.is(await node.end(), 0);
  await until(async () => (await run(['cluster', 'status', '--to', first.address])).code === 0);
  const { replicas, committedEnd } = await first.ask((client) => client.logs.describe('default'));
  assert.equal([replicas.map(({ node }) => node).sort(), committedEnd], [['n1', 'n2', 'n3'], 10]);
});

test('settings that were written back on one node leave the log its replicas in a cluster', async () => {
  const cluster = await TestCluster.prepare(3, { expect: 1 });
  const [first, ...others] = cluster.nodes;
  await first.start();
  await first.ask(async ({ logs }) => {
    await logs.create('pinned', { replication: 1 });
    for (const log of ['default', 'pinned']) await logs.ensure(log, await logs.settings(log));
    await logs.create('copy', await logs.settings('default'));
  });
  await Promise.all(others.map((node) => node.start()));
  for (const log of ['default', 'copy']) await cluster.voters(log, 3);
  const asked = (log) => others[0].ask(async ({ logs }) => (await logs.settings(log)).replication);
  assert.equal([await asked('default'), await asked('pinned')], [0, 1]);
});

test('writing the settings back changes none of them, for any kind of log', async () => {
  const { address } = await serve();
  const kinds = {
    plain: {},
    volatile: { durability: 'interval', intervalMs: 50 },
    indexed: { keyIndex: true, idempotencyWindowMs: 5_000 },
    table: { compact: true, retainMs: 3_600_000 },
    buffer: { dropRead: true, budgetBytes: 2 ** 21, replication: 3 },
  };
  await withClient({ address }, async ({ logs }) => {
    for (const [log, given] of Object.entries(kinds)) {
      await logs.create(log, given);
      const before = await logs.settings(log);
      assert.is(before.replication, given.replication ?? (log === 'volatile' ? 1 : 0), log);
      await logs.ensure(log, before);
      assert.equal(await logs.settings(log), before, log);
    }
  });
});

test.run();
