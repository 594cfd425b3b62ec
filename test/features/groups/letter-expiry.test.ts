// Handled dead letters expire with their log's retention, and bulk actions cover only what was counted.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { putPositionRequest, putPositionResponse } from '../../../src/wire/messages.ts';
import { CHANGE_JOB, DISCARD_DEAD, RETRY_DEAD } from '../../../src/wire/operations/groups.ts';
import { Op } from '../../../src/wire/ops.ts';
import { DEAD, ok, Worker, withGroup } from './support.ts';

const test = suite('groups: expiry of dead letters, and bulk actions');
const RETAIN_MS = 60_000;
const DEAD_LOG = 'jobs.mail.dead';

async function call(world, { op, request, response }, fields) {
  return ok(
    await (await world.connect()).call(op, request, { log: 'jobs', group: 'mail', ...fields }, response),
  );
}

const change = (world, offset, action) => call(world, CHANGE_JOB, { offset, letterOffset: NONE, action });
const lettersIn = async (world, log) =>
  (await (await Worker.of(world)).letters(log)).map(({ value }) => String(value));

async function pass(world, ms) {
  for (let left = ms; left > 0; left -= 2_000) await world.advance(2_000);
}

async function alter(world, log, changes) {
  const altering = world.service
    .open({ name: 'admin', mechanism: 'local', admin: true })
    .alter({ log }, changes);
  await world.settle();
  await altering;
}

async function withDead(values, settings = {}) {
  const { world, worker } = await withGroup({ leaseMs: 3_600_000, ...settings }, values);
  for (const _ of values) await worker.settle(await worker.claim(), DEAD);
  await alter(world, 'jobs', { retainMs: RETAIN_MS });
  return { world, worker };
}

test('handled dead letters expire, but not past an unfinished retry, a position or a waiting one', async () => {
  const { world } = await withDead(['discarded', 'retried', 'read', 'waiting', 'later']);
  for (const offset of [0, 2, 4]) await change(world, offset, JobAction.DISCARD);
  await change(world, 1, JobAction.RETRY);
  const put = { op: Op.PUT_POSITION, request: putPositionRequest, response: putPositionResponse };
  await call(world, put, { log: DEAD_LOG, name: 'audit', offset: 2, expected: NONE });
  await pass(world, RETAIN_MS - 10_000);
  assert.is((await lettersIn(world)).length, 5);
  await pass(world, 30_000);
  assert.equal(await lettersIn(world), ['retried', 'read', 'waiting', 'later']);
  const worker = await Worker.of(world);
  await worker.settle(await worker.claim());
  await pass(world, 16_000);
  assert.equal(await lettersIn(world), ['read', 'waiting', 'later']);
  await call(world, put, { log: DEAD_LOG, name: 'audit', offset: 5, expected: NONE });
  await pass(world, 16_000);
  assert.equal(await lettersIn(world), ['waiting', 'later']);
  assert.is((await call(world, RETRY_DEAD, { maxRecords: 0 })).retried, 1);
});

test('a named dead-letter log, and one with its own retention, keep their dead letters', async () => {
  const named = await withDead(['a'], { deadLog: 'failures' });
  const own = await withDead(['a']);
  await alter(own.world, DEAD_LOG, { retainMs: 100 * RETAIN_MS });
  for (const { world } of [named, own]) {
    await change(world, 0, JobAction.DISCARD);
    await pass(world, 2 * RETAIN_MS);
  }
  assert.equal([await lettersIn(named.world, 'failures'), await lettersIn(own.world)], [['a'], ['a']]);
});

test('a job that died after the count is neither discarded nor retried in place of a handled one', async () => {
  for (const operation of [DISCARD_DEAD, RETRY_DEAD]) {
    const { world, worker } = await withDead(['a', 'b']);
    const { dead, lost } = await worker.show();
    await worker.produce('new');
    await worker.settle(await worker.claim(), DEAD);
    await change(world, 0, JobAction.RETRY);
    const result = await call(world, operation, { maxRecords: 2, deathsSeen: dead + lost });
    assert.equal([result.discarded ?? result.retried, result.left], [1, 1]);
  }
});

test.run();
