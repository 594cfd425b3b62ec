// The active version of a bucket: a deploy must not raise it above the minimum, or the previous release could not take over again.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ACTIVE_VERSION_MAX, ACTIVE_VERSION_MIN } from '../../../src/node/active-version.ts';
import { formerBuild } from '../../planted/other-builds.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, type Server, serve as serveProcess, until } from '../../support/sidecar.ts';
import { Pool } from '../pool/processes.ts';
import { Prefix, post, valuesOf } from './processes.ts';

const test = suite('the active version of a bucket');
let mock: S3Mock;

test.before.each(async () => {
  mock = await S3Mock.start();
});
test.after.each(async () => {
  await endAll();
  mock.close();
});

async function versionOf({ address }: Server): Promise<number> {
  const response = await fetch(`http://${address}/status`);
  return ((await response.json()) as { activeVersion: number }).activeVersion;
}

test('an empty bucket with a new directory starts at the newest version', async () => {
  const bucket = new Prefix(mock, 'shop');
  const first = await bucket.serve();
  assert.is(await versionOf(first), ACTIVE_VERSION_MAX);
  await first.end('SIGKILL');
  assert.is(await versionOf(await bucket.serve()), ACTIVE_VERSION_MAX);
});

test('a standby leaves the version of an old owner alone, and raises it when it takes over', async () => {
  const bucket = new Prefix(mock, 'shop');
  const program = await formerBuild();
  const args = ['--bucket', bucket.url];
  const first = await serveProcess({ args, env: mock.env, program });
  assert.ok((await post(first, 'default', 'a')).ok);
  const owner = await serveProcess({ args, env: mock.env, program });
  await post(first, 'default', 'rejected').catch(() => {});
  await until(() => first.output.stderr.includes('"standing by"'));
  await first.end();

  const standby = bucket.serve([], first.dataDir, first.address);
  const isStandby = async () =>
    (await run(['ready', '--to', first.address, '--or-standby'])).stdout.includes('standby');
  await until(isStandby);
  assert.ok((await post(owner, 'default', 'b')).ok);
  assert.is(await versionOf(owner), 6);
  await owner.end();

  const next = await standby;
  assert.is(await versionOf(next), ACTIVE_VERSION_MIN);
  assert.ok((await post(next, 'default', 'c')).ok);
  assert.equal(await valuesOf(next, 'default'), ['a', 'b', 'c']);
  assert.match(await serveProcess({ args, env: mock.env, program }).catch(String), 'it has active version 9');
});

test('a pool instance stays at the minimum, and refuses an upgrade, a key index and partitions', async () => {
  const pool = await Pool.on(mock);
  try {
    const instance = await serve({ args: ['--bucket-pool', pool.url, ...pool.forward], env: pool.env });
    const upgrade = await run(['upgrade', 'finalize', '--yes', '--to', instance.address]);
    assert.match(upgrade.stderr, 'pool instances stay at active version 9');
    for (const line of [
      'log alter hooks --key-index',
      'log create b --partitions 2',
      'consume hooks --key k',
    ]) {
      const { code, stderr } = await run([...line.split(' '), '--to', instance.address]);
      assert.is(code, 1, line);
      assert.match(stderr, /this node is in a pool, which has no (key index|partitions)/);
    }
    assert.is(await versionOf(instance), ACTIVE_VERSION_MIN);
  } finally {
    await endAll();
    pool.close();
  }
});

test.run();
