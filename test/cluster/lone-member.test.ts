// A node that already has a cluster of its own, and whose --join leads to another.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { judgeOtherCluster } from '../../src/catalog/other-cluster.ts';
import { keepIdentity, readIdentity } from '../../src/node/identity.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { ClusterNode, TestCluster } from '../support/cluster.ts';
import { endAll, freeAddress, run, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/lone-member');
test.after.each(endAll);

const clusterIdOf = (node) =>
  node.ask((client) => client.describeCluster()).then(({ clusterId }) => clusterId);
const append = (node, value) =>
  fetch(`http://${node.address}/v1/logs/default/records`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ value }),
  });
const valuesAt = async (node) => (await run(['consume', 'default', '--to', node.address])).stdout;

/** Returns nodes that have each run alone with the same secret, and are stopped. */
async function loneNodes(count, args = []) {
  const { secret } = await TestCluster.prepare(1);
  const create = async (_, i) => {
    const node = new ClusterNode(`n${i + 1}`, await freeAddress(), [
      '--cluster-secret-file',
      secret,
      ...args,
    ]);
    await node.start();
    await node.end();
    return node;
  };
  return Promise.all(Array.from({ length: count }, create));
}

async function untilTogether(nodes) {
  await until(async () => {
    const ids = await Promise.all(nodes.map((node) => clusterIdOf(node).catch(() => node.name)));
    return new Set(ids).size === 1;
  });
}

test('of two sole members, never both join the other, and one does if either is empty', () => {
  for (const [isEmptyA, isEmptyB] of [
    [true, true],
    [true, false],
    [false, true],
    [false, false],
  ]) {
    const verdict = (clusterId, isEmpty, other, mayYield) =>
      judgeOtherCluster({ clusterId, isEmpty, formerClusterIds: [] }, { clusterId: other, mayYield });
    const verdicts = [verdict('a', isEmptyA, 'b', isEmptyB), verdict('b', isEmptyB, 'a', isEmptyA)];
    assert.equal(verdicts.sort(), [isEmptyA || isEmptyB ? 'join' : 'refuse-writes', 'refuse-writes']);
  }
});

test('an empty node joins before it is ready, also with a forward and a push', async () => {
  const args = ['--forward', 'out=http://127.0.0.1:1/', '--push', 'jobs/mail=http://127.0.0.1:1/'];
  const [first, second] = await loneNodes(2, args);
  await first.start();
  await second.start(['--join', first.address]);
  assert.is(await clusterIdOf(second), await clusterIdOf(first));
  assert.ok((await append(second, 'a')).ok);
  assert.is(await valuesAt(first), 'a\n');
});

test('a running empty node joins a cluster that responds later, and still stops in order', async () => {
  const [first, second] = await loneNodes(2);
  await second.start(['--join', first.address]);
  await first.start();
  await untilTogether([first, second]);
  await until(() => second.log.includes('serving again'));
  assert.is(await second.end(), 0);
});

test('three empty nodes that name each other become one cluster', async () => {
  const nodes = await loneNodes(3);
  const addresses = nodes.map(({ address }) => address).join();
  await Promise.all(nodes.map((node) => node.start(['--join', addresses])));
  await untilTogether(nodes);
});

for (const [what, store] of [
  ['a record', (client) => client.produce('default', [{ value: 'mine' }])],
  ['a position', (client) => client.positions.put('default', 'reader', 0)],
  ['a group', (client) => client.groups.create('default', 'workers')],
  ['a log', (client) => client.logs.create('orders')],
]) {
  test(`a node with ${what} refuses writes, also while the other cluster is down`, async () => {
    const [first, second] = await loneNodes(2);
    await Promise.all([first.start(), second.start()]);
    await second.ask(store);
    await second.end();
    await second.start(['--join', first.address]);
    assert.match(await (await append(second, 'lost')).text(), /--join leads to cluster .* empty --data-dir/);
    await first.end();
    assert.is((await fetch(`http://${second.address}/readyz`)).status, 503);
    assert.is(await valuesAt(second), what === 'a record' ? 'mine\n' : '');
  });
}

test('a node with records accepts writes again once an empty one has joined it', async () => {
  const [first, second] = await loneNodes(2);
  await first.start(['--join', second.address]);
  assert.ok((await append(first, 'a')).ok);
  await second.start(['--join', first.address]);
  await until(async () => (await append(first, 'b')).ok);
  await until(async () => (await valuesAt(second)) === 'a\nb\n');
});

test('a backup that is restored at a new address refuses writes', async () => {
  const [first, second] = await loneNodes(2);
  await first.start();
  assert.ok((await append(first, 'a')).ok);
  const backup = join(temporaryFolder(), 'backup');
  assert.is((await run(['backup', backup, '--data-dir', first.dataDir])).code, 0);
  second.wipe();
  assert.is((await run(['restore', backup, '--data-dir', second.dataDir])).code, 0);
  await second.start(['--join', first.address]);
  assert.match(await (await append(second, 'lost')).text(), '--join leads to cluster');
});

test('the conflict is logged once, although several nodes of the other cluster respond', async () => {
  const cluster = await TestCluster.start(3);
  const lone = new ClusterNode('n4', await freeAddress(), ['--cluster-secret-file', cluster.secret]);
  await lone.start();
  assert.ok((await append(lone, 'mine')).ok);
  await lone.end();
  await lone.start(['--join', cluster.addresses.join()]);
  await sleep(4_000);
  assert.is(lone.log.match(/"join leads to another cluster"/g).length, 1);
});

test('a recovered node continues beside its former cluster', async () => {
  const cluster = await TestCluster.start(3);
  const [first, second] = cluster.nodes;
  assert.ok((await append(first, 'a')).ok);
  await first.end();
  assert.is((await run(['recover', '--data-dir', first.dataDir, '--accept-loss'])).code, 0);
  const moved = new ClusterNode('n1', await freeAddress(), ['--cluster-secret-file', cluster.secret]);
  moved.dataDir = first.dataDir;
  await moved.start(['--join', second.address]);
  assert.ok((await append(moved, 'b')).ok);
});

test('a node that was killed while it discarded its cluster finishes that, and joins', async () => {
  const [first, second] = await loneNodes(2);
  const disk = new NodeDisk(second.dataDir, 'heap');
  await keepIdentity(disk, { ...(await readIdentity(disk)), isDiscarding: true });
  await first.start();
  await second.start(['--join', first.address]);
  assert.is(await clusterIdOf(second), await clusterIdOf(first));
  assert.not.match(second.log, 'joining another cluster');
});

test('a node that has stored records since an interrupted discard keeps them', async () => {
  const [node] = await loneNodes(1);
  await node.start();
  assert.ok((await append(node, 'a')).ok);
  await node.end();
  // Release 0.10 keeps this mark, but ignores it.
  const disk = new NodeDisk(node.dataDir, 'heap');
  await keepIdentity(disk, { ...(await readIdentity(disk)), isDiscarding: true });
  await node.start();
  const response = await fetch(`http://${node.address}/v1/logs/default/records?from=earliest`);
  assert.equal(
    (await response.json()).records.map(({ value }) => value),
    ['a'],
  );
  assert.not.ok((await readIdentity(disk)).isDiscarding);
});

test.run();
