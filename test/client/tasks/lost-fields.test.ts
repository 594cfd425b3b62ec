// The guards on what JSON removes from a step's value or an input. These tests need no server.
import { inspect, isDeepStrictEqual } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Queue } from '../../../src/client/client.ts';
import { warningsOf } from './queues.ts';

const test = suite('the fields that JSON removes');

class Order {
  cents = 250;
  get total() {
    return this.cents / 100;
  }
}

/** Runs a job until it has ended, and returns it. */
async function run(handler, input?: unknown, options = {}) {
  const queue = new Queue('q', { resultsMs: 1_000, maxAttempts: 3 });
  const [task, mode] = [queue.task('t', options, handler), queue.test()];
  await task.enqueue(input);
  for (let attempts = 0; attempts < 3; attempts++) await mode.run().catch(String);
  return mode.jobs[0];
}

const USES: [field: string, value: unknown, use: (value) => unknown][] = [
  ['ok', new Response(), ({ ok }) => ok],
  ['orders.1.total', { orders: [{}, new Order()] }, ({ orders }) => orders[1].total],
  ['error.message', { error: Object.assign(new Error('x'), { code: 1 }) }, ({ error }) => error.message],
  ['toString', new Error('x'), String],
  ['size', new Map([[1, 2]]), ({ size }) => size],
  ['Symbol.iterator', new Set([1]), (set) => [...set]],
  ['count', Object.assign([1], { count: 1 }), ({ count }) => count],
  ['hidden', Object.defineProperty({}, 'hidden', { value: 1 }), ({ hidden }) => hidden],
  ['close', { close() {} }, ({ close }) => close],
];

test('using a lost field makes the job dead, in a retry too, even if the handler catches the error', async () => {
  for (const [field, value, use] of USES) {
    for (const usingAttempt of [1, 2]) {
      const effects: string[] = [];
      const { state, attempts, error } = await run(async (_, job) => {
        const stored = await job.step('charge', () => effects.push('charge') && value);
        if (job.attempt < usingAttempt) throw new Error('failed');
        await (async () => use(stored))().catch(() =>
          job.step('cancel', () => effects.push('cancel')).catch(String),
        );
      });
      assert.equal([state, attempts, effects], ['dead', usingAttempt, ['charge']], field);
      assert.match(error, `the field "${field}" of the value of the step "charge"`);
    }
  }
});

test('a task that ignores, logs or copies such a value succeeds without a warning', async () => {
  const handler = async (_, job) => {
    const values = await job.step('all', () => USES.map(([, value]) => value));
    const { orders } = values[1];
    orders[1].total = 7;
    inspect([values, structuredClone(values), JSON.stringify(values)]);
    return [{ ...orders[1] }, orders[0].total, values[2].error instanceof Error];
  };
  const warnings = await warningsOf(async () =>
    assert.equal((await run(handler)).result, [{ cents: 250, total: 7 }, null, true]),
  );
  assert.is(warnings, '');
});

test('the guard follows a value through an enclosing step', async () => {
  const { error } = await run(
    async (_, job) => (await job.step('outer', () => job.step('inner', () => new Order()))).total,
  );
  assert.match(error, 'the field "total" of the value of the step "outer"');
});

test('a step keeps NaN, a BigInt and an undefined element, and toJSON is no loss', async () => {
  const exact = [Number.NaN, { low: Number.NEGATIVE_INFINITY, ids: [5n, 2n ** 70n] }, undefined, null];
  const seen: unknown[] = [];
  await run(async (_, job) => {
    seen.push([
      await job.step('a', () => exact),
      await job.step('b', () => 7n),
      await job.step('c', () => new Date(0)),
    ]);
    if (job.attempt === 1) throw new Error('failed');
  });
  assert.equal(seen, Array(2).fill([exact, 7n, '1970-01-01T00:00:00.000Z']));
});

test('an input has the same guards, also if it has too many instances to list', async () => {
  for (const length of [1, 20_000]) {
    const orders = Array.from({ length }, () => new Order());
    const used = await run((input) => input.at(-1).total, orders);
    assert.equal([used.state, used.attempts], ['dead', 1]);
    assert.match(used.error, `the field "${length - 1}.total" of its input`);
    const ignored = await run((input, job) => [input[0].cents, job.headers], orders);
    assert.equal([ignored.result, ignored.headers], [[250, {}], {}]);
  }
});

/** The paths of this many parts exceed the size limit of a description. */
const many = (partAt: (index: number) => unknown) => Array.from({ length: 5_000 }, (_, i) => partAt(i));

test('a step with too many changed parts to list keeps the parts next to them', async () => {
  const values = [
    many((i) => [BigInt(i), 3]),
    [...many(() => [Number.NaN]), [null], [Number.POSITIVE_INFINITY]],
  ];
  for (const value of values) {
    const { result } = await run(async (_, job) =>
      isDeepStrictEqual(await job.step('s', () => value), value),
    );
    assert.is(result, true, inspect(value.at(-1)));
  }
});

test('a plain object among too many errors to list gets no guard and is not an error', async () => {
  const { result } = await run(async (_, job) => {
    const parts = await job.step('read', () => [...many(() => [new Error('x')]), [{}]]);
    return [parts[0][0] instanceof Error, parts.at(-1)[0] instanceof Error, typeof parts.at(-1)[0].message];
  });
  assert.equal(result, [true, false, 'undefined']);
});

test('an input with too many changed parts to list keeps its nulls, or is refused', async () => {
  const rows = many(() => [undefined, null]);
  assert.is((await run((input) => isDeepStrictEqual(input, rows), rows)).result, true);
  const irregular = [...rows, [null, null]];
  assert.match(await run(() => 1, irregular).catch(String), /TypeError.*too many different fields/);
});

test('only what a schema converts back is no loss', async () => {
  const schemaOf = (convert) => ({
    schema: { '~standard': { validate: (input) => ({ value: convert(input) }) } },
  });
  const total = (order) => order.total;
  const rebuilt = schemaOf((input) => Object.assign(new Order(), input));
  assert.is((await run(total, new Order(), rebuilt)).result, 2.5);
  assert.is((await run(total, new Order(), schemaOf(structuredClone))).state, 'dead');
});

test('a malformed description makes the job dead', async () => {
  for (const description of ['{', '{}', '[null]', '[{"paths":[7]}]']) {
    const queue = new Queue('q');
    const [task, mode] = [queue.task('t', () => 1), queue.test()];
    await task.enqueue({}, { headers: { 'sidelog-task-lost': description } });
    await mode.run().catch(String);
    assert.equal([mode.jobs[0].state, /malformed/.test(mode.jobs[0].error)], ['dead', true]);
  }
});

test('a reader that uses a lost field of an emitted value gets an error, also after a replay', async () => {
  const emitting = async (_, job) => {
    await job.emit('before');
    await job.step('s', () => job.emit({ order: new Order() }));
    if (job.attempt === 1) throw new Error('once more');
  };
  const { state, output } = await run(emitting);
  assert.equal([state, JSON.stringify(output)], ['done', '["before",{"order":{"cents":250}}]']);
  assert.throws(() => output[1].order.total, /the field "order.total" of an emitted value/);
});

test.run();
