// One history: a node that is not the one its cluster expects stops acking, and no leftover directory stops a
// healthy cluster. With real processes; the rules themselves are tested in catalog/meeting.test.ts.
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { ClusterNode, TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/history');
test.after.each(endAll);

const PATIENCE_MS = 30_000;

const produce = (node, value) => node.ask((client) => client.produce('default', [{ value }]));
const valuesAt = async ({ address }) => (await run(['consume', 'default', '--to', address])).stdout;
const post = ({ address }) =>
  fetch(`http://${address}/v1/stream/default`, { method: 'POST', body: 'over HTTP' });
const killAll = (nodes) => Promise.all(nodes.map((node) => node.end('SIGKILL')));
const startAll = (nodes) => Promise.all(nodes.map((node) => node.start()));

async function whyUnready({ address }) {
  const { notReady } = await (await fetch(`http://${address}/status`)).json();
  return notReady ?? '';
}

const becomesUnready = (node, reason) => until(async () => reason.test(await whyUnready(node)), PATIENCE_MS);

function tryToProduce(node) {
  return connect({ address: node.address, connectTimeoutMs: 1000 })
    .then((client) =>
      client.produce('default', [{ value: 'x' }], { timeoutMs: 1000 }).finally(() => client.close()),
    )
    .then(
      () => 'acked',
      (error) => error.message,
    );
}

async function assertAcksNothing(node) {
  // On a busy machine, an attempt can time out before the node has given its reason.
  await until(async () => {
    const outcome = await tryToProduce(node);
    assert.is.not(outcome, 'acked');
    return /(accepts|takes) no writes|cannot accept this request/.test(outcome);
  }, PATIENCE_MS);
  assert.is((await post(node)).status, 503);
}

async function threeWithARecord(options) {
  const cluster = await TestCluster.start(3, options);
  await cluster.voters('default', 3);
  await produce(cluster.nodes[0], 'first');
  for (const node of cluster.nodes)
    await until(async () => (await valuesAt(node)) === 'first\n', PATIENCE_MS);
  return cluster;
}

function copyOf(dataDir) {
  const copy = join(temporaryFolder(), 'data');
  cpSync(dataDir, copy, { recursive: true, filter: (path) => !path.endsWith('.sock') });
  return copy;
}

test('a wiped first node gives way, remembers that, and is read out at another address', async () => {
  const cluster = await threeWithARecord();
  const [old, ...others] = cluster.nodes;
  await killAll(cluster.nodes);
  const wiped = new ClusterNode(old.name, old.address, ['--cluster-secret-file', cluster.secret]);
  await wiped.start();
  await produce(wiped, 'second history');
  await startAll(others);
  await becomesUnready(wiped, /has retired.*another address.*empty --data-dir and --join/);
  await assertAcksNothing(wiped);
  await produce(others[0], 'second');

  await wiped.end();
  await killAll(others);
  await wiped.start();
  assert.match(await whyUnready(wiped), 'has retired');
  await assertAcksNothing(wiped);
  await wiped.end();

  const elsewhere = await serve({ dataDir: wiped.dataDir, args: ['--cluster-secret-file', cluster.secret] });
  assert.is(await valuesAt(elsewhere), 'second history\n');
  await assertAcksNothing(elsewhere);
  await elsewhere.end();

  assert.is((await run(['recover', '--data-dir', wiped.dataDir, '--accept-loss'])).code, 0);
  await wiped.start();
  await produce(wiped, 'recovered');
});

test('a backup that is restored into one member acks nothing, also with certificates of one cluster', async () => {
  const cwd = temporaryFolder();
  await run(['certs', 'init', '--name', 'authority'], { cwd });
  for (const name of ['n1', 'n2', 'n3']) {
    await run(['certs', 'issue', 'server', name, '--host', '127.0.0.1'], { cwd });
  }
  const cluster = await threeWithARecord({ args: (number) => ['--tls-dir', join(cwd, `certs/n${number}`)] });
  const [node, other] = cluster.nodes;
  assert.is((await run(['backup', join(cwd, 'backup'), '--data-dir', node.dataDir])).code, 0);
  await node.end('SIGKILL');
  await produce(other, 'second');
  node.wipe();
  assert.is((await run(['restore', join(cwd, 'backup'), '--data-dir', node.dataDir])).code, 0);
  await node.start();
  // The start is over only when it has listened.
  const reason = await whyUnready(node);
  assert.match(reason, 'has retired', `the restored node is not fenced: ${reason || 'it is ready'}`);
  await assertAcksNothing(node);
  assert.is(await valuesAt(other), 'first\nsecond\n');
});

test('a restored node refuses writes while a former member without a leader calls it', async () => {
  const cluster = await threeWithARecord();
  const [node, caller] = cluster.nodes;
  const backup = join(temporaryFolder(), 'backup');
  assert.is((await run(['backup', backup, '--data-dir', node.dataDir])).code, 0);
  await killAll(cluster.nodes);
  node.wipe();
  assert.is((await run(['restore', backup, '--data-dir', node.dataDir])).code, 0);
  await node.start();
  const connected = await connect({ address: node.address });
  await connected.produce('default', [{ value: 'second' }]);

  const calling = caller.spawn();
  calling.stderr.resume();
  await becomesUnready(node, new RegExp(`${caller.name} at ${caller.address}`));
  await assertAcksNothing(node);
  const late = connected.produce('default', [{ value: 'x' }], { timeoutMs: 500 });
  assert.instance(await late.catch((error) => error), Error);
  await connected.close();
  assert.is(await valuesAt(node), 'first\nsecond\n');

  calling.kill('SIGKILL');
  await becomesUnready(node, /^$/);
  await produce(node, 'third');
  assert.is(await valuesAt(node), 'first\nsecond\nthird\n');
});

test('the former peers of a recovered node give way, and it does not', async () => {
  const cluster = await threeWithARecord();
  const [survivor, ...others] = cluster.nodes;
  await killAll(cluster.nodes);
  const { code, stderr } = await run(['recover', '--data-dir', survivor.dataDir, '--accept-loss']);
  assert.is(code, 0);
  assert.match(stderr, 'if n2, n3 still run, they stop serving');
  await survivor.start();
  await startAll(others);
  for (const node of others) await becomesUnready(node, /was recovered into a new cluster/);
  await assertAcksNothing(others[0]);
  await produce(survivor, 'second');
  // One that gave way is no cluster for a node that joins.
  await others[0].end();
  others[0].wipe();
  await others[0].start();
  await until(async () => (await valuesAt(others[0])) === 'first\nsecond\n', PATIENCE_MS);
});

test('a node that was replaced learns of it, and still knows when nobody is there to tell it', async () => {
  const cluster = await threeWithARecord();
  const node = cluster.nodes[2];
  await node.end();
  const oldDirectory = node.dataDir;
  node.wipe();
  await node.start();
  await cluster.voters('default', 3);
  await node.end();
  node.dataDir = oldDirectory;
  await node.start();
  await becomesUnready(node, /was removed from its cluster/);
  const all = [node, ...cluster.nodes.slice(0, 2)].map(({ address }) => address).join();
  assert.is(JSON.parse((await run(['cluster', 'status', '--to', all])).stdout).doubt, '');
  await node.end();
  await killAll(cluster.running);
  await node.start();
  assert.match(await whyUnready(node), 'was removed from its cluster');
  const { code, stderr } = await run(['log', 'list', '--to', node.address]);
  assert.is(code, 3);
  assert.match(stderr, /^sidelog: [\d.:]+: this node was removed[^\n]*--join [\d.:]+\n$/);
  await node.end();

  writeFileSync(join(oldDirectory, 'standing.json'), '{"state":"remo');
  await node.start();
  assert.match(await whyUnready(node), 'standing.json is damaged');
  await assertAcksNothing(node);
});

test('a first node that is set back to a snapshot from before it had peers gives way', async () => {
  const cluster = await TestCluster.prepare(3, { expect: 1 });
  const [first, ...others] = cluster.nodes;
  await first.start();
  await first.end();
  const snapshot = copyOf(first.dataDir);
  await first.start();
  await startAll(others);
  await produce(first, 'first');
  for (const node of others) await until(async () => (await whyUnready(node)) === '', PATIENCE_MS);
  await cluster.voters('default', 3);
  assert.is((await run(['cluster', 'status', '--wait', '30s', '--to', first.address])).code, 0);
  await killAll(cluster.nodes);
  first.dataDir = snapshot;
  await first.start();
  // Its catalog grows beyond the entries with which the others joined, and still lacks them.
  for (let i = 0; i < 12; i++) await first.ask((client) => client.logs.create(`log-${i}`));
  await startAll(others);
  await becomesUnready(first, /has retired/);
  await produce(others[0], 'second');
  assert.is(await valuesAt(others[1]), 'first\nsecond\n');
});

test('a leftover directory stops no cluster that was installed anew with its names and secret', async () => {
  const cluster = await TestCluster.prepare(3);
  const [first, second] = cluster.nodes;
  const flags = ['--cluster-secret-file', cluster.secret];
  // In a cluster of two the first one leads by itself.
  const leftover = new ClusterNode(first.name, first.address, flags);
  const learner = new ClusterNode(second.name, second.address, [...flags, '--join', first.address]);
  await startAll([leftover, learner]);
  await killAll([leftover, learner]);
  await startAll(cluster.nodes);
  await cluster.voters('default', 3);
  await serve({ dataDir: leftover.dataDir, args: [...flags, '--node-name', first.name] });
  await until(() => second.log.includes('called by a node with another history'), PATIENCE_MS);
  await produce(second, 'new');
  for (const node of cluster.nodes) assert.not.match(node.log, 'out of service');
});

test('a cluster with another secret is no evidence', async () => {
  const cluster = await threeWithARecord();
  const [old] = cluster.nodes;
  await old.end('SIGKILL');
  const secret = join(temporaryFolder(), 'secret');
  writeFileSync(secret, '7a'.repeat(32));
  const alone = new ClusterNode(old.name, old.address, ['--cluster-secret-file', secret]);
  await (await serve({ dataDir: alone.dataDir })).end();
  await alone.start();
  await until(() => alone.log.includes('different cluster secrets'), PATIENCE_MS);
  await produce(alone, 'its own');
  assert.is(await whyUnready(alone), '');
});

test.run();
