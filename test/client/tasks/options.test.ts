// A task's own limits, its hook for dead jobs, and debounce, on a server and in the test mode.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../../src/client/client.ts';
import { Op } from '../../../src/wire/ops.ts';
import { proxyTo } from '../../support/proxy.ts';
import { temporaryFolder, until } from '../../support/sidecar.ts';
import { drain, failureOf, gate, openQueue, start, stopAll } from './queues.ts';

const test = suite('client/tasks/options');
test.after.each(stopAll);

const DEAD_LOG = 'shop.tasks.dead';
const fail = (input) => Promise.reject(new Error(`failed ${input}`));
const giveUp = () => Promise.reject(new JobError('gave up', { action: 'dead' }));

test('a limit above that of the queue is refused when the task is defined', () => {
  const queue = openQueue('shop', { timeoutMs: 1000 });
  assert.throws(() => queue.task('a', { maxAttempts: 11 }, fail), /at most the queue's 10, not 11/);
  assert.throws(() => queue.task('a', { timeoutMs: 1001 }, fail), /at most the queue's 1000/);
  assert.throws(() => queue.task('a', { timeoutMs: 0 }, fail), /no limit/);
  assert.throws(() => queue.task('a', { delayMs: 2, maxDelayMs: 1 }, fail), /at most its maxDelayMs/);
  queue.task('a', { maxAttempts: 10, timeoutMs: 1000 }, fail);
});

test('a task has its own attempts and backoff, and the group stays as it is', async () => {
  const { client, queue: open } = await start();
  const queue = open('shop', { maxAttempts: 4, delayMs: 0 });
  const starts: [number, number][] = [];
  const mail = queue.task('mail', { maxAttempts: 3, delayMs: 100 }, (input, job) => {
    starts.push([Date.now(), job.maxAttempts]);
    return fail(input);
  });
  const jobs = [await mail.enqueue('m'), await queue.task('plain', fail).enqueue('p')];
  await drain(queue);
  const [own, plain] = await Promise.all(jobs.map(({ id }) => queue.status(id)));
  assert.equal([own.state, own.attempts, plain.attempts, starts[0][1]], ['dead', 3, 4, 3]);
  assert.match(own.error, 'failed m');
  assert.ok(starts[1][0] - starts[0][0] >= 99 && starts[2][0] - starts[1][0] >= 199);
  assert.is((await client.groups.describe('shop', 'tasks')).maxAttempts, 4);
});

test('a timeout fails the attempt, and a handler that ignores it keeps its slot', async () => {
  const queue = (await start()).queue('shop');
  const hang = gate();
  const limits = { timeoutMs: 100, maxAttempts: 1 };
  const polite = await queue.task('polite', limits, (_, job) => once(job.signal, 'abort')).enqueue();
  const stuck = await queue.task('stuck', limits, () => hang.opened).enqueue();
  const next = await queue.task('next', () => 1).enqueue();
  void queue.work({ onError() {} });
  for (const { id } of [polite, stuck])
    assert.match((await failureOf(queue.result(id))).message, "task's timeout of 100 ms");
  assert.is((await queue.status(next.id, { maxWaitMs: 100 })).state, 'waiting');
  hang.open();
  assert.is(await queue.result(next.id), 1);
  assert.is((await queue.status(stuck.id)).state, 'dead');
});

test('a crash counts as an attempt, and the hook gets the input and the error', async () => {
  const { client, queue: open } = await start();
  const queue = open('shop');
  const deaths = [];
  const onDead = (input, job) => void deaths.push({ input, ...job });
  const mail = queue.task('mail', { maxAttempts: 1, onDead }, () => 'it ran');
  await queue.setup();
  const { id } = await mail.enqueue({ to: 'ada' }, { key: 'acme', headers: { a: 'b' } });
  await client.claim('shop', 'tasks', { leaseMs: 100 });
  await drain(queue);
  const [{ diedAt, error, ...death }] = deaths;
  const job = { id, queue: 'shop', task: 'mail', key: 'acme', headers: { a: 'b' }, attempts: 2 };
  assert.equal([death, deaths.length], [{ input: { to: 'ada' }, ...job }, 1]);
  assert.match(error, 'lease expired');
  assert.ok(Math.abs(Date.now() - diedAt) < 60_000);
});

test('a busy worker runs the last attempt of a task with few attempts after a crash', async () => {
  const { client, queue: open } = await start();
  const queue = open('shop');
  const [started, finished] = [gate(), gate()];
  const mail = await queue.task('mail', { maxAttempts: 2 }, () => 'sent').enqueue();
  await client.claim('shop', 'tasks', { leaseMs: 500 });
  await queue.task('export', () => Promise.all([started.open(), finished.opened])).enqueue();
  void queue.work({ parallel: 3 });
  await started.opened;
  const { state, attempts } = await queue.status(mail.id, { maxWaitMs: 4000 }).finally(finished.open);
  assert.equal([state, attempts], ['done', 2]);
});

test('a hook covers only later deaths of its task, even if they are retried or discarded first', async () => {
  const { client, queue: open } = await start();
  const before = open('shop');
  await before.task('mail', giveUp).enqueue('early');
  await drain(before);
  const queue = open('shop');
  const [deaths, blocked] = [[], gate()];
  const onDead = (input) => blocked.opened.then(() => deaths.push(input));
  const mail = queue.task('mail', { onDead }, giveUp);
  const other = queue.task('other', giveUp);
  void queue.work({ onError() {} });
  await until(async () => (await client.groups.list(DEAD_LOG)).length === 1);
  const jobs = [await mail.enqueue('a'), await mail.enqueue('b'), await other.enqueue('c')];
  for (const { id } of jobs) await failureOf(queue.result(id));
  await client.groups.retryJob('shop', 'tasks', 1);
  await failureOf(queue.result(jobs[0].id));
  assert.is((await client.groups.discardDead('shop', 'tasks')).discarded, 4);
  blocked.open();
  await until(async () => (await client.groups.list(DEAD_LOG))[0].backlog === 0);
  assert.equal(deaths, ['a', 'b', 'a']);
});

test('a worker without a hook keeps its group while the workers of that hook restart', async () => {
  const { client, queue: open } = await start();
  const [hooked, plain] = [open('shop'), open('shop')];
  hooked.task('mail', { onDead() {} }, giveUp);
  await hooked.setup();
  await plain.setup();
  await drain(plain);
  assert.is((await client.groups.list(DEAD_LOG)).length, 1);
});

/** Closes the connection at each request that names the dead-letter log, until `isDown` is false. */
async function withoutDeadLog(address: string) {
  const proxy = await proxyTo(address);
  const outage = { address: proxy.address, isDown: true };
  proxy.onRequest = (chunk, { upstream }) =>
    outage.isDown && chunk.includes(DEAD_LOG) ? upstream.destroy() : upstream.write(chunk);
  return outage;
}

test('jobs run while the dead-letter log is unavailable, and a new hook gets their deaths later', async () => {
  const { server, queue: open } = await start();
  await open('shop').setup();
  const outage = await withoutDeadLog(server.address);
  const deaths = [];
  for (const options of [{}, { onDead: (input) => deaths.push(input) }]) {
    const queue = open('shop', { connection: outage.address });
    const name = 'onDead' in options ? 'hooked' : 'plain';
    const { id } = await queue.task('mail', options, giveUp).enqueue(name);
    void queue.work({ onError() {} });
    assert.is((await open('shop').status(id, { maxWaitMs: 8000 })).state, 'dead', name);
    if (name === 'plain') await queue.close();
  }
  outage.isDown = false;
  await until(() => deaths.length > 0);
  assert.equal(deaths, ['hooked']);
});

test('a running hook survives a worker without it, and the deletion of the dead-letter log', async () => {
  const { client, queue: open } = await start();
  const deaths = [];
  const queue = open('shop');
  const mail = queue.task('mail', { onDead: (input) => deaths.push(input) }, giveUp);
  await queue.setup();
  void queue.work({ onError() {} });
  await until(async () => (await client.groups.list(DEAD_LOG))[0].workerCount === 1);
  await open('shop').setup();
  assert.is((await client.groups.list(DEAD_LOG)).length, 1);
  await client.logs.delete(DEAD_LOG);
  await mail.enqueue('a');
  await until(() => deaths.length === 1);
});

test('a worker without admin runs a hook that setup has created, and runs jobs without it', async () => {
  const admin = await start();
  const deaths = [];
  const define = (queue, name) => queue.task(name, { onDead: (input) => deaths.push(input) }, giveUp);
  await define(admin.queue('shop'), 'mail').queue.setup();
  await admin.server.end();
  const policy = `${temporaryFolder()}/policy.csv`;
  writeFileSync(policy, 'p, local, shop*, produce\np, local, shop*, consume\n');
  const { queue: open } = await start({ dataDir: admin.server.dataDir, args: ['--policy', policy] });
  const mail = define(open('shop'), 'mail');
  await mail.enqueue('a');
  await drain(mail.queue);
  assert.equal(deaths, ['a']);
  const added = define(open('shop'), 'new');
  const { id } = await added.enqueue('b');
  assert.match((await failureOf(drain(added.queue))).message, 'call queue.setup() once');
  assert.is((await added.queue.status(id)).state, 'dead');
});

test('the last of concurrent debounced calls runs, and HTTP shares their keys', async () => {
  const { server, queue: open } = await start();
  const queue = open('shop');
  const runs = [];
  const index = queue.task('index', (input, job) => void runs.push([job.key, input]));
  const options = { key: 'acme', debounce: { key: 'doc', ms: 60_000 } };
  const jobs = await Promise.all([1, 2, 3].map((version) => index.enqueue(version, options)));
  assert.is((await queue.status(jobs[0].id)).state, 'canceled');
  const post = (query, value) =>
    fetch(`http://${server.address}/v1/logs/shop/records?${query}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ value, key: 'acme', headers: { task: 'index' } }),
    });
  assert.is((await (await post('after=1m&debounce=doc&maxWait=1h', 4)).json()).replaced, true);
  for (const query of ['debounce=doc', 'after=1s&maxWait=2s', 'after=2s&debounce=doc&maxWait=1s'])
    assert.is((await post(query, 0)).status, 400, query);
  const last = await index.enqueue(5, { ...options, debounce: { key: 'doc', ms: 10 } });
  void queue.work();
  await queue.result(last.id);
  assert.equal(runs, [['acme', 5]]);
  for (const debounce of [{ ms: 1 }, { key: 'a' }, { key: 7, ms: 1 }, { key: 'a', ms: 2, maxWaitMs: 1 }])
    assert.instance(await failureOf(index.enqueue(0, { debounce })), TypeError);
});

test('a debounced request that was lost on its way does not replace a later call', async () => {
  const { server, client, queue: open } = await start();
  const proxy = await proxyTo(server.address);
  const [slow, fast] = [{ connection: proxy.address }, {}].map((options) =>
    open('shop', options).task('index', fail),
  );
  await slow.queue.setup();
  const options = { debounce: { key: 'doc', ms: 60_000 } };
  const lost = gate();
  proxy.onRequest = (chunk, { upstream }) => (chunk[4] === Op.SCHEDULE ? lost.open() : upstream.write(chunk));
  const earlier = slow.enqueue('earlier', options);
  await lost.opened;
  await fast.enqueue('later', options);
  proxy.onRequest = null;
  proxy.cut();
  await earlier;
  assert.equal(
    (await client.schedules.list('shop')).records.map(({ value }) => `${value}`),
    ['"later"'],
  );
});

test('the test mode applies the limits, calls the hook, and debounces', async () => {
  const queue = openQueue('shop', {});
  const deaths = [];
  const onDead = (input, job) => void deaths.push([input, job.error.split('\n')[0], job.attempts]);
  const mail = queue.task('mail', { maxAttempts: 2, onDead }, fail);
  const slow = queue.task('slow', { maxAttempts: 1, timeoutMs: 100, onDead }, () => new Promise(() => {}));
  const index = queue.task('index', (version) => version);
  const testQueue = queue.test();
  await mail.enqueue('m');
  await slow.enqueue('s');
  for (let run = 0; run < 3; run++) await failureOf(testQueue.run());
  assert.equal(deaths[0], ['m', 'Error: failed m', 2]);
  assert.match(deaths[1][1], "task's timeout of 100 ms");
  for (const key of ['a', 'a', 'b']) await index.enqueue(1, { key, debounce: { key: 'doc', ms: 5 } });
  await testQueue.run();
  assert.equal(
    testQueue.jobs.map(({ state }) => state),
    ['dead', 'dead', 'canceled', 'done', 'done'],
  );
});

test.run();
