// The active version of a bucket: a deploy must not raise it, or the previous release could not take over again.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ACTIVE_VERSION_MAX, JOBS_VERSION } from '../../../src/node/active-version.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, type Server } from '../../support/sidecar.ts';
import { Pool } from '../pool/processes.ts';
import { Prefix } from './processes.ts';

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

test('a pool instance stays at version 3, and refuses an upgrade', async () => {
  const pool = await Pool.on(mock);
  try {
    const instance = await serve({ args: ['--bucket-pool', pool.url, ...pool.forward], env: pool.env });
    const upgrade = await run(['upgrade', 'finalize', '--yes', '--to', instance.address]);
    assert.match(upgrade.stderr, 'pool instances stay at active version 3');
    assert.is(await versionOf(instance), JOBS_VERSION);
  } finally {
    await endAll();
    pool.close();
  }
});

test.run();
