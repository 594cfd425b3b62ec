// A shutdown that outlasts --shutdown-grace continues while it makes progress. The tests load a script into the server
// that changes its syncs after SIGINT.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Receiver } from '../features/forwards/http/support.ts';
import { S3Mock } from '../support/s3-mock.ts';
import { endAll, type ServeOptions, type Server, serve, temporaryFolder } from '../support/sidecar.ts';

const test = suite('faults/slow-shutdown');
let mock: S3Mock;
let endpoint: Receiver;
test.before(async () => {
  mock = await S3Mock.start();
  endpoint = await Receiver.start();
});
test.after.each(endAll);
test.after(() => {
  mock.close();
  endpoint.close();
});

/** Returns a statement that blocks the server. */
function pause(ms: number): string {
  return `Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${ms})`;
}

/** `onSync` is the body of a function that gets `finish`, which reports success, and `count`, which starts at 1. */
async function serveWithSyncs(
  grace: string,
  onSync: string,
  { args = [], env }: ServeOptions = {},
): Promise<Server> {
  const script = join(temporaryFolder(), 'syncs.cjs');
  writeFileSync(
    script,
    `const fs = require('node:fs');
    const onSync = (finish, count) => { ${onSync} };
    let isStopping = false;
    let count = 0;
    process.once('SIGINT', () => (isStopping = true));
    for (const name of ['fsync', 'fdatasync']) {
      const sync = fs[name];
      fs[name] = (fd, done) => (isStopping ? onSync(() => done(null), ++count) : sync(fd, done));
    }`,
  );
  const server = await serve({
    args: ['--shutdown-grace', grace, ...args],
    env: { ...env, NODE_OPTIONS: `--require ${script}` },
  });
  const url = `http://${server.address}/v1/logs/default/records`;
  const headers = { 'content-type': 'application/json' };
  assert.ok((await fetch(url, { method: 'POST', headers, body: '{"value":"a"}' })).ok);
  return server;
}

async function expectCleanExit(server: Server): Promise<void> {
  const startMs = performance.now();
  assert.is(await server.end(), 0, server.output.stderr);
  assert.ok(performance.now() - startMs > 2_000, 'the shutdown outlasted its grace period');
}

test('a server that is paused while it closes its logs exits cleanly', async () => {
  await expectCleanExit(await serveWithSyncs('2s', `if (count === 1) ${pause(2_200)}; finish();`));
});

test('a server exits cleanly if its syncs outlast the grace period only together', async () => {
  await expectCleanExit(await serveWithSyncs('2s', 'setTimeout(finish, 1100);'));
});

test('a server kills itself if its disk stalls in the middle of the shutdown', async () => {
  const server = await serveWithSyncs('500ms', 'if (count === 1) setTimeout(finish, 300);');
  assert.is(await server.end(), null);
  assert.is(server.child.signalCode, 'SIGKILL');
});

test('a pause does not make a server abandon its last upload', async () => {
  const args = ['--bucket', mock.url('paused'), '--bucket-ack', 'disk', '--bucket-interval', '1h'];
  const server = await serveWithSyncs('5s', `if (count === 1) ${pause(5_200)}; finish();`, {
    args,
    env: mock.env,
  });
  await expectCleanExit(server);
});

/** An instance whose logs need more syncs than the pool's own limits have time for. */
async function serveInPool(name: string, onSync: string): Promise<Server> {
  const forward = ['--forward', `hooks=${endpoint.url}`];
  const options = { args: ['--bucket-pool', mock.url(name), ...forward, '--drain', '0'], env: mock.env };
  const server = await serveWithSyncs('2s', onSync, options);
  for (let i = 0; i < 8; i++) {
    const url = `http://${server.address}/v1/logs/log-${i}`;
    const headers = { 'content-type': 'application/json' };
    assert.ok((await fetch(url, { method: 'PUT', headers, body: '{}' })).ok);
    assert.ok((await fetch(`${url}/records`, { method: 'POST', headers, body: '{"value":"a"}' })).ok);
  }
  return server;
}

test('an instance of a pool exits cleanly while its queue of syncs advances', async () => {
  const inTurn =
    'global.queue = Promise.resolve(global.queue).then(() => new Promise((next) => setTimeout(next, 450)))';
  await expectCleanExit(
    await serveInPool('slow', `if (count > 16) return finish(); (${inTurn}).then(finish);`),
  );
});

test('an instance of a pool kills itself if its disk stalls', async () => {
  const server = await serveInPool('stalled', '');
  assert.is(await server.end(), null);
  assert.is(server.child.signalCode, 'SIGKILL');
});

test.run();
