// The shutdown of a server that pushes jobs, also when the server gets no processor time for a while.
import type { ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Server, until } from '../../support/sidecar.ts';
import { App, cleanUp, pushing } from './app.ts';

const test = suite('push/shutdown');
test.after.each(cleanUp);

/** Restarts the server, and returns the body and attempt of each job that it pushes. */
async function jobsAfterRestart(app: App, { dataDir }: Server): Promise<unknown[]> {
  const before = app.received.length;
  app.route = (_, response) => response.end();
  await (await pushing(app.url, [], [], dataDir)).drained();
  return app.received.slice(before).map(({ body, headers }) => [body, headers['sidelog-attempt']]);
}

test('shutdown lets an open request finish', async () => {
  const open: ServerResponse[] = [];
  const app = await App.start((_, response) => open.push(response));
  // The response must arrive within half of the grace period, however slow this process is.
  const { server, enqueue, page } = await pushing(app.url, [], ['--shutdown-grace', '5m']);
  await enqueue('finishes');
  await app.waitFor(1);
  const ended = server.end();
  await until(async () => (await page('/readyz')).status === 503);
  open[0]!.end();
  assert.is(await ended, 0);
  assert.equal(await jobsAfterRestart(app, server), []);
});

test('a request that shutdown cuts off uses no attempt', async () => {
  const app = await App.start(() => undefined);
  const { server, enqueue } = await pushing(app.url);
  await enqueue('hangs');
  await app.waitFor(1);
  assert.is(await server.end(), 0);
  assert.equal(await jobsAfterRestart(app, server), [['hangs', '1']]);
});

test('such a request uses no attempt if the server is paused for the whole grace period', async () => {
  const app = await App.start(() => undefined);
  const { server, enqueue, page } = await pushing(app.url);
  await enqueue('hangs');
  await app.waitFor(1);
  const ended = server.end();
  // If this process is slow, the server may already have exited.
  const isStopping = async (): Promise<boolean> => (await page('/readyz').catch(() => null))?.status !== 200;
  await until(isStopping);
  server.child.kill('SIGSTOP');
  await sleep(2_000);
  server.child.kill('SIGCONT');
  assert.is(await ended, 0);
  assert.equal(await jobsAfterRestart(app, server), [['hangs', '1']]);
});

test.run();
