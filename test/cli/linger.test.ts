// A platform sends SIGTERM to an app and its sidecar at the same time.
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { App, cleanUp, pushing } from '../features/push/app.ts';
import { serve, until } from '../support/sidecar.ts';

const test = suite('cli/linger');
test.after.each(cleanUp);

const WAITING = 'waiting for local clients';

/** Sends SIGTERM, and resolves once the server waits. */
async function terminate(server) {
  const ended = server.end('SIGTERM');
  await until(() => server.output.stderr.includes(WAITING));
  return { ended };
}

function statusOf(server, path, agent = false) {
  return new Promise((resolve, reject) => {
    const onResponse = (response) => response.resume().on('end', () => resolve(response.statusCode));
    get({ host: '127.0.0.1', port: server.port, path, agent }, onResponse).on('error', reject);
  });
}

test('the server is not ready, but stores records until its client disconnects', async () => {
  const server = await serve();
  const client = await connect({ address: server.address });
  const { ended } = await terminate(server);
  assert.is(await statusOf(server, '/readyz'), 503);
  await sleep(300);
  await client.produce('default', [{ value: 'last' }]);
  const late = await connect({ address: server.address });
  assert.is((await late.fetch('default', { from: 'earliest' })).records.length, 1);
  await Promise.all([client.close(), late.close()]);
  assert.is(await ended, 0);
});

test('an idle HTTP client is served, but cannot keep the server running', async () => {
  const server = await serve();
  const agent = new Agent({ keepAlive: true });
  assert.is(await statusOf(server, '/livez', agent), 200);
  const { ended } = await terminate(server);
  await sleep(1_000);
  assert.is(await statusOf(server, '/livez', agent), 200);
  assert.is(await ended, 0);
  agent.destroy();
});

test("a forward sends the client's last records, although --drain has already ended", async () => {
  const app = await App.start((_, response) => response.end());
  const server = await serve({ args: ['--forward', `out=${app.url}`, '--drain', '500ms'] });
  const client = await connect({ address: server.address });
  const { ended } = await terminate(server);
  await sleep(700);
  await client.produce('out', [{ value: 'last' }]);
  await client.close();
  assert.is(await ended, 0);
  assert.match(app.received.map(({ body }) => body).join(), 'last');
});

test('an open push finishes after the grace period, and no further job is pushed', async () => {
  const open = [];
  const app = await App.start((_, response) => open.push(response));
  const { server, enqueue, group, client } = await pushing(app.url, [], ['--shutdown-grace', '500ms']);
  await enqueue('first');
  await app.waitFor(1);
  const { ended } = await terminate(server);
  await enqueue('second');
  await sleep(700);
  open[0].end();
  await until(async () => (await group()).backlog === 1);
  await client.close();
  assert.equal([await ended, app.received.length], [0, 1]);
});

test('a second signal ends the wait', async () => {
  const server = await serve();
  const client = await connect({ address: server.address });
  await terminate(server);
  await sleep(600);
  const closed = once(server.child, 'close');
  server.child.kill('SIGTERM');
  await closed;
  assert.not.match(server.output.stderr, '"stopped"');
  await client.close({ timeoutMs: 0 });
});

for (const [situation, signal, options] of [
  ['SIGINT', 'SIGINT', {}],
  ['a server for other hosts', 'SIGTERM', { listen: '0.0.0.0:0', args: ['--private-network', 'localhost'] }],
]) {
  test(`${situation} does not wait for clients`, async () => {
    const server = await serve(options);
    const client = await connect({ address: `127.0.0.1:${server.port}` });
    assert.is(await server.end(signal), 0);
    assert.not.match(server.output.stderr, WAITING);
    await client.close({ timeoutMs: 0 });
  });
}

test.run();
