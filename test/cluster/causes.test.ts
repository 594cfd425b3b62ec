// Mistakes of an ordinary day, on real nodes: each is named in its own words by the commands that people ask.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { ClusterStatus } from '../../src/node/cluster/report.ts';
import { proxyTo } from '../support/proxy.ts';
import { ClusterNode, TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/causes');
test.after.each(endAll);

const WAIT_MS = 60_000;

async function whenWell({ address }: ClusterNode): Promise<ClusterStatus> {
  const { code, stdout, stderr } = await run(['cluster', 'status', '--wait', '--to', address]);
  assert.is(code, 0, stderr);
  return JSON.parse(stdout);
}

function says(args: string[], words: RegExp) {
  return until(async () => {
    const { stdout, stderr } = await run(args);
    return words.test(stdout + stderr) && stdout + stderr;
  }, WAIT_MS);
}

test('a single node says what it is', async () => {
  const { address } = await serve();
  const { code, stdout } = await run(['cluster', 'status', '--wait', '5s', '--to', address]);
  assert.equal([code, JSON.parse(stdout).isSingleNode], [0, true]);
});

test('a wrong secret and port 0 are named, and the node that was there runs on', async () => {
  const { nodes, secret } = await TestCluster.prepare(2);
  const first = new ClusterNode('n1', nodes[0].address, ['--cluster-secret-file', secret]);
  await first.start();
  const { address, dataDir } = nodes[1];
  const joins = [
    'serve',
    '--node-name',
    'n2',
    '--data-dir',
    dataDir,
    '--listen',
    address,
    '--join',
    first.address,
  ];
  const refused = await run([...joins, '--cluster-secret-file', secret, '--advertise', '127.0.0.1:0']);
  assert.match(refused.stderr, /--advertise 127.0.0.1:0: no node can be reached there/);
  const other = join(temporaryFolder(), 'secret');
  writeFileSync(other, '7f'.repeat(32));
  spawnSidelog([...joins, '--cluster-secret-file', other]);
  assert.not.match(await says(['status', '--to', address], /different cluster secrets/), 'bootstrap-expect');
  assert.is((await whenWell(first)).nodes.length, 1);
});

test('swapped volumes and a setting that differs are notes; a stopped node is a problem', async () => {
  const cluster = await TestCluster.start(3, { args: (n) => (n === 3 ? ['--max-batch', '3MiB'] : []) });
  const [n1, n2, n3] = cluster.nodes;
  await whenWell(n3);
  await n3.ask((client) => client.logs.create('single', { replication: 1 }));
  const host = await cluster.leaderOf('single');
  const dryRun = await run(['cluster', 'remove', host.name, '--dry-run', '--to', n3.address]);
  assert.is(dryRun.code, 1);
  assert.match(dryRun.stderr, /default: in sync on n\d, n\d.*has the only vote of single/s);
  await until(() => /a setting differs.*--max-batch/.test(n3.log), WAIT_MS);

  await n1.end();
  const waited = await run(['cluster', 'status', '--wait', '1s', '--to', n3.address]);
  assert.is(waited.code, 1);
  assert.match(waited.stderr, /not all is well after 1s: n1: it (is down|does not answer)/);

  await n2.end();
  [n1.dataDir, n2.dataDir] = [n2.dataDir, n1.dataDir];
  await Promise.all([n1.start(), n2.start()]);
  const swapped = await until(async () => {
    return (await whenWell(n3)).nodes.find(({ node, address }) => node === 'n2' && address === n1.address);
  }, WAIT_MS);
  assert.match(swapped.note, /--max-batch.*started as n1, but its data directory belongs to n2/);
  assert.is(n1.log.match(/does not take what this node says of itself/g)?.length, 1);
});

test('a node that no other reaches is not ready, although its own connections get out', async () => {
  const cluster = await TestCluster.prepare(3);
  const [hidden, n2, n3] = cluster.nodes;
  const relay = await proxyTo(hidden.address);
  try {
    await Promise.all([hidden.start(['--advertise', relay.address]), n2.start(), n3.start()]);
    await whenWell(n2);
  } finally {
    relay.close();
  }
  await says(
    ['status', '--to', hidden.address],
    /"notReady":"it is cut off from its cluster: n\d does not reach/,
  );
  await says(['cluster', 'status', '--to', n2.address], /n\d cannot connect to it: connect ECONNREFUSED/);
});

test.run();
