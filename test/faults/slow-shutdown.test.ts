// A shutdown that outlasts --shutdown-grace continues while it makes progress. The tests load a script into the server
// that changes its syncs after SIGTERM.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, type Server, serve, temporaryFolder } from '../support/sidecar.ts';

const test = suite('faults/slow-shutdown');
test.after.each(endAll);

/** `onSync` is the body of a function that gets `finish`, which reports success, and `count`, which starts at 1. */
async function serveWithSyncs(grace: string, onSync: string): Promise<Server> {
  const script = join(temporaryFolder(), 'syncs.cjs');
  writeFileSync(
    script,
    `const fs = require('node:fs');
    const onSync = (finish, count) => { ${onSync} };
    let isStopping = false;
    let count = 0;
    process.once('SIGTERM', () => (isStopping = true));
    for (const name of ['fsync', 'fdatasync']) {
      const sync = fs[name];
      fs[name] = (fd, done) => (isStopping ? onSync(() => done(null), ++count) : sync(fd, done));
    }`,
  );
  const server = await serve({
    args: ['--shutdown-grace', grace],
    env: { NODE_OPTIONS: `--require ${script}` },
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
  const pause = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2200)';
  await expectCleanExit(await serveWithSyncs('2s', `if (count === 1) ${pause}; finish();`));
});

test('a server exits cleanly if its syncs outlast the grace period only together', async () => {
  await expectCleanExit(await serveWithSyncs('2s', 'setTimeout(finish, 1100);'));
});

test('a server kills itself if its disk stalls in the middle of the shutdown', async () => {
  const server = await serveWithSyncs('500ms', 'if (count === 1) setTimeout(finish, 300);');
  assert.is(await server.end(), null);
  assert.is(server.child.signalCode, 'SIGKILL');
});

test.run();
