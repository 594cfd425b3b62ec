// Creating a queue, updating its settings, and the lifetime of its connection.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, freeAddress, run, temporaryFolder } from '../../support/sidecar.ts';
import { drain, failureOf, finalOutput, gate, openQueue, start, stopAll, warningsOf } from './queues.ts';

const test = suite('the setup of queues');
test.after.each(stopAll);

test('drop-read is turned on once, and only for a log that a queue created', async () => {
  const { client, queue } = await start();
  await Promise.all([1, 2, 3, 4].map((maxAttempts) => queue('own', { maxAttempts }).setup()));
  const { dropRead, segmentBytes } = await client.logs.settings('own');
  const { fair, labels } = await client.groups.describe('own', 'tasks');
  assert.equal([dropRead, fair, Object.keys(labels)], [true, true, []]);

  await client.logs.create('interrupted', { segmentBytes });
  await queue('interrupted').setup();
  assert.is((await client.logs.settings('interrupted')).dropRead, true);

  await client.logs.alter('own', { dropRead: false });
  await client.logs.create('foreign');
  for (const name of ['own', 'foreign']) {
    assert.match(await warningsOf(() => drain(queue(name))), 'keeps finished jobs forever');
    assert.is((await client.logs.settings(name)).dropRead, false);
  }
});

test('an existing queue needs only produce and consume, and differences cause warnings', async () => {
  const define = (queue, expression) =>
    queue.task('t', (text, job) => job.step('s', () => job.emit(text))).cron({ expression, input: 'cron' });
  const admin = await start();
  const created = admin.queue('q');
  define(created, '0 0 29 2 *');
  await created.setup();
  await admin.client.cron.run('q', 't');
  await admin.server.end();

  const policy = `${temporaryFolder()}/policy.csv`;
  writeFileSync(policy, 'p, local, q*, produce\np, local, q*, consume\n');
  const { client, queue } = await start({ dataDir: admin.server.dataDir, args: ['--policy', policy] });
  const same = queue('q');
  const { id } = await define(same, '0 0 29 2 *').enqueue('x');
  assert.is(await warningsOf(() => drain(same)), '');
  assert.is(await finalOutput(same, id), 'x[done]');
  assert.is((await client.groups.describeJob('q', 'tasks', 0)).outcome, 'done');

  const changed = queue('q', { maxAttempts: 2, checkpointsMs: 5_000 });
  define(changed, '@daily');
  assert.match(await warningsOf(() => drain(changed)), /its settings.*\n.*its checkpointsMs.*\n.*its crons/);
  assert.match(await warningsOf(() => drain(queue('q'))), 'cannot retire the cron t');
  assert.match((await failureOf(queue('q2').setup())).message, 'with the permission admin');
});

test('a worker waits for its server, and an enqueue works after an earlier one could not connect', async () => {
  const address = await freeAddress();
  const queue = openQueue('q', { connection: { address, backoff: { maxMs: 50 } } });
  const task = queue.task('t', (_, job) => job.emit('x'));
  const warned = once(process, 'warning');
  const stopped = queue.work();
  assert.match((await warned)[0].message, `the queue q cannot connect to ${address}`);
  await Promise.all([queue.close(), stopped]);
  const reported = gate();
  void queue.work({ onError: reported.open });
  assert.is((await failureOf(task.enqueue())).code, 'CONNECT_FAILED');
  await reported.opened;
  await start({ listen: address });
  assert.is(await finalOutput(queue, (await task.enqueue()).id), 'x[done]');
});

test('enqueues that time out together report the cause, and the next one succeeds', async () => {
  const { server, client, queue } = await start();
  const full = queue('q', { connection: { address: server.address, requestTimeoutMs: 10_000 } });
  const task = full.task('t', (_: string) => {});
  const inputs = Array(6).fill('x'.repeat(200_000));
  await task.enqueueMany(inputs);
  await client.logs.alter('q', { budgetBytes: 2 ** 20 });
  for (const error of await Promise.all(inputs.map((input) => failureOf(task.enqueue(input))))) {
    assert.is(error.code, 'TIMED_OUT');
    assert.is(error.cause.code, 'STORAGE_FULL');
  }
  await client.logs.alter('q', { budgetBytes: 0 });
  assert.is((await task.status((await task.enqueue('next')).id))!.state, 'waiting');
});

test('an enqueue succeeds after the server has forgotten its producer', async () => {
  const { client, queue } = await start();
  const task = queue('q').task('t', () => {});
  await task.enqueue();
  for (let round = 0; round < 21; round++) {
    const producers = Array.from({ length: 500 }, (_, i) => client.producer('q', { name: `p${round}-${i}` }));
    await Promise.all(producers.map((producer) => producer.ready().then(() => producer.close())));
  }
  await Promise.all([task.enqueue(), task.enqueue()]);
  assert.is((await client.logs.describe('q')).committedEnd, 3);
});

test('a script exits without close, after its unawaited enqueue is stored or has failed', async () => {
  const { server, client } = await start();
  const script = (connection) => `const { Queue } = require(${JSON.stringify(BUILT)});
    const task = new Queue('q', { connection: ${connection} }).task('t', () => {});
    task.enqueue().then(() => task.enqueue()).catch((error) => console.log(error.code));`;
  const options = { program: [process.execPath], env: { SIDELOG_TO: server.address } };
  assert.is((await run(['-e', script('{}')], options)).code, 0);
  assert.is((await client.logs.describe('q')).committedEnd, 2);
  options.env.SIDELOG_TO = await freeAddress();
  const { code, stdout } = await run(['-e', script('{ connectTimeoutMs: 50 }')], options);
  assert.equal([code, stdout], [0, 'CONNECT_FAILED\n']);
});

test('a script exits although it has not finished reading an output', async () => {
  const { server } = await start();
  const script = `const { Queue } = require(${JSON.stringify(BUILT)});
    const queue = new Queue('q');
    const task = queue.task('t', async (_, job) => { await job.emit('first'); await job.emit('second'); });
    task.enqueue().then(async ({ id }) => {
      await queue.work({ untilEmpty: true });
      console.log((await queue.output(id)[Symbol.asyncIterator]().next()).value.value);
    });`;
  const options = { program: [process.execPath], env: { SIDELOG_TO: server.address } };
  const { code, stdout, stderr } = await run(['-e', script], options);
  assert.equal([code, stdout], [0, 'first\n'], stderr);
});

test.run();
