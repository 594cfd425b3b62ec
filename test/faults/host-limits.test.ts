// What the machine has no more of, besides room: quota, memory, inodes. Records are refused, the log and
// `status` say why, and nobody has to restart anything afterwards. And disks that take no writes any more.
import { spawnSync } from 'node:child_process';
import { chownSync, existsSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { refusedCalls } from '../support/refused-calls.ts';
import { canBeNobody, NOBODY } from '../support/nobody.ts';
import { endAll, run, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { buildBatch, connect, ErrorCode } from '../../src/client/client.ts';
import type { Client, SidelogError } from '../../src/client/client.ts';

const test = suite('faults/host-limits');
const clients: Client[] = [];
const mounts: string[] = [];
const unmountAll = (): void => mounts.splice(0).forEach((folder) => spawnSync('umount', ['--lazy', folder], { stdio: 'ignore' }));
process.on('exit', unmountAll);
test.after(async () => {
  await Promise.all(clients.map((client) => client.close().catch(() => {})));
  await endAll();
  unmountAll();
});

/** A folder with another file system in it; null where nothing can be mounted. */
function mounted(...args: string[]): string | null {
  const folder = temporaryFolder();
  if (spawnSync('mount', [...args, folder], { stdio: 'ignore' }).status !== 0) return null;
  mounts.push(folder);
  return folder;
}

async function connected({ address }: Server): Promise<Client> {
  const client = await connect({ address });
  clients.push(client);
  return client;
}

/** One record of 100 KB, tried once: null = it was taken. */
async function offer(client: Client, log = 'default'): Promise<SidelogError | null> {
  return new Promise((resolve) => {
    const raw = client.rawProducer(log, { onAck: () => resolve(null), onError: (_tag, error) => resolve(error) });
    raw.produce(buildBatch([{ value: Buffer.alloc(100_000) }]), 0);
  });
}

/** Produces until a record is refused. */
async function refusal(client: Client, log = 'default'): Promise<SidelogError> {
  for (;;) {
    const error = await offer(client, log);
    if (error !== null) return error;
  }
}

const { errno } = constants;
const statusOf = async ({ address }: Server) => JSON.parse((await run(['status', '--json', '--to', address])).stdout);
const saidOf = ({ output }: Server, event: string): string[] => output.stderr.split('\n').filter((line) => line.includes(`"${event}"`));

test('a used-up quota, memory or descriptors are named, and pass; a sync that fails for want of them does not', async () => {
  const calls = refusedCalls();
  if (!skipUnless(calls !== null, 'errors of the system: there is no C compiler')) return;
  const server = await serve({ env: calls!.env, args: ['--segment-bytes', '1MiB'] });
  const client = await connected(server);
  const passing = [['grow', errno.EDQUOT, /EDQUOT: the quota is used up/], ['grow', errno.ENOMEM, /ENOMEM/], ['create', errno.EMFILE, /EMFILE: too many files/]] as const;
  for (const [call, code, reason] of passing) {
    calls!.refuse(call, code);
    const error = await refusal(client);
    assert.is(error.code, ErrorCode.STORAGE_FULL, error.message);
    assert.match(error.message, reason, error.message);
    assert.match((await statusOf(server)).storageReason, reason);
    calls!.end();
    await until(async () => (await offer(client)) === null);
  }
  assert.is(saidOf(server, 'records are refused').length, passing.length, server.output.stderr);
  await until(() => saidOf(server, 'disk has room again').length === passing.length);

  calls!.refuse('sync', errno.EDQUOT);
  await refusal(client);
  calls!.end();
  const error = await refusal(client);
  assert.is(error.code, ErrorCode.LOG_STOPPED);
  assert.match(error.message, /EDQUOT/);
  await client.logs.create('large');
  calls!.refuse('grow', errno.EFBIG);
  await refusal(client, 'large');
  assert.match((await refusal(client, 'large')).message, /EFBIG: no file may grow this large/);
  assert.is(saidOf(server, 'log stopped').length, 2, 'each stop is told once');
  assert.is(await server.end(), 0, server.output.stderr);
});

test('a disk without inodes refuses records and says so once; they are taken again when files were removed', async () => {
  const folder = mounted('-t', 'tmpfs', '-o', 'size=40m,nr_inodes=60', 'tmpfs');
  if (!skipUnless(folder !== null, 'a disk without inodes: nothing can be mounted')) return;
  const server = await serve({ dataDir: join(folder!, 'data'), args: ['--segment-bytes', '1MiB'] });
  const client = await connected(server);
  // Which the server gives back then, with its inodes: they are no room for records.
  await until(() => existsSync(join(folder!, 'data', 'ballast')));
  const files = Array.from({ length: 60 }, (_, i) => join(folder!, `x${i}`));
  assert.throws(() => files.forEach((file) => writeFileSync(file, '')), /ENOSPC/);
  const error = await refusal(client);
  assert.is(error.code, ErrorCode.STORAGE_FULL);
  assert.match(error.message, /inodes/);
  // Two looks at the disk later nothing has changed.
  await until(async () => (await statusOf(server)).uptimeSeconds > 3);
  assert.match((await statusOf(server)).storageReason, /no free inodes/);
  assert.is(saidOf(server, 'disk has room again').length, 0);
  files.forEach((file) => rmSync(file, { force: true }));
  await until(async () => (await offer(client)) === null);
  assert.is(saidOf(server, 'records are refused').length, 1, server.output.stderr);
  assert.is(await server.end(), 0, server.output.stderr);
});

test('a disk that becomes read-only is named, what it holds is served, and the server ends in order', async () => {
  const image = join(temporaryFolder(), 'image');
  spawnSync('truncate', ['-s', '40M', image]);
  spawnSync('mkfs.ext4', ['-q', image]);
  const folder = mounted('-o', 'loop', image);
  if (!skipUnless(folder !== null, 'a disk that fails: nothing can be mounted')) return;
  const dataDir = join(folder!, 'data');
  const server = await serve({ dataDir });
  const client = await connected(server);
  assert.is(await offer(client), null);
  if (!skipUnless(spawnSync('mount', ['-o', 'remount,abort', folder!]).status === 0, 'a disk that fails')) return;
  await refusal(client);
  assert.is((await refusal(client)).code, ErrorCode.LOG_STOPPED);
  assert.match((await statusOf(server)).stopped[0].reason, /EROFS|EIO/);
  assert.is((await client.fetch('default')).records.length, 1);
  assert.is(await server.end(), 0, server.output.stderr);
  assert.not.match(server.output.stderr, /internal error|crash|\n\s+at /);
  const again = await run(['serve', '--data-dir', dataDir, '--listen', '127.0.0.1:0']);
  assert.is(again.code, 1);
  assert.match(again.stderr, /^sidelog: .*(read-only|EROFS).*\n$/, again.stderr);
});

test('a directory that changes hands takes no more records, is told as lost, and the server ends in order', async () => {
  if (!skipUnless(canBeNobody, 'a directory that changes hands: no other user can run the built file')) return;
  const folder = temporaryFolder();
  chownSync(folder, NOBODY, NOBODY);
  const server = await serve({ dataDir: join(folder, 'data'), uid: NOBODY, gid: NOBODY });
  const client = await connected(server);
  assert.is(await offer(client), null);
  spawnSync('chown', ['-R', '0:0', folder]);
  const status = await until(async () => {
    const now = await statusOf(server);
    return now.ready === false && now;
  });
  assert.match(status.notReady, /no right to it/);
  await refusal(client);
  assert.is(await server.end(), 0, server.output.stderr);
  assert.not.match(server.output.stderr, /crash|\n\s+at /);
});

test.run();
