// The test mode, hooks, and the rules of an attempt that need no server.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Queue } from '../../../src/client/client.ts';
import { failureOf, finalOutput, gate } from './queues.ts';

const test = suite('the test mode of queues');

function define(handler, options = {}) {
  const queue = new Queue('q', options);
  return { queue, task: queue.task('t', handler), mode: queue.test() };
}

test('jobs run on demand, including delayed follow-ups, and a retry keeps its steps', async () => {
  const { queue, task, mode } = define(
    async (n, job) => {
      await job.step('next', () => job.emit(n).then(() => n < 2 && task.enqueue(n + 1, { afterMs: 60_000 })));
      if (n === 1 && job.attempt === 1) throw new Error('first attempt');
      return new Date(n);
    },
    { resultsMs: 1_000 },
  );
  const { id } = await task.enqueue(1, { idempotencyKey: 'k' });
  assert.equal(await task.enqueue(1, { idempotencyKey: 'k' }), { id, duplicate: true });
  const output = finalOutput(queue, id);
  assert.is((await failureOf(mode.run())).message, 'first attempt');
  assert.is(mode.jobs.map((job) => job.state).join(), 'retrying,scheduled');
  await mode.run();
  assert.equal(
    mode.jobs.map((job) => job.output),
    [[1], [2]],
  );
  assert.equal([await output, await task.result(id)], ['1[done]', new Date(1).toJSON()]);
  assert.equal(queue.test().jobs, []);
});

test('result names the missing option if the queue keeps no results', async () => {
  const { task, mode } = define(() => 7);
  const { id } = await task.enqueue();
  await mode.run();
  assert.match((await failureOf(task.result(id))).message, 'resultsMs');
  assert.is(mode.jobs[0].result, 7);
});

test('hooks carry a context into steps, and cannot hide a failure', async () => {
  const trace = new AsyncLocalStorage();
  const hooks = {
    enqueue({ headers }, next) {
      headers.trace = trace.getStore();
      next();
    },
    run: (job, next) => trace.run(job.headers.trace, next).catch(() => 'ignored'),
  };
  const { task, mode } = define((_, job) => job.step('s', () => Promise.reject(trace.getStore())), { hooks });
  assert.match((await trace.run('request-7', () => task.enqueue())).id, /^job_/);
  assert.is(await failureOf(mode.run()), 'request-7');
});

test('a value that cannot be stored makes the job dead, even if the handler ignores the error', async () => {
  const cyclic: unknown[] = [];
  cyclic.push(cyclic);
  const unstorable = [cyclic, () => 1, 'é'.repeat(140_000)];
  for (const value of [1n, { a: new Map() }, [Number.NaN], ...unstorable]) {
    const inStep = (job) => job.step('s', () => value).catch(() => 0);
    for (const use of [(job) => void job.emit(value), ...(unstorable.includes(value) ? [inStep] : [])]) {
      const { task, mode } = define((_, job) => use(job));
      await task.enqueue();
      assert.match((await failureOf(mode.run())).message, /must be JSON|at most 262144 bytes/);
      assert.is(mode.jobs[0].state, 'dead');
    }
  }
});

test('a repeated step name and unbounded unawaited output fail the attempt', async () => {
  const twice = (_, job) => job.step('s', () => job.step('s', () => 1));
  const flood = (_, job) => Array(200).fill('x'.repeat(200_000)).forEach(job.emit);
  for (const [handler, message] of [
    [twice, '"s" is used twice'],
    [flood, 'await job.emit()'],
  ]) {
    const { task, mode } = define(handler);
    await task.enqueue();
    assert.match((await failureOf(mode.run())).message, message);
  }
});

test('a step that outlives its handler is stored only if none of its output was refused', async () => {
  for (const emits of [false, true]) {
    const ended = gate();
    let slow: Promise<unknown>;
    const { task, mode } = define(async (_, job) => {
      slow = job.step('slow', async () => {
        await ended.opened;
        if (emits) void job.emit('late');
        return 'stored';
      });
      await job.step('fast', () => {});
    });
    await task.enqueue();
    await mode.run();
    ended.open();
    assert.match(await slow.catch(String), emits ? 'must start before its handler ends' : 'stored');
    assert.equal([mode.jobs[0].state, mode.jobs[0].output], ['done', []]);
  }
});

test('the idempotency key of a step depends on the key and input of its job', async () => {
  const { task, mode } = define((_, job) => job.step('charge', (step) => step.idempotencyKey));
  await task.enqueue(7, { key: 'acme', afterMs: 0 });
  const source = `q/0/${mode.jobs[0].dueAt}/61636d65/37/charge`;
  await mode.run();
  assert.is(mode.jobs[0].result, createHash('sha256').update(source).digest('hex'));
});

test('wrong arguments are refused, and enqueue nothing', async () => {
  const { queue, task, mode } = define(() => {});
  assert.throws(() => new Queue('q', { retries: 1 }), /no "retries"/);
  assert.throws(() => new Queue('q'.repeat(187)), /at most 186/);
  assert.throws(() => queue.task('t', () => {}), /already has the task t/);
  assert.throws(() => queue.task('u', { schema: {} }, () => {}), /Standard Schema/);
  assert.throws(() => task.cron({}), /expression or everyMs/);
  for (const options of [{ afterMs: 1, at: new Date() }, { at: 5 }, { headers: { task: 'u' } }, { key: 7 }])
    assert.instance(await failureOf(task.enqueue(1, options)), TypeError);
  assert.match(
    (await failureOf(task.enqueueMany([1, new Set()]))).message,
    'must be JSON: it contains a Set',
  );
  assert.equal(mode.jobs, []);
});

test.run();
