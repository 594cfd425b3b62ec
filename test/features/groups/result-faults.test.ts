// Results while their log stalls or refuses writes, and after the group has forgotten the job's outcome.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUPS } from '../../../src/replica/modules/groups/groups.ts';
import { statusFactsOf } from '../../../src/wire/groups/described-status.ts';
import { OUTCOME_RANGES_MAX, ResultKind } from '../../../src/wire/groups/job-outcomes.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { COMPLETE, JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { encode } from '../../replica/support.ts';
import { Operator } from './operator.ts';
import { AGAIN, DEAD, DONE, numbered, ok, RELEASE, replicaOf, Worker, withGroup } from './support.ts';

const test = suite('groups/result-faults');

const RESULTS = 'jobs.mail.results';

/** Sets up a group with results. `fault.gate` runs before each append to the results log. */
async function start(values, settings = {}, options = {}) {
  const { world, worker } = await withGroup(settings, values, options);
  const operator = new Operator(world);
  await operator.do('alter', { resultsMs: 3_600_000 });
  const fault = { gate: async () => {} };
  const open = world.service.open.bind(world.service);
  world.service.open = (identity) => {
    const logs = open(identity);
    const append = logs.append.bind(logs);
    logs.append = (...request) => fault.gate().then(() => append(...request));
    return logs;
  };
  const refuse = () => {
    fault.gate = () => Promise.reject(new ProtocolError(ErrorCode.NO_LEADER));
  };
  const stall = () => {
    let resume = null;
    const stalled = new Promise((resolve) => {
      resume = resolve;
    });
    fault.gate = () => stalled;
    return () => world.settle(resume());
  };
  return { world, worker, operator, fault, refuse, stall };
}

async function complete({ client, names }, { token }, text) {
  const completions = [{ token, resultKind: ResultKind.BYTES, result: Buffer.from(text) }];
  client.send(COMPLETE.op, encode(COMPLETE.request, { ...names, completions }));
  await client.world.settle();
}

async function statusOf({ client, names }, offset = 0) {
  const request = { ...names, offset, letterOffset: NONE, waitMs: 0 };
  const status = ok(await client.call(JOB_STATUS.op, JOB_STATUS.request, request, JOB_STATUS.response));
  const facts = statusFactsOf(status);
  const result = facts.resultState === 'present' ? status.result : facts.resultState;
  return { ...facts, summary: `${facts.outcome}: ${result}` };
}

/** Stores a result for an attempt that does not finish its job. Returns the job's next claim. */
async function storeStaleResult({ worker, stall }) {
  const [first] = await worker.claim();
  const resume = stall();
  await complete(worker, first, 'stale');
  await worker.settle([first], RELEASE);
  const [second] = await worker.claim();
  await resume();
  return second;
}

for (const isLate of [false, true]) {
  test(`a result outlasts a stall of 15 s, and nobody gets its job (lease expired: ${isLate})`, async () => {
    const { world, worker, stall } = await start(['a'], { leaseMs: 1_000 });
    const [job] = await worker.claim();
    if (isLate) await world.advance(5_000);
    const resume = stall();
    await complete(worker, job, 'report');
    await worker.hangUp();
    const other = await Worker.of(world);
    await world.advance(15_000);
    assert.equal(await other.claim(), []);
    await complete(other, job, 'report');
    await resume();
    assert.is((await statusOf(other)).summary, 'done: report');
    assert.is(replicaOf(world, RESULTS).committedEnd, 1, 'the repeat has joined the first write');
  });
}

test("after 20 s the job is done, and never shows an earlier attempt's result", async () => {
  const setup = await start(['a']);
  const { world, worker, refuse } = setup;
  const job = await storeStaleResult(setup);
  refuse();
  await complete(worker, job, 'fresh');
  await world.advance(15_000);
  await complete(worker, job, 'fresh');
  await world.advance(6_000);
  assert.is((await statusOf(worker)).summary, 'done: missing');
  const restarted = await world.restart();
  const next = await Worker.of(restarted);
  assert.is((await statusOf(next)).summary, 'done: missing');
  await restarted.advance(5_000);
  assert.is(replicaOf(restarted, RESULTS).committedEnd, 2, 'one record voids the stale result');
  assert.is((await statusOf(next)).summary, 'done: missing');
});

test("a job that ends while results are off does not show an earlier attempt's result later", async () => {
  const setup = await start(['a']);
  const job = await storeStaleResult(setup);
  await setup.operator.do('alter', { resultsMs: 0 });
  await setup.worker.settle([job]);
  await setup.operator.do('alter', { resultsMs: 60_000 });
  assert.is((await statusOf(setup.worker)).summary, 'done: missing');
});

test('a dead or canceled job that never submitted a result adds no record to the results log', async () => {
  const { world, worker, operator } = await start(['dead', 'canceled', 'dead after a restart']);
  const [dead, ...others] = await worker.claim(3);
  await worker.settle([dead], DEAD);
  await worker.settle(others, RELEASE);
  await operator.do('changeJob', { offset: 1 }, JobAction.CANCEL);
  const restarted = await world.restart();
  const next = await Worker.of(restarted);
  await next.settle(await next.claim(), DEAD);
  await restarted.advance(5_000);
  assert.is((await statusOf(next, 2)).outcome, 'dead');
  assert.is(replicaOf(restarted, RESULTS).committedEnd, 0);
  assert.is(replicaOf(restarted, 'jobs').state.modules.of(GROUPS).get('mail').voids.size, 0);
});

test('a dead job voids the result that it stored before a restart', async () => {
  const setup = await start(['a']);
  await setup.worker.settle([await storeStaleResult(setup)], RELEASE);
  const restarted = await setup.world.restart();
  const next = await Worker.of(restarted);
  await next.settle(await next.claim(), DEAD);
  await restarted.advance(5_000);
  assert.is(replicaOf(restarted, RESULTS).committedEnd, 2);
});

for (const [state, waitMs] of [
  ['is in progress', 0],
  ['has timed out', 21_000],
]) {
  test(`a canceled job gets a void while the write of its result ${state}`, async () => {
    const { world, worker, operator, fault, stall } = await start(['a']);
    const [job] = await worker.claim();
    stall();
    await complete(worker, job, 'late');
    fault.gate = async () => {};
    await worker.settle([job], RELEASE);
    await worker.settle(await worker.claim(), AGAIN, { delayMs: 60_000 });
    await world.advance(waitMs);
    await operator.do('changeJob', { offset: 0 }, JobAction.CANCEL);
    await world.advance(2_000);
    assert.is((await statusOf(worker)).outcome, 'canceled');
    assert.is(replicaOf(world, RESULTS).committedEnd, 1);
  });
}

test('a shutdown ends the wait for the results log', async () => {
  const { world, worker, stall } = await start(['a']);
  stall();
  await complete(worker, (await worker.claim())[0], 'report');
  world.features.groups.beginShutdown(1_000);
  await world.advance(2_000);
  assert.is((await statusOf(worker)).summary, 'done: missing');
});

test('a forgotten job is done if it has a result, unless it failed after that result', async () => {
  const setup = await start(['done', 'canceled', 'retried']);
  const { world, worker, operator } = setup;
  await complete(worker, (await worker.claim())[0], 'report');
  await worker.settle([await storeStaleResult(setup)], RELEASE);
  await operator.do('changeJob', { offset: 1 }, JobAction.CANCEL);
  await worker.settle(await worker.claim(), DEAD);
  await world.advance(1_000);
  ok(await worker.retryDead());
  await complete(worker, (await worker.claim())[0], 'second');
  for (let ranges = 0; ranges <= OUTCOME_RANGES_MAX; ranges += 500) {
    await worker.produce(...numbered(1_000));
    const claimed = await worker.claim(1_000);
    await operator.do('purge');
    for (const [parity, action] of [DONE, RELEASE].entries()) {
      const half = claimed.filter(({ offset }) => offset % 2 === parity);
      await worker.settle(half, action);
    }
    await world.advance(100);
  }
  ok(await worker.client.trim('jobs', 10));
  const next = await Worker.of(await world.restart());
  for (const [offset, summary] of ['done: report', 'unknown: null', 'done: second'].entries()) {
    assert.is((await statusOf(next, offset)).summary, summary);
  }
});

test('a done job reports its attempts and times, also to a client without consume', async () => {
  const policy = { version: 0, allows: ({ name }, action) => name !== 'viewer' || action === 'describe' };
  const { world, worker } = await start(['a'], {}, { policy });
  await worker.settle(await worker.claim(), AGAIN, { delayMs: 0 });
  const [job] = await worker.claim();
  const startedAt = world.clock.wall;
  await world.advance(3_000);
  await complete(worker, job, 'report');
  for (const asker of [worker, await Worker.of(world, { name: 'viewer' })]) {
    const { attempts, claimedAt, settledAt } = await statusOf(asker);
    assert.equal([attempts, claimedAt, settledAt], [2, startedAt, startedAt + 3_000]);
  }
});

test('a client that loses consume while the result is being read does not get it', async () => {
  let mayConsume = true;
  const policy = {
    version: 0,
    allows: (_identity, action) => !['read', 'consume'].includes(action) || mayConsume,
  };
  const { world, worker } = await start(['a'], {}, { policy });
  await complete(worker, (await worker.claim())[0], 'secret');
  const { open } = world.service;
  world.service.open = (identity) => {
    mayConsume = false;
    return open(identity);
  };
  assert.is((await statusOf(worker)).summary, 'done: forbidden');
});

test.run();
