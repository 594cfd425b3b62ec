// Simulated power cuts on a real file system. An ext4 image is mounted on a loop device. A copy of the image
// lacks everything that was only in the page cache, as the disk would after a power cut.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { canMount, LoopDisk, unmountAll } from '../support/loop-disk.ts';
import { endAll, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const ROUNDS = Number(process.env['ROUNDS'] ?? 5);

const suiteTest = suite('deploy/power-cut');
suiteTest.after.each(async () => {
  await endAll();
  unmountAll();
});
const test = skipUnless(canMount(), 'power cuts need root, mkfs.ext4 and a loop device')
  ? suiteTest
  : suiteTest.skip;

test('the simulation loses a file that was not synced', () => {
  const disk = new LoopDisk();
  writeFileSync(join(disk.path, 'file'), 'text');
  assert.is.not(disk.afterPowerCut().files()['file'], 'text');
});

test('the files of certs and token are durable when the command exits', async () => {
  const disk = new LoopDisk();
  for (const command of [
    'certs init --name box',
    'certs issue client app --out nested/app',
    'certs renew',
    'certs revoke app',
    'token create first',
    'token create second',
    'token revoke first',
  ]) {
    await disk.sidelog(...command.split(' '));
    const [written, kept] = [disk.files(), disk.afterPowerCut().files()];
    const lost = Object.keys(written).filter((name) => kept[name] !== written[name]);
    assert.equal(lost, [], command);
  }
});

test('a backup and a restored directory are durable when their commands exit', async () => {
  const source = await serve();
  const disk = new LoopDisk();
  await disk.sidelog('produce', 'default', 'kept', '--to', source.address);
  await disk.sidelog('backup', 'backups/monday', '--data-dir', source.dataDir);
  const second = disk.afterPowerCut();
  await second.sidelog('restore', 'backups/monday', '--data-dir', 'restored/data');
  const third = second.afterPowerCut();
  const { address } = await serve({ dataDir: join(third.path, 'restored/data') });
  assert.is(await third.sidelog('consume', 'default', '--to', address), 'kept\n');
});

/** Appends to a synced and an unsynced log, and creates logs, until the server is killed. */
async function writeUntilKilled(dataDir: string, forMs: number) {
  const server = await serve({ dataDir });
  const client = await connect({ address: server.address });
  await client.logs.create('unsynced', { durability: 'memory' });
  const acknowledged = { default: 0, unsynced: 0, logs: 0 };
  const repeat = async (key: keyof typeof acknowledged, write: (n: number) => Promise<unknown>) => {
    for (;;) {
      await write(acknowledged[key]);
      acknowledged[key]++;
    }
  };
  const writers = Promise.allSettled([
    repeat('default', (n) => client.produce('default', { value: String(n) })),
    repeat('unsynced', (n) => client.produce('unsynced', { value: String(n) })),
    repeat('logs', (n) => client.logs.create(`log-${n}`)),
  ]);
  await until(() => Object.values(acknowledged).every((count) => count > 1), 30_000);
  await sleep(forMs);
  await server.end('SIGKILL');
  await client.close({ timeoutMs: 0 }).catch(() => null);
  await writers;
  return acknowledged;
}

test('acknowledged records and logs survive, and the directory can be verified and backed up', async () => {
  let unsyncedLost = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const disk = new LoopDisk();
    const acknowledged = await writeUntilKilled(join(disk.path, 'data'), 50 + ((round * 37) % 200));
    const after = disk.afterPowerCut();
    await after.sidelog('verify');
    await after.sidelog('backup', join(temporaryFolder(), 'backup'));
    const server = await serve({ dataDir: join(after.path, 'data') });
    const read = async (log: string) =>
      (await after.sidelog('consume', log, '--to', server.address)).split('\n');
    const expected = Array.from({ length: acknowledged.default }, (_, n) => String(n));
    assert.equal((await read('default')).slice(0, expected.length), expected);
    const logs = await after.sidelog('log', 'list', '--to', server.address);
    for (let n = 0; n < acknowledged.logs; n++) assert.match(logs, `"log-${n}"`);
    if ((await read('unsynced')).length - 1 < acknowledged.unsynced) unsyncedLost++;
    await server.end();
    unmountAll();
  }
  assert.ok(unsyncedLost > 0, 'the log without fsync lost nothing, so the power cuts prove nothing');
});

suiteTest.run();
