// Jobs, steps and output on a real server.
import { AsyncResource } from 'node:async_hooks';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { drain, failureOf, finalOutput, gate, start, stopAll, warningsOf } from './queues.ts';

const test = suite('task queues');
let app: Awaited<ReturnType<typeof start>>;
test.before(async () => {
  app = await start();
});
test.after(stopAll);

test('concurrent jobs each have their own id and result, and write no checkpoints', async () => {
  const queue = app.queue('plain');
  const echo = queue.task('echo', (n: number, job) => [n, job.id, job.key, job.headers]);
  const jobs = await echo.enqueueMany([0, 1, 2], { key: 'acme', headers: { a: 'b' } });
  assert.is((await queue.status(jobs[2].id))!.state, 'waiting');
  assert.is((await failureOf(echo.result(jobs[2].id, { maxWaitMs: 1 }))).code, 'TIMED_OUT');
  await drain(queue);
  for (const [n, { id }] of jobs.entries()) assert.equal(await echo.result(id), [n, id, 'acme', { a: 'b' }]);
  assert.is((await app.client.logs.describe('plain.tasks.steps')).committedEnd, 0);
  assert.is(await queue.cancel(jobs[0].id), false);
  for (const id of ['', 'job_7', jobs[0].id]) assert.is(await app.queue('absent').status(id), null);
  assert.equal(await app.client.logs.list({ prefix: 'absent' }), []);
});

test('a delayed job keeps its id, also after its record is deleted, and can be canceled', async () => {
  const queue = app.queue('delayed');
  const task = queue.task('t', (_, job) => job.emit('x').then(() => job.id));
  const at = new Date(Date.now() + 3_600_000);
  const later = await task.enqueue(undefined, { at, idempotencyKey: 'k' });
  assert.equal(await task.enqueue(undefined, { at, idempotencyKey: 'k' }), { id: later.id, duplicate: true });
  assert.is((await queue.status(later.id))!.dueAt, Number(at));
  assert.throws(() => queue.link(later.id, { secret: 's'.repeat(32) }), /permanent id/);
  assert.is(await queue.cancel(later.id), true);
  assert.is(await finalOutput(queue, later.id), '[canceled]');
  void queue.work();
  const { id } = await task.enqueue(undefined, { afterMs: 1 });
  const permanent = await task.result(id);
  await app.client.logs.trim('delayed', 1);
  assert.is((await queue.status(id))!.id, permanent);
  assert.is(await finalOutput(queue, id), 'x[done]');
});

test('retries end with one copy of the output, in order, and repeat only the interrupted step', async () => {
  const queue = app.queue('output');
  const runs: string[] = [];
  const keys = new Set();
  const outside = new AsyncResource('listener');
  const task = queue.task('t', async (_, { step, emit, attempt }) => {
    const say = (text: string) =>
      step(text, () => {
        runs.push(text);
        void emit(text);
      });
    void emit('a');
    await Promise.all([say('b'), say('c')]);
    void emit('d');
    await step('outer', async (context) => {
      keys.add(context.idempotencyKey);
      await say('e');
      await outside.runInAsyncScope(() => context.emit('f'));
      if (attempt === 1) throw new Error('inside a step');
    });
    if (attempt < 4) throw new Error('between steps');
    const date = await step('date', () => new Date(0));
    void emit('g');
    return typeof date;
  });
  const { id } = await task.enqueue();
  const [live] = await Promise.all([finalOutput(queue, id), drain(queue)]);
  assert.match(live, /^a(bc|cb)defg\[done\]$/);
  assert.is(await finalOutput(queue, id), live);
  assert.equal([runs.sort(), keys.size, await task.result(id)], [['b', 'c', 'e'], 1, 'string']);
});

test('unawaited emits that exceed a batch are all stored before the job is done', async () => {
  const queue = app.queue('many');
  const parts = Array.from({ length: 2_000 }, (_, i) => String(i).padEnd(1_000));
  const { id } = await queue.task('t', (_, job) => parts.forEach(job.emit)).enqueue();
  await drain(queue);
  assert.ok((await finalOutput(queue, id)) === `${parts.join('')}[done]`);
});

test('retry-dead keeps the steps, and a trimmed history makes the job dead', async () => {
  const queue = app.queue('dead', { maxAttempts: 1 });
  let runs = 0;
  const task = queue.task('t', async (_, job) => {
    throw new Error(`run ${await job.step('charge', () => ++runs)}`);
  });
  const { id } = await task.enqueue();
  for (const expected of [/is dead: .*run 1$/, /is dead: .*run 1/, /may have run before/]) {
    if (expected.source.startsWith('may')) await app.client.logs.trim('dead.tasks.steps', 2);
    assert.match(await warningsOf(() => queue.work({ untilEmpty: true })), `queue dead, task "t", ${id}`);
    assert.match((await failureOf(task.result(id))).message, expected);
    await app.client.groups.retryDead('dead', 'tasks');
  }
  assert.is(runs, 1);
});

test('a handler that catches the error of a fenced write does not finish its job', async () => {
  const queue = app.queue('fenced', { maxAttempts: 1 });
  const task = queue.task('t', async (_, job) => {
    await job.step('first', () => 1);
    const [mark] = (await app.client.fetch('fenced.tasks.steps')).records;
    const successor = { ...JSON.parse(String(mark.value)), seq: 2, fence: job.fence + 1 };
    await app.client.produce('fenced.tasks.steps', { key: mark.key, value: JSON.stringify(successor) });
    await job.step('second', () => 2).catch(() => undefined);
  });
  const { id } = await task.enqueue();
  await drain(queue);
  assert.match((await failureOf(task.result(id))).message, /a later attempt has taken over/);
  assert.is((await app.client.logs.describe('fenced.tasks.steps')).committedEnd, 3);
});

test('invalid records are dead at once, and an unknown task uses no attempt', async () => {
  const queue = app.queue('invalid');
  const validate = async (value) =>
    value > 0 ? { value } : { issues: [{ message: 'too low', path: [{ key: 'n' }] }] };
  const task = queue.task('t', { schema: { '~standard': { validate } } }, (n) => n);
  assert.match((await failureOf(task.enqueueMany([1, 0]))).message, 'task t is invalid: n: too low');
  await queue.setup();
  const record = (name, value) => ({ value, headers: [['task', name] as const] });
  await app.client.produce('invalid', [
    { value: '1' },
    record('t', '{'),
    record('t', '0'),
    record('new', '1'),
  ]);
  const { id } = await task.enqueue(5);
  void queue.work({ onError() {} });
  assert.match(await warningsOf(() => task.result(id)), 'no task "new"');
  await queue.close();
  for (const [offset, text] of ['header "task"', 'must be JSON', 'too low'].entries()) {
    const job = await app.client.groups.waitForJob('invalid', 'tasks', offset);
    assert.equal([job.outcome, job.attempts, job.error.includes(text)], ['dead', 1, true]);
  }
  const unknown = await app.client.groups.describeJob('invalid', 'tasks', 3);
  assert.equal([unknown.outcome, unknown.attempts], [null, 0]);
});

test('an oversized input fails alone, and close waits for the other enqueues', async () => {
  const queue = app.queue('sizes');
  const task = queue.task('t', (_: string) => {});
  const inputs = ['a', 'x'.repeat(app.client.server!.maxBatch), 'b'];
  const outcomes = Promise.allSettled(inputs.map((input) => task.enqueue(input)));
  await queue.close();
  assert.is((await app.client.logs.describe('sizes')).committedEnd, 2);
  assert.equal(
    (await outcomes).map((one) => one.reason?.code),
    [undefined, 'BATCH_TOO_LARGE', undefined],
  );
});

test('a shutdown stores the running step, and the next worker continues without using an attempt', async () => {
  const queue = app.queue('shutdown', { maxAttempts: 1 });
  const [started, aborted] = [gate(), gate()];
  const runs: string[] = [];
  const task = queue.task('t', async (_, job) => {
    // The signal is read in a step of its own, so that it cannot have cut the next one short.
    await job.step('listen', () => job.signal.addEventListener('abort', aborted.open));
    await job.step('first', async () => {
      started.open();
      await aborted.opened;
      runs.push('first');
    });
    await job.step('second', () => runs.push('second'));
  });
  const { id } = await task.enqueue();
  void queue.work({ shutdownTimeoutMs: 0 });
  await started.opened;
  await queue.close();
  assert.equal(runs, ['first']);
  await drain(queue);
  assert.equal([runs, await task.result(id)], [['first', 'second'], undefined]);
});

test('workers and producers continue in recreated logs, where old ids match no job', async () => {
  const queue = app.queue('recreated');
  const task = queue.task('t', (text: string, job) => job.step('s', () => job.emit(text)));
  void queue.work({ onError() {} });
  const old = await task.enqueue('old');
  assert.is(await finalOutput(queue, old.id), 'old[done]');
  for (const log of ['recreated.tasks.steps', 'recreated']) {
    await app.client.logs.delete(log);
    assert.is(await finalOutput(queue, (await task.enqueue(log)).id), `${log}[done]`);
  }
  assert.equal([await queue.status(old.id), await queue.cancel(old.id)], [null, false]);
  assert.is(await finalOutput(queue, old.id), '[unknown]');
});

test.run();
