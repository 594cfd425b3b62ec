// How cancels, deadlines and snoozes affect the steps and output of an attempt on a real server.
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../../src/client/client.ts';
import { drain, finalOutput, gate, start, stopAll, warningsOf } from './queues.ts';

const test = suite('the attempts of tasks');
let app: Awaited<ReturnType<typeof start>>;
test.before(async () => {
  app = await start();
});
test.after(stopAll);

const snooze = () => new JobError('not approved yet', { action: 'snooze', delayMs: 0 });

test('a canceled job starts no further step, and causes no warning', async () => {
  const queue = app.queue('canceled');
  const runs: string[] = [];
  const task = queue.task('t', async (when: string, job) => {
    if (when === 'before the first step') await queue.cancel(job.id);
    await job.step('first', () => when === 'in a step' && queue.cancel(job.id));
    if (when === 'between steps') await queue.cancel(job.id).then(() => setTimeout(110));
    await job.step('pay', () => runs.push(when));
  });
  await task.enqueueMany(['before the first step', 'in a step', 'between steps', 'never']);
  assert.is(await warningsOf(() => queue.work({ untilEmpty: true, parallel: 4 })), '');
  assert.equal(runs, ['never']);
});

test('a job that has emitted gets its signal long before the next regular extension', async () => {
  const queue = app.queue('streaming');
  const task = queue.task('t', async (_, job) => {
    await job.emit('x');
    const aborted = once(job.signal, 'abort');
    await queue.cancel(job.id);
    // Regular extensions are 1,667 ms apart.
    hasSignal = await Promise.race([aborted.then(() => true), setTimeout(1_500, false, { ref: false })]);
  });
  let hasSignal = false;
  await task.enqueue();
  await drain(queue);
  assert.is(hasSignal, true);
});

test("the wait for a step ends at the timeout or the shutdown's deadline, and keeps the handler's error", async () => {
  for (const limit of ['timeout', 'shutdown', 'shutdown-after-cancel']) {
    const queue = app.queue(limit, { timeoutMs: limit === 'timeout' ? 500 : 0 });
    const failed = gate();
    const errors: string[] = [];
    let signal: AbortSignal;
    const task = queue.task('t', async (_, job) => {
      signal = job.signal;
      const started = gate();
      const stuck = job.step('stuck', () => new Promise(started.open));
      await Promise.race([started.opened, stuck]);
      if (limit === 'shutdown-after-cancel') {
        await job.step('cancel', () => queue.cancel(job.id)).catch(String);
        await job.step('refused', () => {}).catch(String);
      } else signal.throwIfAborted();
      failed.open();
      throw new Error('failed');
    });
    await task.enqueue();
    const onError = (error) => errors.push(error.message);
    void queue.work({ onError, ...(limit !== 'timeout' && { shutdownTimeoutMs: 0 }) });
    await failed.opened;
    const startMs = performance.now();
    await queue.close();
    assert.ok(performance.now() - startMs < 9_000, limit);
    assert.is(signal.aborted, true, limit);
    assert.is(errors.at(-1), limit === 'shutdown-after-cancel' ? undefined : 'failed', limit);
  }
});

test('a reply that a shutdown cuts off is generated again, even if the handler catches the error', async () => {
  const queue = app.queue('deploy', { maxAttempts: 1 });
  const started = gate();
  let runs = 0;
  const task = queue.task('t', (_, job) => {
    const generate = async () => {
      started.open();
      return ++runs === 1 ? once(job.signal, 'abort').then(() => 'part') : 'whole';
    };
    return job.step('generate', generate).catch(() => 'fallback');
  });
  const { id } = await task.enqueue();
  void queue.work({ shutdownTimeoutMs: 0 });
  await started.opened;
  await queue.close();
  await drain(queue);
  assert.is(await task.result(id), 'whole');
});

test('a handler of client.work that returns after the abort is done only if it has not read its signal', async () => {
  const { client } = app;
  await client.ensureGroup('default', 'g');
  await client.produce('default', [{ value: 'reads' }, { value: 'ignores' }]);
  const [stop, aborted, attempts] = [new AbortController(), gate(), [] as string[]];
  const handler = async ({ value }, job) => {
    if (attempts.push(`${value} ${job.attempt}`) === 2) stop.abort();
    if (String(value) === 'reads') job.signal.onabort = aborted.open;
    await aborted.opened;
  };
  await client.work('default', 'g', handler, { parallel: 2, signal: stop.signal, shutdownTimeoutMs: 0 });
  await client.work('default', 'g', handler, { untilEmpty: true });
  assert.equal(attempts, ['reads 1', 'ignores 1', 'reads 1']);
});

test('a task with a step that returns after the abort is done if only the library has read the signal', async () => {
  const queue = app.queue('unaware');
  const started = gate();
  const task = queue.task('t', async (_, job) => {
    await job.step('first', () => 1);
    started.open();
    await setTimeout(50);
  });
  const { id } = await task.enqueue();
  void queue.work({ shutdownTimeoutMs: 0 });
  await started.opened;
  await queue.close();
  assert.is((await queue.status(id))!.state, 'done');
});

test('a job that snoozes stores its output once, and can then continue it', async () => {
  const queue = app.queue('polling');
  let polls = 0;
  const task = queue.task('t', async (_, job) => {
    await job.step('draft', () => [...'draft'].forEach(job.emit));
    if (++polls < 5) throw snooze();
    await job.step('send', () => job.emit('!'));
  });
  const { id } = await task.enqueue();
  await drain(queue);
  assert.is(await finalOutput(queue, id), 'draft![done]');
  const { records } = await app.client.fetch('polling.tasks.steps');
  assert.is(records.filter(({ key }) => String(key).startsWith('output/')).length, 'draft!'.length + 1);
});

test('copied output that exceeds a batch is complete', async () => {
  const queue = app.queue('copies');
  const parts = Array.from({ length: 1_500 }, (_, i) => String(i).padEnd(1_000));
  const task = queue.task('t', async (_, job) => {
    await job.step('long', () => parts.forEach(job.emit));
    await job.emit('.');
    if (job.attempt === 1) throw new Error('failed');
  });
  const { id } = await task.enqueue();
  await drain(queue);
  assert.ok((await finalOutput(queue, id)) === `${parts.join('')}.[done]`);
});

test('a retry without steps removes partial output, but does not create the journal log', async () => {
  const queue = app.queue('partial');
  const task = queue.task('t', async (text: string, job) => {
    if (job.attempt > 1) return;
    if (text !== '') await job.emit(text);
    throw new Error('failed');
  });
  const { id } = await task.enqueue('Hel');
  await drain(queue);
  assert.is(await finalOutput(queue, id), '[done]');
  await app.client.logs.delete('partial.tasks.steps');
  const plain = await task.enqueue('');
  await drain(queue);
  assert.is((await task.status(plain.id))!.state, 'done');
  assert.equal(await app.client.logs.list({ prefix: 'partial.tasks.steps' }), []);
});

test('a result that JSON would change is reported instead of being stored', async () => {
  const queue = app.queue('lossy');
  const { id } = await queue.task('t', () => ({ tags: new Set(['tea']) })).enqueue();
  await warningsOf(() => drain(queue));
  assert.match((await queue.status(id))!.resultError, 'it contains a Set');
});

test("a queue works without a warning when another log's group has taken its helper logs' names", async () => {
  await app.client.logs.create('shop');
  await app.client.groups.create('shop', 'eu.tasks', { resultsMs: 600_000 });
  const queue = app.queue('shop.eu');
  const { id } = await queue.task('t', () => 'value').enqueue();
  assert.is(await warningsOf(() => drain(queue)), '');
  assert.is(await queue.result(id), 'value');
});

test('work names each stored option that the code omits and that differs from its default', async () => {
  const newer = { timeoutMs: 5_000, fair: false, checkpointsMs: 60_000, maxAttempts: 10, paused: true };
  await app.queue('rollback', newer).setup();
  const warnings = await warningsOf(() => drain(app.queue('rollback')));
  const named = Array.from(warnings.matchAll(/stored option (.*?), .* or set (.*) to restore/g), (m) =>
    m.slice(1),
  );
  assert.equal(named, [
    ['timeoutMs: 5000', 'timeoutMs: 0'],
    ['fair: false', 'fair: true'],
    ['checkpointsMs: 60000', 'checkpointsMs: 2592000000'],
  ]);
  for (const [name, options] of [
    ['rollback', newer],
    ['adjusted', { delayMs: 600_000 }],
  ])
    assert.is(await warningsOf(() => drain(app.queue(name, options))), '');
});

test.run();
