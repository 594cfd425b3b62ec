// One holder of a data directory across the hosts of a shared file system.
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DirectoryLease } from '../../src/segment/lock/lock-lease.ts';
import type { Server } from '../support/sidecar.ts';
import { endAll, hasProgram, run, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('disk/lock-lease');

const unmounts: (() => void)[] = [];
test.after.each(async () => {
  await endAll();
  for (const unmount of unmounts.splice(0)) unmount();
});

const leaseOn = (directory: string, mount: string) => new DirectoryLease(directory, directory, mount);

/** 'taken', or why not. */
function take(lease: DirectoryLease): Promise<string> {
  return lease.take(async () => {}).then(() => 'taken', String);
}

test('a holder that answers keeps the directory, and its lock on the mount is left alone', async () => {
  const directory = temporaryFolder();
  const holder = leaseOn(directory, 'here');
  await take(holder);
  const looking = setInterval(() => holder.renew(), 20);
  const taking = leaseOn(directory, 'there').take(() => Promise.reject(new Error('the socket was touched')));
  const refusal = await taking.then(String, String).finally(() => clearInterval(looking));
  assert.match(refusal, `in use by process ${process.pid} on `);
  assert.is(holder.renew(), null);
  holder.release();
  assert.equal(readdirSync(directory), []);
});

test('a silent holder is displaced after its lease, and learns it even when the other has left', async () => {
  const directory = temporaryFolder();
  const [silent, next, last] = ['here', 'there', 'there'].map((mount) => leaseOn(directory, mount));
  await take(silent!);
  assert.is(await take(next!), 'taken');
  assert.not.ok(silent!.isCurrent);
  next!.release();
  assert.is(await take(last!), 'taken');
  last!.release();
  assert.is(silent!.renew()?.pid, process.pid);
});

test('after a crash the same mount takes over without a wait', async () => {
  for (const mount of ['here', 'local']) {
    const directory = temporaryFolder();
    await take(leaseOn(directory, mount));
    const turnIsOver = new Promise((resolve) => setImmediate(resolve, 'it waits'));
    assert.is(await Promise.race([take(leaseOn(directory, mount)), turnIsOver]), 'taken');
  }
});

test('of starters on several hosts at once exactly one takes a new directory', async () => {
  const directory = temporaryFolder();
  const results = await Promise.all(['a', 'b', 'c'].map((mount) => take(leaseOn(directory, mount))));
  assert.is(results.filter((result) => result === 'taken').length, 1, results.join());
});

test('a holder writes its file again when somebody has removed it', async () => {
  const directory = temporaryFolder();
  const holder = leaseOn(directory, 'here');
  await take(holder);
  rmSync(join(directory, 'lock.owner'));
  assert.is(holder.renew(), null);
  assert.equal(readdirSync(directory), ['lock.owner']);
});

/** Another path to `share` with its files, and neither its sockets nor its flock. Null without FUSE. */
async function mountOf(share: string): Promise<string | null> {
  const path = temporaryFolder();
  const child = spawn('bindfs', ['-f', '-o', 'attr_timeout=0,entry_timeout=0', share, path], {
    stdio: 'ignore',
  });
  unmounts.push(() => {
    spawnSync('umount', ['-l', path]);
    child.kill();
  });
  await until(() => child.exitCode !== null || spawnSync('mountpoint', ['-q', path]).status === 0);
  return child.exitCode === null ? path : null;
}

async function isAcked({ address }: Server, record: string): Promise<boolean> {
  return (await fetch(`http://${address}/v1/stream/default`, { method: 'POST', body: record })).ok;
}

test('two servers on two mounts of a folder never both ack', async () => {
  if (!skipUnless(hasProgram('bindfs'), 'there is no bindfs')) return;
  const share = temporaryFolder();
  mkdirSync(join(share, 'data'));
  const mount = await mountOf(share);
  if (!skipUnless(mount !== null, 'FUSE cannot be mounted here')) return;
  const [here, there] = [join(share, 'data'), join(mount!, 'data')];
  const first = await serve({ dataDir: here });
  assert.ok(await isAcked(first, 'before'));
  assert.match(await serve({ dataDir: there }).then(String, String), `in use by process ${first.pid} on `);
  assert.ok(await isAcked(first, 'between'));

  first.child.kill('SIGSTOP');
  const second = await serve({ dataDir: there });
  assert.ok(await isAcked(second, 'second'));
  first.child.kill('SIGCONT');
  assert.not.ok(await isAcked(first, 'late'));
  await until(() => first.output.stderr.includes('has taken it over'));
  await first.end();
  assert.match(await serve({ dataDir: here }).then(String, String), `in use by process ${second.pid} on `);
  await second.end();

  const { address } = await serve({ dataDir: here });
  assert.is((await run(['consume', 'default', '--to', address])).stdout, 'before\nbetween\nsecond\n');
});

test.run();
