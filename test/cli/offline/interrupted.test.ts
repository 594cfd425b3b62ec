// Each offline command that writes is killed, and loses power, before every disk operation. A server must never serve
// a part of the result, and repeating the command must give the same result as an uninterrupted run.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { NO_RECORD } from '../../../src/catalog/founding.ts';
import { abandonFounder } from '../../../src/cli/offline/abandon.ts';
import { openBackups, writeBackup, writeRestored } from '../../../src/cli/offline/backup.ts';
import { newId } from '../../../src/cli/offline/data-directory.ts';
import { checkDirectory } from '../../../src/cli/offline/verify.ts';
import { faultsOfBackup } from '../../../src/cli/offline/verify-backup.ts';
import { restoreBucket } from '../../../src/features/bucket/read/restore.ts';
import { RETRY_BRIEFLY, Requests, Traffic } from '../../../src/features/bucket/requests.ts';
import { keepIdentity, readIdentity } from '../../../src/node/identity.ts';
import { planRecovery } from '../../../src/node/recover.ts';
import { canRepeat, fillFolder } from '../../../src/node/unfinished.ts';
import { NodeDisk } from '../../../src/segment/disk/node-disk.ts';
import { append } from '../../sim/bucket/calls.ts';
import { Story } from '../../sim/bucket/story.ts';
import { SimProcess } from '../../sim/node/process.ts';
import { withClient } from '../../support/clients.ts';
import { TestCluster } from '../../support/cluster.ts';
import { damageBatch, loseEnd, segmentsOf } from '../../support/damaged-files.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';
import type { SimDisk } from '../../support/sim-disk.ts';
import { diskFrom, emptyDisk, interruptionsOf, refusalOf, servedFrom } from './interruptions.ts';

const test = suite('cli/offline/interrupted');
test.after(endAll);

const VALUES = ['first', 'second', 'third'];
const INTACT = ['default: OK', 'jobs: 0:first 1:second 2:third OK', 'jobs.mail.dead: OK'];
const DAMAGED = ['default: OK', 'jobs: 0:first DATA_LOSS 2:third OK', 'jobs.mail.dead: OK'];

/** Adds a log with a group, whose fence a restore raises, and a log that must stay deleted. */
async function fill(address: string): Promise<void> {
  await withClient(address, async (client) => {
    await client.logs.create('deleted');
    await client.logs.delete('deleted');
    await client.logs.create('jobs');
    await client.groups.create('jobs', 'mail');
    for (const value of VALUES) await client.produce('jobs', [{ value }]);
  });
}

async function stoppedNode(): Promise<string> {
  const server = await serve();
  await fill(server.address);
  await server.end();
  return server.dataDir;
}

async function backupOf(dataDir: string): Promise<string> {
  const folder = join(temporaryFolder(), 'backup');
  await run(['backup', folder, '--data-dir', dataDir]);
  return folder;
}

/** `restore` fills a folder that is ready for it. */
async function checkRestore(restore: (disk: SimDisk) => Promise<unknown>, expected: string[]): Promise<void> {
  const whole = emptyDisk();
  const interrupted = await interruptionsOf(whole, () => restore(whole));
  const finishedNames = await whole.list('');
  for (const disk of interrupted) {
    const names = await disk.list('');
    if (!names.includes('node.json')) {
      if (names.length > 0) assert.match(await refusalOf(disk), /"sidelog restore" has not finished.*again/);
      assert.ok(names.length === 0 || canRepeat(names, 'restore'));
      await restore(disk);
    }
    assert.equal(await disk.list(''), finishedNames);
    assert.equal(await servedFrom(disk), expected);
  }
}

function restoring(folders: string[], acceptsLoss = false): (disk: SimDisk) => Promise<unknown> {
  const backups = openBackups(folders);
  return (disk) => fillFolder(disk, 'restore', () => writeRestored(backups, disk, acceptsLoss));
}

test('restore, and restore --accept-loss of a damaged backup', async () => {
  const backup = await backupOf(await stoppedNode());
  await checkRestore(restoring([backup]), INTACT);
  damageBatch(backup, 'jobs', 'second', 'body');
  await checkRestore(restoring([backup], true), DAMAGED);
});

test('a repeated restore that is interrupted while it removes the first one', async () => {
  const restore = restoring([await backupOf(await stoppedNode())]);
  const whole = emptyDisk();
  const first = await interruptionsOf(whole, () => restore(whole));
  const disk = first[2 * Math.floor(first.length * 0.4)]!;
  for (const again of (await interruptionsOf(disk, () => restore(disk))).slice(0, 20)) {
    assert.match(await refusalOf(again), '"sidelog restore" has not finished');
    await restore(again);
    assert.equal(await servedFrom(again), INTACT);
  }
});

test('restore from a bucket', async () => {
  const story = new Story(1);
  const host = story.newHost();
  const life = await story.start(host);
  for (const value of VALUES) await story.finish(append(life, 'default', value));
  host.kill();
  const process = new SimProcess('restore', story.stage.scheduler, (error) => story.stage.failed(error));
  const restore = async (disk: SimDisk): Promise<unknown> => {
    const ports = { ...host.ports(process), disk };
    const requests = new Requests(new Traffic(ports), RETRY_BRIEFLY);
    const restored = fillFolder(disk, 'restore', () => restoreBucket(ports, requests, false));
    // The disk does not use simulated time, so that time must pass in steps.
    let isOver = false;
    void restored.catch(() => {}).then(() => (isOver = true));
    while (!isOver) await setImmediate(await story.stage.pass(1, () => isOver));
    return restored;
  };
  await checkRestore(restore, ['default: 0:first 1:second 2:third OK']);
});

test('backup', async () => {
  const source = new NodeDisk(await stoppedNode(), 'heap');
  const backUp = (disk: SimDisk): Promise<unknown> =>
    fillFolder(disk, 'backup', () => writeBackup(source, disk));
  const whole = emptyDisk();
  for (const disk of await interruptionsOf(whole, () => backUp(whole))) {
    const names = await disk.list('');
    if (!names.includes('backup.json')) {
      if (names.length > 0) assert.match(await refusalOf(disk), '"sidelog backup" has not finished');
      assert.ok(names.length === 0 || canRepeat(names, 'backup'));
      await backUp(disk);
    }
    const { findings, checks } = (await checkDirectory(disk, {}, () => null, null, true))!;
    const faults = await faultsOfBackup(disk, JSON.parse(disk.contents('backup.json').toString()), checks);
    const counts = checks.map(({ name, report }) => `${name} ${report!.records}`).sort();
    assert.equal([findings, faults, counts], [[], [], ['default 0', 'jobs 3', 'jobs.mail.dead 0']]);
  }
});

async function checkVerify(dataDir: string, option: string, expected: string[]): Promise<void> {
  const openFindings = async (disk: SimDisk, values = {}): Promise<unknown[]> =>
    (await checkDirectory(disk, values, () => null))!.findings.filter(({ settled }) => !settled);
  const whole = await diskFrom(dataDir);
  assert.not.equal(await openFindings(whole), []);
  for (const disk of await interruptionsOf(whole, () => openFindings(whole, { [option]: true }))) {
    assert.equal(await openFindings(disk, { [option]: true }), []);
    assert.equal(await openFindings(disk), []);
    assert.equal(await servedFrom(disk), expected);
  }
}

test('verify --accept-loss, with a damaged record, an unknown end and a missing log', async () => {
  const dataDir = await stoppedNode();
  damageBatch(dataDir, 'jobs', 'second', 'body');
  loseEnd(dataDir, 'jobs');
  rmSync(dirname(dirname(segmentsOf(dataDir, 'default')[0]!)), { recursive: true });
  await checkVerify(dataDir, 'accept-loss', DAMAGED.slice(1));
});

test('verify --repair-index', async () => {
  const server = await serve({ args: ['--segment-bytes', '1MiB'] });
  const values = ['a', 'b', 'c'].map((letter) => letter.repeat(600_000));
  await withClient(server.address, async (client) => {
    for (const value of values) await client.produce('default', [{ value }]);
  });
  await server.end();
  const index = segmentsOf(server.dataDir, 'default')[0]!.replace(/seg$/, 'idx');
  writeFileSync(index, readFileSync(index).fill(0x55));
  await checkVerify(server.dataDir, 'repair-index', [
    `default: ${values.map((value, i) => `${i}:${value}`).join(' ')} OK`,
  ]);
});

test('cluster abandon', async () => {
  const whole = emptyDisk();
  const promise = { clusterId: newId(), proposer: newId(), round: 1, nodes: [] };
  const identity = { nodeId: newId(), clusterId: newId(), startCount: 1, fresh: true, starts: [] };
  await keepIdentity(whole, { ...identity, founding: { ...NO_RECORD, promise } });
  const abandon = (disk: SimDisk): Promise<boolean> => abandonFounder(disk, async () => {});
  for (const disk of await interruptionsOf(whole, () => abandon(whole))) {
    await abandon(disk);
    assert.equal(await readIdentity(disk), { ...identity, founding: NO_RECORD });
  }
});

async function stoppedCluster(): Promise<string[]> {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  await fill(cluster.addresses[0]!);
  const directories = cluster.nodes.map(({ dataDir }) => dataDir);
  const hasAll = (dataDir: string): boolean =>
    readFileSync(segmentsOf(dataDir, 'jobs')[0]!).includes('third');
  await cluster.voters('jobs', 3);
  await until(() => directories.every(hasAll));
  await cluster.stopAll();
  return directories;
}

test('a combined restore, and recover', async () => {
  const directories = await stoppedCluster();
  await checkRestore(restoring(await Promise.all(directories.map(backupOf)), true), INTACT);

  const recover = async (disk: SimDisk): Promise<unknown> =>
    (await planRecovery({ disk, newId, nowMs: Date.now(), yieldTurn: async () => {} })).carryOut();
  const whole = await diskFrom(directories[0]!);
  const before = await readIdentity(whole);
  for (const disk of await interruptionsOf(whole, () => recover(whole))) {
    const { clusterId, isRecovering } = await readIdentity(disk);
    if (isRecovering) assert.match(await refusalOf(disk), /"sidelog recover" was interrupted.*again/);
    if (clusterId === before.clusterId) await recover(disk);
    else assert.match(await recover(disk).catch(String), 'has already finished here');
    assert.equal(await servedFrom(disk), INTACT);
  }
});

test.run();
