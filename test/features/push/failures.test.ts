// What a push does and reports when its application fails.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, temporaryFolder, until } from '../../support/sidecar.ts';
import { App, cleanUp, pushing } from './app.ts';

const test = suite('push/failures');
test.after.each(cleanUp);

const eventsOf = (server, name) =>
  server.output.stderr
    .split('\n')
    .filter((line) => line.includes(`"event":"${name}"`))
    .map((line) => JSON.parse(line));

test('a streamed response that is cut off or times out fails its attempt, whatever its size', async () => {
  const app = await App.start(({ body }, response) => {
    response.write(
      Buffer.alloc(body === 'large' ? 1_000_000 : 1),
      () => body === 'hangs' || response.destroy(),
    );
  });
  const { client, enqueue, drained } = await pushing(app.url, ['parallel=1']);
  await client.groups.alter('jobs', 'mail', { maxAttempts: 1 });
  await enqueue('small', 'large');
  assert.is((await drained()).dead, 2);
  assert.match((await client.groups.waitForJob('jobs', 'mail', 1)).error, 'the response was cut off');
  await client.groups.alter('jobs', 'mail', { timeoutMs: 200 });
  await enqueue('hangs');
  assert.is((await drained()).dead, 3);
});

test('a streamed response that a shutdown cuts off is retried without using an attempt', async () => {
  const app = await App.start((_, response) => response.write('.'));
  const { server, enqueue } = await pushing(app.url);
  await enqueue('a');
  await app.waitFor(1);
  await server.end();
  await pushing(app.url, [], [], server.dataDir);
  assert.is((await app.waitFor(2))[1].headers['sidelog-attempt'], '1');
});

test('requests that break together get their attempts back, and run alone after a restart', async () => {
  const app = await App.start(() => undefined);
  const first = await pushing(app.url);
  await first.client.groups.alter('jobs', 'mail', { maxAttempts: 1 });
  await first.enqueue('crash', 'a', 'b');
  await app.waitFor(3);
  app.close();
  await until(async () => (await first.group()).held === 0);
  await first.server.end();

  const open = new Set();
  app.route = ({ body }, response) => {
    open.add(response);
    setTimeout(() => {
      if (body === 'crash') for (const each of open) each.destroy();
      open.delete(response);
      response.end();
    }, 100);
  };
  await app.listen();
  const { done, dead } = await (await pushing(app.url, [], [], first.server.dataDir)).drained();
  assert.equal([done, dead, app.received.length], [2, 1, 6]);
});

test('a connection is not reused after a 5xx, and the log summarizes the failures', async () => {
  const sockets = new Set();
  const app = await App.start((_, response) => {
    sockets.add(response.socket);
    response.writeHead(500).end('no database');
  });
  const { server, client, enqueue, drained } = await pushing(app.url);
  await client.groups.alter('jobs', 'mail', { maxAttempts: 1 });
  await enqueue(...Array(30).fill('a'));
  await drained();
  await server.end();
  assert.is(sockets.size, 30);
  const lines = eventsOf(server, 'pushed job failed');
  assert.is(lines[0].reason, 'the endpoint responded with 500');
  assert.equal([lines.length <= 3, lines.reduce((sum, { failures }) => sum + failures, 0)], [true, 30]);
});

test('a push backs off from an unavailable application, says so, and recovers', async () => {
  const app = await App.start((_, response) => response.writeHead(503).end());
  const { server, enqueue, statusWhen, drained, status } = await pushing(app.url);
  await enqueue(...Array(100).fill('a'));
  assert.is((await statusWhen(({ state }) => state === 'backing-off')).concurrency, 1);
  app.route = (_, response) => response.end();
  assert.is((await drained()).done, 100);
  const { state, concurrency, failed } = await status();
  assert.equal([state, concurrency, failed < 20], ['active', 8, true]);
  for (const event of ['push is backing off', 'push resumed']) assert.is(eventsOf(server, event).length, 1);
});

test("the Retry-After of a 503 lengthens the group's backoff, and never shortens it", async () => {
  const app = await App.start(({ body }, response) => response.writeHead(503, { 'retry-after': body }).end());
  const { client, enqueue, group } = await pushing(app.url);
  await client.groups.alter('jobs', 'mail', { delayMs: 100_000 });
  await enqueue('1', '1000');
  await until(async () => (await group()).delayed === 2);
  const { jobs } = await client.groups.listJobs('jobs', 'mail', { state: 'delayed' });
  assert.ok(jobs[0].leftMs > 50_000 && jobs[1].leftMs > 900_000, JSON.stringify(jobs));
});

test("status and the dashboard show a handler's error text only to clients with consume", async () => {
  const cwd = temporaryFolder();
  const tokenOf = async (name) => /sl_[\w-]+/.exec((await run(['token', 'create', name], { cwd })).stdout)[0];
  const [sender, reader] = [await tokenOf('sender'), await tokenOf('reader')];
  const rules = ['local, *, produce', 'sender, *, produce', 'reader, *, produce', 'reader, jobs, consume'];
  writeFileSync(join(cwd, 'policy.csv'), rules.map((rule) => `p, ${rule}\n`).join(''));
  const files = ['--tokens', join(cwd, 'tokens.csv'), '--policy', join(cwd, 'policy.csv')];
  const app = await App.start(({ url }, response) => response.writeHead(500).end(`no invoice at ${url}`));
  const summary = 'the endpoint responded with 500';
  for (const open of [[], ['--http-open']]) {
    const { server, enqueue, statusWhen } = await pushing(
      `${app.url}/invoice/k3yInPath`,
      [],
      [...files, ...open],
    );
    await enqueue('a');
    await statusWhen(({ failed }) => failed > 0);
    const errorFor = async (token, path) => {
      const headers = { authorization: `Bearer ${token}` };
      let text = '';
      for await (const chunk of (await fetch(`http://${server.address}${path}`, { headers })).body) {
        text += Buffer.from(chunk);
        if (text.includes('\n\n')) break;
      }
      return /"lastError":"(.*?)"/.exec(text)[1];
    };
    for (const path of ['/status', '/events']) {
      assert.is(await errorFor(reader, path), `${summary}: no invoice at /mail/invoice/[hidden]`);
      assert.is(await errorFor(sender, path), open.length > 0 ? '' : summary);
    }
  }
});

test('large jobs wait for memory, do not stop another push, and free their memory', async () => {
  const open = [];
  const app = await App.start(({ url }, response) =>
    url === '/mail' ? open.push(response) : response.end(),
  );
  const flags = ['--memory-budget', '128MiB', '--push', `other/mail=${app.url}/other`];
  const { client, enqueue, page, drained } = await pushing(app.url, ['parallel=32'], flags);
  const usedBytes = async () => (await (await page('/status')).json()).memory.usedBytes.pushes;
  const value = 'x'.repeat(900_000);
  for (let i = 0; i < 16; i++) await enqueue(value);
  await app.waitFor(3);
  await client.produce('other', { value });
  assert.is((await client.groups.waitForJob('other', 'mail', 0)).outcome, 'done');
  assert.ok(open.length <= 5, `${open.length} jobs are in memory`);
  assert.ok((await usedBytes()) >= 3 * value.length);
  app.route = (_, response) => response.end();
  for (const response of open) response.end();
  assert.is((await drained()).done, 16);
  assert.ok(app.received.every(({ headers, body }) => headers['sidelog-attempt'] === '1' && body === value));
  await until(async () => (await usedBytes()) === 0);
});

test('a push reserves memory for results until it has seen that they are small', async () => {
  const open = [];
  const app = await App.start((_, response) => open.push(response));
  const { client, enqueue, group } = await pushing(app.url, ['parallel=32'], ['--memory-budget', '128MiB']);
  await client.groups.alter('jobs', 'mail', { resultsMs: 3_600_000 });
  await enqueue(...Array(40).fill('a'));
  await app.waitFor(8);
  await until(async () => (await group()).held === 8);
  for (const response of open) response.end('small');
  await app.waitFor(40);
});

test.run();
