// Task queues need active version 5. Below it, creating a queue must fail before it changes anything.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { freeAddress, serve } from '../support/sidecar.ts';
import { admin, QUEUE, withApps } from '../client/tasks/faults/app.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/tasks');

async function checkRefused(server, app) {
  for (const name of ['existing', QUEUE]) {
    await app.define({ name, address: server.address });
    assert.match(await app.failure('enqueue', { input: { order: 1 } }), /UNSUPPORTED_FEATURE.*upgrade/is);
    assert.match(await app.failure('work'), /UNSUPPORTED_FEATURE.*upgrade/is);
  }
  await admin(server, async (client) => {
    const logs = (await client.logs.list()).map(({ log, committedEnd }) => `${log} ${committedEnd}`);
    assert.equal(logs, ['default 0', 'existing 0']);
    assert.equal(await client.groups.list('existing'), []);
  });
}

async function checkUpgrade(release, apps) {
  const old = await serve({ program: release.program, listen: await freeAddress() });
  await admin(old, (client) => client.logs.create('existing'));
  const app = await apps.start(old);
  await checkRefused(old, app);
  await old.end();
  const server = await serve({ dataDir: old.dataDir, listen: old.address });
  await checkRefused(server, app);
  await current.command(['upgrade', 'finalize', '--yes', '--to', server.address]);
  const id = await app.enqueue(1);
  await app.drain();
  await apps.checkDone(app, { id, order: 1 });
}

for (const language of ['TypeScript', 'Python']) {
  testEachRelease(
    test,
    `${language}: a queue changes nothing until the active version is raised`,
    (release) => withApps(language, (apps) => checkUpgrade(release, apps)),
    ({ activeVersion }) => activeVersion === 4,
  );
}

test.run();
