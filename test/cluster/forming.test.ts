// How real sidecars become a cluster, by nothing but their flags, and what a first start never does.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { endAll, exitOf, run, serve, skipUnless, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';
import { ClusterNode, TestCluster } from '../support/cluster.ts';

const test = suite('cluster/forming');
test.after.each(endAll);

async function clusterIdOf(node: ClusterNode): Promise<string> {
  return (await node.ask((client) => client.describeCluster())).clusterId;
}

async function valuesOf(node: ClusterNode, log: string): Promise<string[]> {
  return node.ask(async (client) => {
    const { records } = await client.fetch(log, { from: 'earliest' });
    return records.map(({ value }) => String(value));
  });
}

test('three nodes with the same flags become one cluster, and each log gets three copies by itself', async () => {
  const cluster = await TestCluster.start(3);
  const ids = await Promise.all(cluster.nodes.map(clusterIdOf));
  assert.is(new Set(ids).size, 1);
  await cluster.voters('default', 3);
  await cluster.nodes[1]!.ask((client) => client.logs.create('orders'));
  const leader = await cluster.leaderOf('orders');
  await leader.ask((client) => client.produce('orders', { value: 'one' }));

  // A wiped node that is started with its old flags joins; it does not begin a second history at a known address.
  const wiped = cluster.nodes.find((node) => node !== leader)!;
  await wiped.end('SIGKILL');
  wiped.wipe();
  await wiped.start();
  assert.is(await clusterIdOf(wiped), ids[0]);

  // All are stopped: the next start needs nobody to say who they are.
  await Promise.all(cluster.nodes.map((node) => node.end('SIGKILL')));
  await Promise.all(cluster.nodes.map((node) => node.start()));
  assert.equal(await valuesOf(await cluster.leaderOf('orders'), 'orders'), ['one']);
  await Promise.all(cluster.nodes.map((node) => node.end()));
});

test('the first node of a cluster that grew loses its disk, and begins no second history with its old flags', async () => {
  const { nodes, secret } = await TestCluster.prepare(3);
  const [first, ...others] = nodes.map(({ name, address }) => new ClusterNode(name, address, ['--cluster-secret-file', secret])) as [ClusterNode, ClusterNode, ClusterNode];
  await first.start();
  await first.ask((client) => client.produce('default', { value: 'one' }));
  await Promise.all(others.map((node) => node.start(['--join', first.address])));
  await until(async () => (await run(['cluster', 'status', '--to', first.address])).stdout.match(/"copies":3/g)?.length === 2, 30_000);
  await first.end('SIGKILL');
  first.wipe();
  await first.says(/a cluster expects one of its nodes at this address.*--join/);
  await first.says(/a cluster expects one of its nodes/, ['--join', first.address, '--bootstrap-expect', '1']);
  await first.start(['--join', others[0].address]);
  await until(async () => (await valuesOf(first, 'default')).join() === 'one');
});

test('the very first record of a cluster of three has several copies', async () => {
  const { nodes } = await TestCluster.prepare(3, { args: (number) => ['--zone', `z${number}`] });
  const acks = await Promise.all(nodes.map(async (node) => {
    await node.start();
    return until(() => node.ask((client) => client.produce('default', { value: 'first' })).catch(() => null), 30_000);
  }));
  assert.equal(acks.map(({ copies }) => copies > 1), [true, true, true]);
  assert.equal((await nodes[0]!.ask((client) => client.describeCluster())).nodes.map(({ zone }) => zone).sort(), ['z1', 'z2', 'z3']);
});

test('one name for all nodes is enough, and all may come back under other addresses, as pods do', async () => {
  if (!skipUnless(spawnSync('unshare', ['--mount', 'true']).status === 0, 'names: unshare is not permitted')) return;
  const cluster = await TestCluster.prepare(1);
  const port = cluster.nodes[0]!.address.split(':')[1]!;
  const folder = temporaryFolder();
  const hosts = join(folder, 'hosts');
  const flags = ['--cluster-secret-file', cluster.secret, '--join', `logs.test:${port}`, '--bootstrap-expect', '3'];
  const start = async (subnet: string): Promise<void> => {
    writeFileSync(hosts, [1, 2, 3].map((n) => `${subnet}.${n} logs.test n${n}.logs.test\n`).join(''));
    await Promise.all([1, 2, 3].map((n) => serve({
      dataDir: join(folder, `n${n}`), listen: `${subnet}.${n}:${port}`, hosts, args: ['--node-name', `n${n}`, '--advertise', `n${n}.logs.test:${port}`, ...flags],
    })));
    await until(async () => (await run(['members', '--to', `${subnet}.1:${port}`])).stdout.match(/ alive /g)?.length === 3, 20_000);
  };
  await start('127.0.1');
  await endAll();
  await start('127.0.2');
  await until(async () => (await run(['cluster', 'status', '--to', `127.0.2.3:${port}`])).stdout.match(/"copies":3/g)?.length === 2, 30_000);
  await endAll();
});

test('each node loses its disk, one after the other and again: three healthy copies are left, with every record', async () => {
  const cluster = await TestCluster.start(3);
  const isWhole = async (node: ClusterNode): Promise<boolean> => {
    const { stdout } = await run(['cluster', 'status', '--to', node.address]);
    const { nodes, logs } = JSON.parse(stdout || '{"logs":[]}') as { nodes: unknown[]; logs: { problem: string; copies: number }[] };
    return logs.length > 0 && nodes.length === 3 && logs.every(({ problem, copies }) => problem === '' && copies === 3);
  };
  const records: string[] = [];
  for (let round = 0; round < 10; round++) {
    const node = cluster.nodes[round % 3]!;
    await until(() => isWhole(cluster.nodes.find((other) => other !== node)!), 30_000);
    records.push(`${records.length}`);
    const client = await connect(cluster.nodes.map(({ address }) => address));
    client.producer('default', { name: 'test' }).append({ value: records.at(-1)! });
    await client.close();
    await node.end('SIGKILL');
    node.wipe();
    await node.start();
  }
  await until(() => isWhole(cluster.nodes[0]!), 30_000);
  for (const node of cluster.nodes) assert.equal(await valuesOf(node, 'default'), records);
  await endAll();
});

test('a single node with records grows to three, and its records outlive it', async () => {
  const cluster = await TestCluster.prepare(3, { expect: 1 });
  const [first, second, third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  // Without a secret it takes no peers. With one, what it has becomes part of the cluster.
  const alone = await serve({ dataDir: first.dataDir, listen: first.address });
  assert.is((await run(['produce', 'default', '--to', first.address], { input: 'a\nb\n' })).code, 0);
  await alone.end();
  await first.start();
  await Promise.all([second.start(), third.start()]);
  await cluster.voters('default', 3);
  await first.end('SIGKILL');
  const leader = await cluster.leaderOf('default', [second, third]);
  assert.equal(await valuesOf(leader, 'default'), ['a', 'b']);
  await Promise.all([second.end(), third.end()]);
});

test('a node without a cluster to join waits, says what is missing, and serves nobody', async () => {
  const cluster = await TestCluster.prepare(3);
  const [first] = cluster.nodes;
  const starting = first!.start();
  starting.catch(() => {});
  await until(() => fetch(`http://${first!.address}/livez`).then(({ ok }) => ok, () => false));
  assert.is((await fetch(`http://${first!.address}/readyz`)).status, 503);
  const refused = await run(['log', 'list', '--to', first!.address, '--timeout', '1s']);
  assert.is.not(refused.code, 0);
  for (const command of [['status'], ['cluster', 'status'], ['members']]) {
    assert.match((await run([...command, '--to', first!.address])).stderr, /not ready: it is in no cluster yet/);
  }
  await endAll();
});

test('a second node of the same name is told so at once, and ends in order while it waits', async () => {
  const { nodes, secret } = await TestCluster.prepare(2, { expect: 1 });
  const [first, second] = nodes as [ClusterNode, ClusterNode];
  await first.start();
  const args = ['--data-dir', second.dataDir, '--listen', second.address, '--cluster-secret-file', secret, '--join', first.address, '--node-name', 'n1'];
  const waiting = spawnSidelog(['serve', ...args]);
  let output = '';
  waiting.stderr!.on('data', (chunk: Buffer) => (output += chunk.toString('utf8')));
  await until(() => output.includes('another node is called n1: give each a --node-name of its own'));
  assert.match((await run(['status', '--to', second.address])).stderr, /not ready: .*another node is called n1/);
  waiting.kill('SIGTERM');
  assert.is(await exitOf(waiting), 0);
  await first.end();
});

test('a node with logs of its own joins no other cluster, and a member does not start without what others know it by', async () => {
  const cluster = await TestCluster.prepare(2, { expect: 1 });
  const [first, second] = cluster.nodes as [ClusterNode, ClusterNode];
  await first.start();
  const alone = await serve({ dataDir: second.dataDir, listen: second.address });
  assert.is((await run(['produce', 'default', '--to', second.address], { input: 'a\n' })).code, 0);
  await alone.end();
  await second.says(/has logs \(default\), which would not be part of the cluster/);

  // An empty log is what a first start without --join leaves.
  second.wipe();
  await (await serve({ dataDir: second.dataDir, listen: second.address })).end();
  await second.start();
  assert.is(await clusterIdOf(second), await clusterIdOf(first));
  await second.end();
  const { code, stderr } = await run(['serve', '--data-dir', second.dataDir, '--listen', second.address]);
  assert.is(code, 2);
  assert.match(stderr, /belongs to a cluster: give what its nodes know each other by/);
  await first.end();
});

test('nodes that cannot know each other are told what they need, before anything is written', async () => {
  const dataDir = `${temporaryFolder()}/data`;
  const { code, stderr } = await run(['serve', '--data-dir', dataDir, '--listen', '127.0.0.1:0', '--join', '127.0.0.1:1']);
  assert.is(code, 2);
  assert.match(stderr, /--cluster-secret-file/);
});

test.run();
