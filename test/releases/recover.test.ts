// `sidelog cluster recover` for a log that has lost two of its three nodes, in a cluster that release 0.8 founded.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { LogStatus } from '../../src/catalog/status.ts';
import type { ClusterStatus } from '../../src/node/cluster/report.ts';
import { type ClusterNode, TestCluster } from '../support/cluster.ts';
import { damageBatch, valuesOf } from '../support/damaged-files.ts';
import { endAll, run, until } from '../support/sidecar.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/recover');
test.after.each(endAll);

const VALUES = Array.from({ length: 30 }, (_, i) => `<record ${i}>`);
const RECOVER = ['cluster', 'recover', 'orders', '--json', '--to'];
const testWithVersion7 = (name, body) =>
  testEachRelease(test, name, body, ({ activeVersion }) => activeVersion === 7);

async function status({ address }: ClusterNode): Promise<ClusterStatus> {
  return (await (await fetch(`http://${address}/cluster`)).json()) as ClusterStatus;
}

async function replicasOf(node: ClusterNode, log = 'orders'): Promise<LogStatus['replicas']> {
  return (await status(node)).logs.find(({ name }) => name === log)!.replicas;
}

/** Returns the log's nodes once they are in sync. The cluster keeps its majority without two of them. */
async function holdersOf(cluster: TestCluster): Promise<ClusterNode[]> {
  const first = cluster.nodes[0]!;
  const isInSync = async (log: string, count: number): Promise<boolean> =>
    (await replicasOf(first, log)).filter(({ votes, behind }) => votes && behind === 0).length === count;
  await until(async () => (await isInSync('$cluster', 5)) && (await isInSync('orders', 3)), 60_000);
  const names = (await replicasOf(first)).map(({ node }) => node);
  return cluster.nodes.filter(({ name }) => names.includes(name));
}

async function kill(victims: readonly ClusterNode[], observer: ClusterNode): Promise<void> {
  await Promise.all(victims.map((node) => node.end('SIGKILL')));
  await until(async () => {
    const { catalogLeader, nodes } = await status(observer);
    return catalogLeader !== '' && nodes.filter(({ state }) => state === 'dead').length === victims.length;
  }, 60_000);
}

for (const version of [7, 8]) {
  testWithVersion7(`a damaged replica is recovered at active version ${version}`, async ({ program }) => {
    const cluster = await TestCluster.start(5, { program });
    await cluster.nodes[0]!.ask(async (client) => {
      await client.logs.create('orders', { replication: 3 });
      for (const value of VALUES) await client.produce('orders', { value });
    });
    const [survivor, ...victims] = await holdersOf(cluster);
    await cluster.stopAll();
    for (const node of cluster.nodes) node.options = {};
    await cluster.startAll();
    if (version === 8) await current.command(['upgrade', 'finalize', '--yes', '--to', survivor.address]);
    await holdersOf(cluster);
    await kill(victims, survivor);
    await survivor.end();
    damageBatch(survivor.dataDir, 'orders', VALUES[10]!, 'body');
    // A log without a leader delays readiness.
    survivor.spawn().stderr!.resume();
    await until(async () => {
      const signal = AbortSignal.timeout(500);
      await fetch(`http://${survivor.address}/v1/logs/orders/records?from=10`, { signal }).catch(() => null);
      const replicas = await replicasOf(survivor).catch(() => []);
      if (!replicas.some(({ fault }) => fault === 'damaged')) return false;
      return /--accept-loss/.test((await run([...RECOVER, survivor.address])).stderr);
    }, 30_000);
    const { removed } = JSON.parse(await current.command([...RECOVER, survivor.address, '--accept-loss']));
    assert.equal(
      removed.sort(),
      victims.map(({ name }) => name),
    );
    await survivor.ask(async (client) => {
      await client.produce('orders', { value: 'next' });
      assert.equal(await valuesOf(client, 'orders', 11), [...VALUES.slice(11), 'next']);
    });
  });
}

testWithVersion7("no node is removed if the server cannot recover a topic's head", async (release) => {
  const cluster = await TestCluster.start(5, { program: release.program });
  await release.command(['log', 'create', 'orders', '--partitions', '2', '--to', cluster.addresses[0]]);
  const [survivor, ...victims] = await holdersOf(cluster);
  await kill(victims, survivor);
  const { stderr } = await run([...RECOVER, survivor.address, '--accept-loss']);
  assert.not(
    (await replicasOf(survivor)).some(({ isRemoved }) => isRemoved),
    stderr,
  );
  assert.match(stderr, /nothing was changed.*upgrade/);
});

test.run();
