// `sidelog recover`: the majority of a cluster is permanently lost.
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Disk } from '../../src/index/disk.ts';
import type { ClusterStatus } from '../../src/node/cluster/report.ts';
import { readIdentity } from '../../src/node/identity.ts';
import { planRecovery } from '../../src/node/recover.ts';
import { NodeDisk } from '../../src/segment/disk/node-disk.ts';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { loseEnd, segmentsOf } from '../support/damaged-files.ts';
import { endAll, exitOf, run, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/recover');
test.after(endAll);

const LOG = 'shared';
const VALUES = Array.from({ length: 50 }, (_, i) => `record ${i}`);

/** Breaks off after each change of the disk, and tries again. */
async function interruptEachStep(original: string): Promise<void> {
  for (let last = 1; ; last++) {
    const dataDir = join(temporaryFolder(), 'data');
    cpSync(original, dataDir, { recursive: true });
    const disk = new NodeDisk(dataDir, 'heap');
    let changes = 0;
    const breaking = new Proxy(disk, {
      get: (target, name: keyof Disk) => (...args: unknown[]) => {
        if (['rename', 'removeTree', 'syncDirectory'].includes(name) && ++changes > last) throw new Error('interrupted');
        return (target[name] as (...args: unknown[]) => unknown)(...args);
      },
    });
    let ids = last * 1_000;
    const options = { newId: () => String(ids++).padStart(32, '0'), nowMs: 1, yieldTurn: () => Promise.resolve() };
    const isDone = await planRecovery({ disk: breaking, ...options }).then(({ carryOut }) => carryOut()).then(() => true, () => false);
    // It refuses when all was done, and only the last sync failed.
    const again = isDone ? null : await planRecovery({ disk, ...options }).catch(() => null);
    if (again !== null) assert.equal(again.kept, ['default', LOG]);
    await again?.carryOut();
    assert.is((await readIdentity(disk)).isRecovering, undefined);
    const { code, stdout } = await run(['verify', '--data-dir', dataDir, '--json']);
    const { logs } = JSON.parse(stdout) as { logs: { name: string; records: number }[] };
    assert.equal([code, logs.map(({ name, records }) => `${name} ${records}`).sort()], [0, ['default 0', `${LOG} 50`]], stdout);
    if (isDone) return;
  }
}

/** The plan lists the effects of damage, and a recovery that leaves a log stopped fails. */
async function reportsDamage(original: string): Promise<void> {
  const dataDir = join(temporaryFolder(), 'data');
  cpSync(original, dataDir, { recursive: true });
  loseEnd(dataDir, LOG);
  // No remedy accepts a segment of another log.
  cpSync(segmentsOf(original, LOG)[0]!, segmentsOf(dataDir, 'default')[0]!);
  assert.match((await run(['recover', '--data-dir', dataDir])).stdout, `${LOG}: records: `);
  const { code, stderr } = await run(['recover', '--data-dir', dataDir, '--accept-loss']);
  assert.match(stderr, 'these logs still cannot accept records: default: ');
  assert.is(code, 1);
}

test('one node goes on with what it has, and others join it', async () => {
  const cluster = await TestCluster.start(3);
  const [first] = cluster.nodes as [ClusterNode];
  await first.ask((client) => client.logs.create(LOG));
  await cluster.voters(LOG, 3);
  const leader = await cluster.leaderOf(LOG);
  const { logUid } = await leader.ask(async (client) => {
    await client.produce(LOG, VALUES.map((value) => ({ value })));
    return client.logs.describe(LOG);
  });
  const survivor = cluster.nodes.find((node) => node !== leader)!;
  const segments = (): string[] => readdirSync(survivor.dataDir, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.seg'));
  await until(() => segments().some((path) => readFileSync(join(survivor.dataDir, path)).includes('record 49')));
  const gone = cluster.nodes.filter((node) => node !== survivor);
  await Promise.all(cluster.nodes.map((node) => node.end('SIGKILL')));
  gone.forEach((node) => node.wipe());

  const recover = (...options: string[]): ReturnType<typeof run> => run(['recover', '--data-dir', survivor.dataDir, ...options]);
  const { code, stdout, stderr } = await recover();
  assert.equal([code, JSON.parse(stdout)], [1, { kept: ['default', LOG], lost: [], done: false }]);
  assert.match(stderr, /nothing was changed/);
  await interruptEachStep(survivor.dataDir);
  await reportsDamage(survivor.dataDir);
  assert.match((await recover('--accept-loss', '--audit-log', survivor.dataDir)).stderr, /nothing was changed, because it cannot be noted/);
  const accepted = await recover('--accept-loss');
  assert.is(accepted.code, 0);
  assert.match(accepted.stderr, /LOSS ACCEPTED/);
  assert.match(readFileSync(join(survivor.dataDir, 'audit.log'), 'utf8'), /^\{"time".*"loss accepted".*"kept":\["default","shared"\],"lost":\[\]\}\n$/);

  await survivor.start();
  await until(() => survivor.log.includes('recovered with loss'));
  const { uid, values } = await survivor.ask(async (client) => {
    const { records } = await client.fetch(LOG, { from: 'earliest' });
    return { uid: (await client.logs.describe(LOG)).logUid, values: records.map(({ value }) => String(value)) };
  });
  assert.equal(values, VALUES);
  assert.is.not(uid, logUid);
  await Promise.all(gone.map((node) => node.start()));
  await cluster.voters(LOG, 3);
  await Promise.all(cluster.running.map((node) => node.end()));
});

async function goOnWithOneCopy(comeBackEmpty: boolean): Promise<void> {
  const cluster = await TestCluster.start(5);
  await until(async () => (await (await fetch(`http://${cluster.nodes[0]!.address}/cluster`)).json() as ClusterStatus).logs[0]!.copies === 5, 30_000);
  await cluster.nodes[0]!.ask((client) => client.logs.create(LOG, { replication: 3 }));
  await cluster.voters(LOG, 3);
  const leader = await cluster.leaderOf(LOG);
  const { replicas } = await leader.ask(async (client) => {
    await client.produce(LOG, VALUES.map((value) => ({ value })));
    return client.logs.describe(LOG);
  });
  const holders = cluster.nodes.filter(({ name }) => replicas.some(({ node }) => node === name));
  const survivor = holders.find((node) => node !== leader)!;
  await until(() => survivor.ask(async (client) => (await client.fetch(LOG, { from: 'earliest' })).records.length === VALUES.length));
  const recover = (...options: string[]): ReturnType<typeof run> => run(['cluster', 'recover', LOG, '--to', survivor.address, ...options]);
  assert.match((await recover('--accept-loss')).stderr, /has a majority of its copies/);
  const gone = holders.filter((node) => node !== survivor);
  await Promise.all(gone.map((node) => node.end('SIGKILL')));
  await until(async () => /add --accept-loss/.test((await recover()).stderr), 20_000);
  for (const node of comeBackEmpty ? gone : []) {
    node.wipe();
    await node.start();
  }
  const { code, stdout, stderr } = await recover('--accept-loss');
  assert.is(code, 0, stderr);
  assert.equal((JSON.parse(stdout) as { removed: string[] }).removed.sort(), comeBackEmpty ? [] : gone.map(({ name }) => name));
  const values = await survivor.ask(async (client) => (await client.fetch(LOG, { from: 'earliest' })).records.map(({ value }) => String(value)));
  assert.equal(values, VALUES);
  await Promise.all(cluster.running.map((node) => node.end()));
}

test('a log without a majority goes on with the copy that is left', () => goOnWithOneCopy(false));

test('the new nodes that have the names of the lost ones stay in the cluster then', () => goOnWithOneCopy(true));

for (const [kind, name] of [['grown head', 'orders.p0'], ['partition', 'orders.p1']] as const) {
  test(`the recovery of a ${kind} without a majority does not touch the other partitions`, async () => {
    const cluster = await TestCluster.start(5, { args: () => ['--trash-after', '0s'] });
    const first = cluster.nodes[0]!;
    const status = async () => await (await fetch(`http://${first.address}/cluster`)).json() as ClusterStatus;
    await until(async () => (await status()).logs[0]!.copies === 5, 30_000);
    await first.ask((client) => client.logs.create('orders', { replication: 3 }));
    assert.is((await run(['log', 'alter', 'orders', '--partitions', '2', '--yes', '--to', first.address])).code, 0);
    const other = name === 'orders.p0' ? 'orders.p1' : 'orders.p0';
    const describe = (log: string, node = first) => node.ask((client) => client.logs.describe(log));
    const valuesOn = async (node: typeof first, log: string) =>
      (await node.ask((client) => client.fetch(log, { from: 'earliest' }))).records.map(({ value }) => String(value));
    for (const log of [name, other]) {
      await cluster.voters(log, 3);
      await first.ask((client) => client.produce(log, VALUES.map((value) => ({ value }))));
    }
    const [broken, healthy] = [await describe(name), await describe(other)];
    const holdersOf = ({ replicas }: typeof broken) =>
      cluster.nodes.filter((one) => replicas.some(({ node }) => node === one.name));
    const survivor = holdersOf(broken).find((node) => holdersOf(healthy).includes(node))!;
    await until(async () => (await valuesOn(survivor, name)).length === VALUES.length);
    await Promise.all(holdersOf(broken).filter((node) => node !== survivor).map((node) => node.end('SIGKILL')));
    const recover = (...options: string[]) => run(['cluster', 'recover', name, '--to', survivor.address, ...options]);
    await until(async () => /add --accept-loss/.test((await recover()).stderr), 20_000);
    const { code, stderr } = await recover('--accept-loss');
    assert.is(code, 0, stderr);
    assert.equal([await valuesOn(survivor, name), await valuesOn(survivor, other)], [VALUES, VALUES]);
    assert.is((await describe(other, survivor)).logUid, healthy.logUid);
    await Promise.all(cluster.running.map((node) => node.end()));
  });
}

test('a log whose only copy is gone is given up, and then its node can be removed', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.nodes[0]!.ask((client) => client.logs.create(LOG, { replication: 1 }));
  const holder = await cluster.leaderOf(LOG);
  const other = cluster.nodes.find((node) => node !== holder)!;
  const command = (...words: string[]): ReturnType<typeof run> => run(['cluster', ...words, '--to', other.address]);
  assert.match(String(await other.ask((client) => client.logs.abandon(LOG)).catch(String)), /a living node has a copy/);
  await holder.end('SIGKILL');
  await until(async () => /add --accept-loss: no copy/.test((await command('recover', LOG)).stderr), 20_000);
  await until(async () => /cluster recover/.test((await command('remove', holder.name)).stderr), 20_000);
  for (const words of [['recover', LOG, '--accept-loss'], ['remove', holder.name], ['status']]) {
    const { code, stderr } = await command(...words);
    assert.is(code, 0, stderr);
  }
  await other.ask((client) => client.logs.create(LOG));
  await endAll();
});

test('--force does not take a living node out without a question', async () => {
  const [first, second] = (await TestCluster.start(3)).nodes as [ClusterNode, ClusterNode];
  const remove = (...flags: string[]): ReturnType<typeof run> => run(['cluster', 'remove', second.name, '--force', ...flags, '--to', first.address]);
  const asked = await remove();
  assert.match(asked.stderr, /n2 is alive.*permanently.*add --yes/);
  assert.is(asked.code, 1);
  assert.is((await first.ask((client) => client.describeCluster())).nodes.length, 3);
  await until(async () => (await remove('--yes')).code === 0, 20_000);
  await endAll();
});

test('nor one that is only suspected', async () => {
  const [first, ...others] = (await TestCluster.start(3)).nodes as [ClusterNode, ClusterNode, ClusterNode];
  // A suspicion that nobody confirms lasts 15 s.
  await Promise.all(others.map((node) => node.end('SIGKILL')));
  await until(() => first.ask(async (client) => (await client.describeCluster()).nodes.some(({ node, state }) => node === 'n2' && state === 'suspect')), 20_000);
  assert.match((await run(['cluster', 'remove', 'n2', '--force', '--to', first.address])).stderr, /n2 may be alive.*add --yes/);
  await endAll();
});

test('a command that waits for a leader says so once, and goes on when there is one', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.nodes[0]!.ask((client) => client.logs.create(LOG, { replication: 1 }));
  const holder = await cluster.leaderOf(LOG);
  await holder.end('SIGKILL');
  const child = spawnSidelog(['log', 'describe', LOG, '--to', cluster.running[0]!.address]);
  let said = '';
  child.stderr!.on('data', (chunk: Buffer) => (said += chunk.toString('utf8')));
  await until(() => said !== '', 20_000);
  await holder.start();
  assert.is(await exitOf(child), 0, said);
  assert.match(said, /^sidelog: waiting for a leader[:;] .*\n$/);
  await endAll();
});

test('a node that is in no cluster has nothing to recover', async () => {
  const cluster = await TestCluster.prepare(1, { expect: 1 });
  const { stderr, code } = await run(['recover', '--data-dir', cluster.nodes[0]!.dataDir, '--accept-loss']);
  assert.is(code, 2, stderr);
});

test.run();
