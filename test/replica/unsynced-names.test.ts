// A process is killed after it has renamed a file, and before it has synced the folder. The next process sees the new
// name and relies on it, so a later power cut must not undo the rename.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { makeDurableDirectory } from '../../src/start/durable-directory.ts';
import { makeDataDirectory } from '../../src/start/start-checks.ts';
import { NONE } from '../../src/wire/limits.ts';
import { alterLogRequest, listLogsRequest, listLogsResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { temporaryFolderIn } from '../support/launcher.mjs';
import { EMPTY, records, valuesOf, World } from './support.ts';

const test = suite('replica/unsynced-names');
const LOG_FOLDER = /^logs\/[0-9a-f]{32}$/;

/** Kills the node when `request` first syncs a folder that matches, and returns the restarted node. */
async function killAtSync(world, folder, request) {
  const { disk } = world;
  const syncDirectory = disk.syncDirectory.bind(disk);
  const client = await world.connect();
  await new Promise((resolve) => {
    disk.syncDirectory = (path) => (folder.test(path) ? new Promise(() => resolve()) : syncDirectory(path));
    request(client).catch(() => {});
  });
  await world.settle();
  disk.syncDirectory = syncDirectory;
  return world.crash({ mode: 'process', keep: 'all' });
}

/** Appends a record and cuts the power. Returns a client of the restarted node. */
async function appendAndCutPower(world, log) {
  assert.is((await (await world.connect()).produce(log, records('a'))).code, 'OK');
  return (await world.crash({ mode: 'power', keep: 'none' })).connect();
}

test('a log whose creation a kill interrupted keeps its records through a power cut', async () => {
  const world = await killAtSync(await World.start(), /^logs$/, (client) => client.createLog('orders'));
  const { code, value } = await (await appendAndCutPower(world, 'orders')).fetch('orders');
  assert.is(code, 'OK');
  assert.equal(valuesOf(value.batches), ['0:a']);
});

test('a log keeps the retention that was in effect when it acknowledged a record', async () => {
  const retainMs = 86_400_000;
  const first = await World.start();
  await (await first.connect()).createLog('orders', { retainMs: 60_000 });
  const change = { log: 'orders', retainBytes: NONE, retainMs, replication: 0, compressions: 0 };
  const world = await killAtSync(first, LOG_FOLDER, (client) =>
    client.call(Op.ALTER_LOG, alterLogRequest, change, EMPTY),
  );
  assert.is((await (await world.connect()).describe('orders')).value.retainMs, retainMs);
  assert.is((await (await appendAndCutPower(world, 'orders')).describe('orders')).value.retainMs, retainMs);
});

test('a log whose deletion a kill interrupted stays in the trash through a power cut', async () => {
  const first = await World.start();
  await (await first.connect()).createLog('orders');
  const world = await killAtSync(first, LOG_FOLDER, (client) => client.deleteLog('orders'));
  const client = await appendAndCutPower(world, 'default');
  const trash = await client.call(
    Op.LIST_LOGS,
    listLogsRequest,
    { prefix: '', trash: true },
    listLogsResponse,
  );
  assert.equal(
    trash.value.logs.map(({ log }) => log),
    ['orders'],
  );
});

test('a topic keeps the partitions that it showed after a kill through a power cut', async () => {
  const first = await World.start();
  await (await first.connect()).createLog('orders');
  const grow = async () => {
    const slot = first.node.directory.find('orders').here;
    const topic = { series: 'a'.repeat(16), partitionCount: 2 };
    await first.node.replicas.alter(slot, (settings) => ({ ...settings, ...topic }));
  };
  const world = await killAtSync(first, LOG_FOLDER, grow);
  const countOn = ({ node }) => node.directory.find('orders').log.settings.partitionCount;
  assert.is(countOn(world), 2);
  assert.is(countOn(await world.crash({ mode: 'power', keep: 'none' })), 2);
});

for (const make of [makeDataDirectory, makeDurableDirectory]) {
  test(`${make.name} syncs the path to a directory that another process has created`, () => {
    const root = temporaryFolderIn();
    fs.mkdirSync(join(root, 'app/data'), { recursive: true });
    const { fsyncSync } = fs;
    const synced = [];
    fs.fsyncSync = (descriptor) => synced.push(fs.fstatSync(descriptor).ino);
    syncBuiltinESMExports();
    try {
      make(join(root, 'app/data'));
    } finally {
      fs.fsyncSync = fsyncSync;
      syncBuiltinESMExports();
    }
    assert.equal(synced.slice(0, 2), [fs.statSync(join(root, 'app')).ino, fs.statSync(root).ino]);
  });
}

test.run();
