// Nodes that look for a cluster meet directories with records, two clusters, or one without a leader.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ClusterNode, TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, until } from '../support/sidecar.ts';

const test = suite('cluster/founding');
test.after.each(endAll);

const PATIENCE_MS = 30_000;

const valuesAt = async ({ address }) => (await run(['consume', 'default', '--to', address])).stdout;
const startAll = (nodes) => Promise.all(nodes.map((node) => node.start()));

async function fillAlone(node, value) {
  const alone = await serve({ dataDir: node.dataDir });
  await run(['produce', 'default', '--to', alone.address], { input: `${value}\n` });
  await alone.end();
  return JSON.parse(readFileSync(join(node.dataDir, 'node.json'), 'utf8'));
}

test('of three with the same flags the one with records founds; of two with records none does', async () => {
  const cluster = await TestCluster.prepare(3);
  const [first, second, third] = cluster.nodes;
  const { clusterId } = await fillAlone(first, 'of the first');
  await fillAlone(second, 'of the second');
  const started = startAll([first, third]);
  await second.says(/this node and [\d.:]+ have logs of their own/);
  second.wipe();
  await Promise.all([started, second.start()]);
  await until(async () => (await valuesAt(third)) === 'of the first\n', PATIENCE_MS);
  assert.is((await (await fetch(`http://${third.address}/cluster`)).json()).clusterId, clusterId);
});

test('a --join that leads to two clusters joins neither, and names both', async () => {
  const cluster = await TestCluster.prepare(3, { expect: 1 });
  const flags = ['--cluster-secret-file', cluster.secret];
  const two = cluster.nodes.slice(0, 2).map(({ name, address }) => new ClusterNode(name, address, flags));
  await startAll(two);
  await cluster.nodes[2].says(
    /different clusters, \w{32} at [\d.:]+ and \w{32} at [\d.:]+, so it joins none/,
  );
});

test('a wiped node beside a survivor without a majority says that the cluster is there', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  await Promise.all(cluster.nodes.slice(0, 2).map((node) => node.end('SIGKILL')));
  cluster.nodes[0].wipe();
  await cluster.nodes[0].says(/a cluster exists at [\d.:]+, but without a leader.*do not wipe the rest/);
  const { stderr } = await run(['cluster', 'remove', 'n2', '--to', cluster.nodes[2].address]);
  assert.match(stderr, /the cluster has no majority.*sidelog recover/);
});

test.run();
