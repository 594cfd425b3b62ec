// This build takes over a bucket or a pool that a release wrote, and the release can take it back.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Pool } from '../features/pool/processes.ts';
import { post, uidOf } from '../features/bucket/processes.ts';
import { readValues } from '../support/clients.ts';
import { S3Mock } from '../support/s3-mock.ts';
import { endAll, serve, temporaryFolder, until } from '../support/sidecar.ts';
import { checkContents, writeContents } from './contents.ts';
import { current, isLatest, testEachRelease, withClient } from './release.ts';

const test = suite('releases/bucket');

let store: S3Mock;
let pool: Pool;

test.before.each(async () => {
  store = await S3Mock.start();
  pool = await Pool.on(store);
});

test.after.each(async () => {
  await endAll();
  pool.close();
  store.close();
});

function serveBucket({ program }, dataDir?: string) {
  const args = ['--bucket', store.url('shop'), '--bucket-interval', '1ms'];
  return serve({ program, dataDir, args, env: store.env });
}

for (const [directory, keepsDirectory] of [
  ['an empty directory', false],
  ['the directory of the release', true],
]) {
  testEachRelease(
    test,
    `this build takes its bucket over on ${directory}, and hands it back`,
    async (release) => {
      const old = await serveBucket(release);
      const written = await writeContents(release, old.address);
      await old.end('SIGKILL');

      const server = await serveBucket(current, keepsDirectory ? old.dataDir : undefined);
      await checkContents(server.address, written);
      assert.is(await server.end(), 0);

      const { address } = await serveBucket(release);
      const values = await withClient(release, address, (client) => readValues(client, 'reminders'));
      assert.equal(values, ['delivered', 'pending']);
    },
  );
}

testEachRelease(
  test,
  'a rollback works on the directory of a standby, and so does the next upgrade',
  async (release) => {
    const old = await serveBucket(release);
    await post(old, 'default', 'before');
    await old.end();
    const earlier = store.keysUnder('shop/releases/');
    const standby = await serveBucket(current);
    const owner = await serveBucket(current);
    await post(owner, 'default', 'upgraded');
    await post(standby, 'default', 'rejected');
    await until(() => standby.output.stderr.includes('"standing by"'));
    await standby.end();
    await owner.end();
    assert.is(store.keysUnder('shop/releases/').filter((key) => !earlier.includes(key)).length, 1);

    const rolledBack = await serveBucket(release, standby.dataDir);
    await post(rolledBack, 'default', 'rolled back');
    await rolledBack.end();
    const { address, output } = await serveBucket(current, standby.dataDir);
    assert.not.match(output.stderr, 'standing by');
    const values = await withClient(current, address, (client) => readValues(client, 'default'));
    assert.equal(values, ['before', 'upgraded', 'rolled back']);
  },
);

for (const signal of ['SIGTERM', 'SIGKILL']) {
  const title = `a rollback after ${signal} finds a deleted log in the trash, beside a new log of its name`;
  testEachRelease(test, title, (release) => rollBackWithTrash(release, signal), isLatest);
}

async function rollBackWithTrash(release, signal: string) {
  await (await serveBucket(release)).end();
  const server = await serveBucket(current);
  await post(server, 'default', 'deleted');
  const uid = await uidOf(server, 'default');
  await withClient(current, server.address, async ({ logs }) => {
    await logs.delete('default');
    await logs.create('default');
  });
  await post(server, 'default', 'recreated');
  await server.end(signal);

  const rolledBack = await serveBucket(release);
  await withClient(release, rolledBack.address, ({ logs }) => logs.restore('undeleted', uid));
  assert.is(await rolledBack.end(), 0);
  await withClient(current, (await serveBucket(current)).address, async (client) => {
    const values = [await readValues(client, 'default'), await readValues(client, 'undeleted')];
    assert.equal([values, await client.logs.list({ trash: true })], [[['recreated'], ['deleted']], []]);
  });
}

testEachRelease(test, 'this build restores a directory from its bucket', async (release) => {
  const old = await serveBucket(release);
  const written = await writeContents(release, old.address);
  assert.is(await old.end(), 0);
  const dataDir = join(temporaryFolder(), 'data');
  await current.command(['restore', store.url('shop'), '--data-dir', dataDir], { env: store.env });
  await checkContents((await serve({ dataDir })).address, written, { isRestored: true });
});

function servePool({ program }) {
  const args = ['--bucket-pool', pool.url, ...pool.forward, '--shutdown-grace', '20s', '--drain', '0'];
  return serve({ program, args, env: pool.env });
}

/** One build leaves a backlog in the pool while the endpoint is down, and the other build delivers it. */
async function adoptBacklog(writer, adopter) {
  const bodies = ['a', 'b', 'c'];
  pool.statusFor = () => 503;
  const stopped = await servePool(writer);
  for (const body of bodies) assert.ok(await pool.post(stopped, body));
  assert.is(await stopped.end(), 0, stopped.output.stderr);

  pool.statusFor = () => 200;
  await servePool(adopter);
  await pool.delivered();
  assert.equal([...pool.accepted.keys()], bodies);
}

testEachRelease(test, 'this build adopts the backlog of its pool instance', (release) =>
  adoptBacklog(release, current),
);

testEachRelease(test, 'it adopts the backlog of a pool instance of this build', (release) =>
  adoptBacklog(current, release),
);

test.run();
