// Concurrent, failed and aborted steps, and the values that JSON loses. These tests need no server.
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError, Queue } from '../../../src/client/client.ts';
import { failureOf, gate, warningsOf } from './queues.ts';

const test = suite('steps in the test mode');

function define(handler, options = {}) {
  const queue = new Queue('q', { resultsMs: 1_000, ...options });
  return { queue, task: queue.task('t', handler), mode: queue.test() };
}

const fail = (message = 'failed') => Promise.reject(new Error(message));

test('a failed or snoozed attempt stores its running steps, and refuses only the new ones', async () => {
  for (const error of [new Error('failed'), new JobError('later', { action: 'snooze' })]) {
    const runs: string[] = [];
    const { task, mode } = define((_, job) => {
      const charge = job.step('charge', async () => {
        await setImmediate();
        await job.emit('charging');
        return job.step('nested', () => setImmediate(runs.push('charge')));
      });
      const late = setImmediate().then(() => job.step('late', () => runs.push('late')));
      return Promise.all([charge, late, job.step('mail', () => runs.length > 0 || Promise.reject(error))]);
    });
    await task.enqueue();
    assert.is(await failureOf(mode.run()), error);
    assert.equal(runs, ['charge']);
    await mode.run();
    assert.equal([runs, mode.jobs[0].state, mode.jobs[0].output], [['charge', 'late'], 'done', ['charging']]);
  }
});

test('after an abort, only the steps that can have used the signal are refused', async () => {
  const handlers = {
    'in the step': (job, wait) => job.step('s', () => wait(job.signal)),
    'outside every step': ({ signal, step }, wait) => step('s', () => wait(signal)),
    'in a nested step': (job, wait) =>
      job.step('s', () => job.step('t', () => wait(job.signal)).catch(String)),
    'in a sibling': (job, wait) => job.step('t', () => job.signal.aborted).then(() => job.step('s', wait)),
    nowhere: (job, wait) => job.step('s', wait),
  };
  const outcomes = {};
  for (const [where, handler] of Object.entries(handlers)) {
    const { queue, task, mode } = define(async (_, job) => {
      const wait = () => queue.cancel(job.id).then(() => 'stored');
      outcomes[where] = await handler(job, wait).catch(({ name }) => name);
    });
    await task.enqueue();
    await mode.run();
  }
  assert.equal(Object.values(outcomes), ['AbortError', 'AbortError', 'AbortError', 'stored', 'stored']);
});

test('a step that the abort cuts short does not keep its sibling from being stored', async () => {
  let outcomes: PromiseSettledResult<unknown>[] = [];
  const { queue, task, mode } = define(async (_, job) => {
    const stream = job.step('stream', () => once(job.signal, 'abort').then(() => job.emit('late')));
    const charge = job.step('charge', () => queue.cancel(job.id).then(() => setImmediate('charged')));
    outcomes = await Promise.allSettled([stream, charge]);
  });
  await task.enqueue();
  await mode.run();
  assert.equal([outcomes[0].status, outcomes[1].value], ['rejected', 'charged']);
});

/** Runs two attempts. The step `card` fails in the first, and so does the handler. Returns the card's runs. */
async function cardRuns(handler, error: unknown = new Error('declined')) {
  let runs = 0;
  const { task, mode } = define(async (_, job) => {
    const card = () => job.step('card', () => ++runs > 1 || Promise.reject(error));
    await handler(card, job.step, job.attempt);
    if (job.attempt === 1) await fail();
  });
  await task.enqueue();
  await failureOf(mode.run());
  await mode.run().catch(String);
  return { runs, ...mode.jobs[0] };
}

test('a failure is voided if its attempt throws it as a cause, or in an AggregateError', async () => {
  for (const wrap of [(cause) => new Error('wrapped', { cause }), (error) => new AggregateError([error])]) {
    const cleanUp = (step, error) => step('undo', () => 1).then(() => Promise.reject(wrap(error)));
    const { runs, state } = await cardRuns((card, step) => card().catch((error) => cleanUp(step, error)));
    assert.equal([runs, state], [2, 'done']);
  }
});

test('a step that was called before a failure does not store it', async () => {
  const { runs } = await cardRuns((card, step) =>
    Promise.allSettled([card(), step('sibling', () => setImmediate())]),
  );
  assert.is(runs, 2);
});

test('a later step that throws the same constant does not void a failure', async () => {
  const mail = (step, attempt) => step('mail', () => attempt > 1 || Promise.reject('down'));
  const { runs, state } = await cardRuns(
    (card, step, attempt) => card().catch(() => mail(step, attempt)),
    'down',
  );
  assert.equal([runs, state], [1, 'done']);
});

test('a replayed error has its name, message and plain fields, and rethrowing it makes the job dead', async () => {
  class Declined extends Error {
    code = 'card_declined';
    request = { body: 'large' };
  }
  const caught: Error[] = [];
  const fallBack = (card, step) =>
    card().catch((error) => {
      caught.push(error);
      return error instanceof Declined ? step('invoice', () => 1) : Promise.reject(error);
    });
  const { runs, state, attempts, error } = await cardRuns(fallBack, new Declined('no funds'));
  assert.equal([runs, state, attempts], [1, 'dead', 2]);
  assert.equal(
    [caught[1].message, { ...caught[1] }],
    ['no funds', { code: 'card_declined', name: 'Declined' }],
  );
  assert.match(error, /step "card".*caused by Declined: no funds/);
});

test('a failed step can run again under its name, without repeating its nested steps', async () => {
  const runs: string[] = [];
  const { task, mode } = define(async (_, job) => {
    const run = async () => {
      const value = await job.step('inner', () => job.emit('a').then(() => runs.push('inner')));
      return runs.push('outer') === 2 ? fail() : job.emit('b').then(() => value);
    };
    const value = await job.step('outer', run).catch(() => job.step('outer', run));
    await job.emit('c');
    return job.attempt === 1 ? fail() : value;
  });
  await task.enqueue();
  assert.is((await failureOf(mode.run())).message, 'failed');
  await mode.run();
  assert.equal([runs, mode.jobs[0].result], [['inner', 'outer', 'outer'], 1]);
  assert.equal(mode.jobs[0].output, ['a', 'b', 'c']);
});

test('a retry without a step or emit removes partial output, and leaves complete output', async () => {
  for (const isPartial of [true, false]) {
    const { task, mode } = define(async (_, job) => {
      if (job.attempt > 1) return;
      await job.step('reply', () => job.emit('Hel').then(() => isPartial && fail()));
      await fail();
    });
    await task.enqueue();
    await failureOf(mode.run());
    await mode.run();
    assert.equal([mode.jobs[0].state, mode.jobs[0].output], ['done', isPartial ? [] : ['Hel']]);
  }
});

test('a handler that returns does not wait for a step that lost a race', async () => {
  const { task, mode } = define((_, job) =>
    Promise.race([job.step('slow', () => gate().opened), setImmediate(7)]),
  );
  const { id } = await task.enqueue();
  await mode.run();
  assert.is(await task.result(id), 7);
});

class Money {
  #cents = 5;
  format() {
    return `${this.#cents}`;
  }
}
const EMPTIED = [
  new Response('x'),
  new Error('x'),
  /x/,
  new URLSearchParams('a=b'),
  new ArrayBuffer(1),
  new Money(),
];

test('a value that JSON empties is refused as an input, and reported as a result or output', async () => {
  for (const part of EMPTIED) {
    const kind = `contains an? ${part.constructor.name}`;
    const { task, mode } = define((_, job) => job.step('call', () => [part]));
    assert.match((await failureOf(task.enqueue({ part }))).message, new RegExp(kind));
    await task.enqueue();
    await warningsOf(() => mode.run());
    assert.match(mode.jobs[0].resultError, 'whose content JSON omits');
  }
  const { task, mode } = define((_, job) => job.emit({ error: EMPTIED[1] }));
  await task.enqueueMany([1, 2]);
  assert.match(
    await warningsOf(() => mode.run()),
    /^an emitted value of the task t contains an Error[^\n]*$/,
  );
  assert.is(JSON.stringify(mode.jobs[1].output), '[{"error":{}}]');
});

test('a result with a Set, a Map or NaN is reported, and values that are merely empty are accepted', async () => {
  const empty = [{}, [], null, Object.create(null), new (class {})(), new Date(0), new Uint8Array(0)];
  const results = [{ tags: new Set([1]) }, [new Map()], { mean: Number.NaN }, empty];
  const { task, mode } = define(([index]) => results[index]);
  await task.enqueueMany(results.map((_, index) => [index, empty]));
  await warningsOf(() => mode.run());
  assert.equal(
    mode.jobs.map(({ resultError }) => resultError?.split(' ').at(-1)),
    ['Set', 'Map', 'NaN', undefined],
  );
});

test.run();
