// What lies in the data directory of a node of a cluster: checked, damaged and given up, deleted and taken back.
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/directories');
test.after(endAll);

const LOG = 'shared';
const VALUES = Array.from({ length: 50 }, (_, i) => `${i} ${'x'.repeat(200)}`);

/** Damages the first segment that holds records of the log, early in it. */
function damage(dataDir: string): void {
  const file = readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    .map((path) => join(dataDir, path)).find((path) => path.endsWith('.seg') && readFileSync(path).includes(VALUES[9]!));
  const bytes = readFileSync(file!);
  bytes[bytes.indexOf(VALUES[9]!) + 20]! ^= 1;
  writeFileSync(file!, bytes);
}

test('a damaged replica is given up, not what the log holds; a deleted log outlives a restart', async () => {
  const cluster = await TestCluster.start(3);
  const [first, second] = cluster.nodes as [ClusterNode, ClusterNode];
  const leader = await first.ask(async (client) => {
    await client.logs.create(LOG);
    await client.logs.create('gone');
    return cluster.leaderOf(LOG);
  });
  await leader.ask((client) => client.produce(LOG, VALUES.map((value) => ({ value }))));
  await cluster.voters(LOG, 3);
  const damaged = leader === second ? first : second;
  await until(() => readdirSync(damaged.dataDir, { recursive: true, encoding: 'utf8' }).some((path) => path.endsWith('.seg') && readFileSync(join(damaged.dataDir, path)).includes(VALUES[49]!)));
  await damaged.end();

  const verify = (...options: string[]): ReturnType<typeof run> => run(['verify', '--data-dir', damaged.dataDir, ...options]);
  const whole = await verify();
  assert.is(whole.code, 0, whole.stdout);
  damage(damaged.dataDir);
  assert.is((await verify()).code, 1);
  assert.match((await verify('--accept-loss')).stdout, /this replica counts no more/);
  const { logUid } = await leader.ask(async (client) => {
    const description = await client.logs.describe('gone');
    await client.logs.delete('gone');
    return description;
  });
  await damaged.start();
  // It makes room for a new one, and takes that from the others.
  await until(() => damaged.log.includes('trash removed'), 30_000);
  await cluster.voters(LOG, 3);
  await damaged.end();
  assert.is((await verify()).code, 0);

  await damaged.start();
  await Promise.all(cluster.nodes.filter((node) => node !== damaged).map(async (node) => {
    await node.end();
    await node.start();
  }));
  await until(() => damaged.ask((client) => client.logs.restore('gone', logUid)).then(() => true, () => false));
  await cluster.voters('gone', 3);
  assert.equal(await (await cluster.leaderOf(LOG)).ask(async (client) => (await client.fetch(LOG, { from: 'earliest' })).records.map(({ value }) => String(value))), VALUES);
  await Promise.all(cluster.running.map((node) => node.end()));
});

test('a node that was restored from a backup is refused, because it has promised more since', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.nodes[0]!.ask((client) => client.logs.create(LOG));
  await cluster.voters(LOG, 3);
  const [first, second, third] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  await second.end();
  const backup = join(temporaryFolder(), 'data');
  cpSync(second.dataDir, backup, { recursive: true });
  await second.start();
  const lastStart = (JSON.parse(readFileSync(join(second.dataDir, 'node.json'), 'utf8')) as { starts: string[] }).starts.at(-1)!;
  await until(() => readFileSync(join(third.dataDir, 'peers.json'), 'utf8').includes(lastStart));
  await third.end('SIGKILL');
  const acked = await first.ask((client) => client.produce(LOG, VALUES.map((value) => ({ value }))));
  assert.is(acked.nextOffset, VALUES.length);
  await Promise.all([first, second].map((node) => node.end('SIGKILL')));

  second.dataDir = backup;
  void second.start().catch(() => {});
  const restarted = third.start();
  restarted.catch(() => {});
  await until(() => third.log.includes('copied data directory') || second.log.includes('copied data directory'), 30_000).catch(() => {});
  await first.start();
  await restarted;
  const values = await until(() => third.ask(async (client) => (await client.fetch(LOG, { from: 'earliest', linearizable: true })).records.map(({ value }) => String(value))).catch(() => null), 30_000);
  assert.equal(values, VALUES);
  await endAll();
});

for (const [what, said] of [['an old copy of its directory', /copied data directory/], ['a directory whose place a newcomer has taken', /was removed from its cluster, or replaced/]] as const) {
  test(`a node with ${what} acks nothing, not even for a log that only it has`, async () => {
    const cluster = await TestCluster.start(3);
    await cluster.nodes[0]!.ask((client) => client.logs.create(LOG, { replication: 1 }));
    const holder = await cluster.leaderOf(LOG);
    await holder.ask((client) => client.produce(LOG, [{ value: 'the first history' }]));
    // Its catalog has to have the log when it starts alone, so something comes after that.
    await holder.ask((client) => client.logs.create('later'));
    await holder.end();
    const old = join(temporaryFolder(), 'data');
    cpSync(holder.dataDir, old, { recursive: true });
    if (what.includes('newcomer')) holder.wipe();
    await holder.start();
    const lastStart = (JSON.parse(readFileSync(join(holder.dataDir, 'node.json'), 'utf8')) as { starts: string[] }).starts.at(-1)!;
    await until(() => cluster.nodes.every((node) => node === holder || readFileSync(join(node.dataDir, 'peers.json'), 'utf8').includes(lastStart)));
    await holder.end();

    holder.dataDir = old;
    await holder.start();
    await until(async () => said.test(await (await fetch(`http://${holder.address}/status`)).text()));
    const answer = await fetch(`http://${holder.address}/v1/stream/${LOG}`, { method: 'POST', body: 'a second history' });
    const text = await answer.text();
    assert.is(answer.status, 503);
    assert.match(text, said, text);
    await endAll();
  });
}

test.run();
