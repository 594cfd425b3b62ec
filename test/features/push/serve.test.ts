// Pushes of a real server to a real HTTP application.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { jobIdOf } from '../../../src/features/push/request.ts';
import { RESULT_SIZE_MAX } from '../../../src/wire/groups/job-outcomes.ts';
import { freeAddress, run, spawnSidelog, temporaryFolder, until } from '../../support/sidecar.ts';
import { App, cleanUp, pushing } from './app.ts';

const test = suite('push/serve');
test.after.each(cleanUp);

test('one POST enqueues a job, and one route handles it', async () => {
  const app = await App.start();
  const { server, drained, page, status, client } = await pushing(`${app.url}?v=1`);
  const body = JSON.stringify({ key: 'ada', value: { to: 'ada' } });
  const json = { 'content-type': 'application/json' };
  await fetch(`http://${server.address}/v1/logs/jobs/records`, { method: 'POST', headers: json, body });

  const [{ method, url, headers, body: job }] = await app.waitFor(1);
  assert.equal([method, url, job], ['POST', '/mail?v=1', '{"to":"ada"}']);
  const names = ['content-type', 'sidelog-key', 'sidelog-offset', 'sidelog-attempt', 'sidelog-max-attempts'];
  assert.equal(
    names.map((name) => headers[name]),
    ['application/json', 'ada', '0', '1', '10'],
  );
  assert.is((await drained()).done, 1);
  const { state, done, target } = await status();
  assert.equal([state, done, target], ['active', 1, `http://127.0.0.1:${app.port}/…`]);
  const metrics = await (await page('/metrics')).text();
  assert.match(metrics, 'sidelog_push_jobs_total{log="jobs",group="mail",result="done"} 1\n');
  assert.equal(await client.groups.create('jobs', 'mail'), { created: false });
});

test('after its group was deleted, a push repeats no finished job, and its ids have the salt of the log', async () => {
  const app = await App.start();
  const dataDir = temporaryFolder();
  const first = await pushing(app.url, [], [], dataDir);
  await first.enqueue('a', 'b');
  await first.drained();
  await first.client.groups.delete('jobs', 'mail');
  await first.server.end('SIGKILL');
  const { client, enqueue, drained, statusWhen } = await pushing(app.url, [], [], dataDir);
  await statusWhen(({ state }) => state === 'active');
  const { appendTime } = await enqueue('c');
  await drained();
  assert.equal(app.received.map(({ body }) => body).sort(), ['a', 'b', 'c']);
  const idSalt = (await client.logs.describe('jobs')).logUid;
  const job = { log: 'jobs', group: 'mail', record: { offset: 2, appendTime }, idSalt };
  assert.is(app.received[2].headers['webhook-id'], jobIdOf(job));
});

test("the response body is the job's result, unless it is too large", async () => {
  const large = 'x'.repeat(RESULT_SIZE_MAX);
  const app = await App.start(({ body }, response) => {
    const type = body.endsWith('json') ? 'application/json' : 'application/octet-stream';
    response.writeHead(200, { 'content-type': type });
    response.end({ json: '{"n":1}', 'bad json': '{', large, 'too large': large.repeat(4) }[body]);
  });
  const { client, enqueue } = await pushing(app.url);
  await client.groups.alter('jobs', 'mail', { resultsMs: 3_600_000 });
  await enqueue('json', 'empty', 'bad json', 'large', 'too large');
  const jobs = await Promise.all(
    [0, 1, 2, 3, 4].map((offset) => client.groups.waitForJob('jobs', 'mail', offset)),
  );
  assert.ok(jobs.every(({ outcome }) => outcome === 'done'));
  assert.equal([jobs[0].result, jobs[1].resultState, `${jobs[2].result}`], [{ n: 1 }, 'empty', '{']);
  assert.ok(`${jobs[3].result}` === large);
  assert.match(jobs[4].resultError, 'is larger than');
});

test('each kind of response settles its job, and one hanging job holds up no other', async () => {
  const token = join(temporaryFolder(), 'token');
  writeFileSync(token, 'very-secret-token');
  const app = await App.start(({ body, headers }, response) => {
    const isRepeat = app.received.filter((each) => each.body === body).length > 1;
    if (body === 'hangs') return;
    if (body === '404') response.writeHead(404).write(`no route for ${headers.authorization}`);
    if (body === '302') response.writeHead(302, { location: '/elsewhere' });
    if (body === 'dead') response.writeHead(400, { 'Sidelog-Job': 'dead' });
    if (body === 'busy' && !isRepeat) response.writeHead(429, { 'Retry-After': '0' });
    if (body === 'reset') return response.destroy();
    response.end();
  });
  const { client, enqueue, group } = await pushing(app.url, [`tokenFile=${token}`, 'parallel=2']);
  await client.groups.alter('jobs', 'mail', { maxAttempts: 2, delayMs: 10 });
  await enqueue('hangs', '404', '302', 'dead', 'busy', 'reset', 'fine');

  const { done, dead, held } = await until(() => group().then((now) => now.backlog === 1 && now));
  assert.equal({ done, dead, held }, { done: 2, dead: 4, held: 1 });
  const attemptsOf = (body: string): string =>
    app.received.flatMap((each) => (each.body === body ? [each.headers['sidelog-attempt']] : [])).join();
  assert.equal(['404', '302', 'reset', 'dead', 'busy'].map(attemptsOf), ['1,2', '1,2', '1,2', '1', '1,1']);
  assert.is(new Set(app.received.map(({ headers }) => headers['webhook-id'])).size, 7);
  const { jobs } = await client.groups.listJobs('jobs', 'mail', { state: 'dead' });
  const error = jobs.find(({ offset }) => offset === 1)!.error;
  assert.is(error, 'the endpoint responded with 404: no route for Bearer [hidden]');
});

test('jobs use no attempt while the application is down, before its start or after it', async () => {
  const app = await App.reserve();
  const { client, enqueue, group, statusWhen, drained } = await pushing(app.url);
  await client.groups.alter('jobs', 'mail', { maxAttempts: 1 });
  await enqueue('a', 'b');
  assert.match((await statusWhen(({ state }) => state === 'unreachable')).lastError, 'ECONNREFUSED');
  assert.is((await group()).attempts, 0);
  app.route = (_, response) => response.writeHead(200, { connection: 'close' }).end();
  await app.listen();
  await drained();

  app.close();
  await enqueue(...'cdefghijklmnopqrstuv');
  await statusWhen(({ state, released }) => state === 'unreachable' && released > 0);
  await app.listen();
  const { done, dead } = await drained();
  assert.equal({ done, dead }, { done: 22, dead: 0 });
});

test('an untrusted server and a missing client certificate use no attempt', async () => {
  const certs = join(temporaryFolder(), 'certs');
  await run(['certs', 'init', '--dir', certs]);
  const [ca, cert, key] = ['ca', 'server', 'server-key'].map((name) => readFileSync(`${certs}/${name}.pem`));
  const app = await App.reserve();
  await app.listen({ ca, cert, key, requestCert: true });
  const url = app.url.replace('http:', 'https:');

  const first = await pushing(url);
  await first.client.groups.alter('jobs', 'mail', { maxAttempts: 1 });
  await first.enqueue('a');
  assert.match((await first.statusWhen(({ state }) => state === 'unreachable')).lastError, "push's tlsCa");
  await first.server.end();

  const second = await pushing(url, [`tlsCa=${certs}/ca.pem`], [], first.server.dataDir);
  const { state, lastError } = await second.statusWhen(({ released }) => released >= 2);
  assert.equal([state, /tlsCert and tlsKey/.test(lastError)], ['unreachable', true]);
  await second.server.end();

  const third = await pushing(url, [`tlsDir=${certs}`], [], first.server.dataDir);
  assert.is((await third.drained()).done, 1);
});

test("a request is aborted at the group's timeout, and the attempt fails", async () => {
  let isAborted = false;
  const app = await App.start((_, response) => response.on('close', () => (isAborted = true)));
  const { client, enqueue, drained } = await pushing(app.url);
  await client.groups.alter('jobs', 'mail', { maxAttempts: 1, timeoutMs: 500 });
  await enqueue('hangs');
  assert.is((await drained()).dead, 1);
  await until(() => isAborted);
});

test('a deleted group is not created again, and the push resumes when an operator creates it', async () => {
  const app = await App.start();
  const { client, enqueue, statusWhen } = await pushing(app.url);
  await client.groups.delete('jobs', 'mail');
  await statusWhen(({ state }) => state === 'blocked');
  await enqueue('a');
  assert.equal(await client.groups.list('jobs'), []);
  await client.groups.create('jobs', 'mail', { byKey: true });
  await statusWhen(({ state, done }) => state === 'active' && done === 1);
});

test('a node is ready only after it has created the log and the group of its push', async () => {
  const [app, address] = [await App.start(), await freeAddress()];
  spawnSidelog([
    'serve',
    '--data-dir',
    temporaryFolder(),
    '--listen',
    address,
    '--push',
    `jobs/mail=${app.url}`,
  ]);
  const statusOf = async (path) => (await fetch(`http://${address}${path}`).catch(() => null))?.status;

  await until(async () => (await statusOf('/readyz')) === 200, 30_000);

  assert.is(await statusOf('/v1/logs/jobs/groups/mail'), 200);
});

test.run();
