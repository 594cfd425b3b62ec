// One tenant's crashing or failing jobs beside those of others, and the reasons that a group gives for holding
// jobs back.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DRAIN_AFTER_MS } from '../../../../src/features/groups/isolation.ts';
import { WAITING_LANES_MAX } from '../../../../src/features/groups/lanes/lanes.ts';
import { Blocked, IN_FLIGHT_PER_GROUP_MAX } from '../../../../src/wire/groups/groups.ts';
import { hashOfKey } from '../../../../src/wire/groups/key-hash.ts';
import { JobState } from '../../../../src/wire/groups/jobs.ts';
import { AGAIN, numbered, RELEASE, textOf, Worker } from '../support.ts';
import { Queue } from './support.ts';

const test = suite('groups/lanes/neighbors');
const HOUR_MS = 3_600_000;
const FAIR = { fair: true, delayMs: 0, leaseMs: HOUR_MS };

/** Lets the leases of the jobs a:0 and following expire. With two attempts, each then needs an idle worker. */
async function withSuspects(count, settings = {}) {
  const queue = await Queue.start({ ...FAIR, ...settings }, numbered(count, 'a:'));
  await queue.worker.claim(count, { leaseMs: 500 });
  await queue.world.advance(2_000);
  return queue;
}

async function retryLater({ worker }, count) {
  for (let left = count; left > 0;) {
    const records = await worker.claim(Math.min(left, 1_000));
    assert.ok(records.length > 0, `${left} jobs were not delivered`);
    await worker.settle(records, AGAIN, { delayMs: HOUR_MS });
    left -= records.length;
  }
}

for (const maxAttempts of [10, 2]) {
  test(`suspect jobs take turns with other keys, and stay alone in their claims (${maxAttempts} attempts)`, async () => {
    const queue = await withSuspects(3, { maxAttempts });
    await queue.produce(['a:3', ...numbered(2, 'b:')]);
    const claims = [];
    for (const limit of [5, 1, 5, 1, 5, 5]) {
      const records = await queue.worker.claim(limit);
      claims.push(records.map(textOf).join());
      await queue.worker.settle(records);
    }
    assert.equal(claims, ['a:0', 'b:0', 'a:1', 'b:1', 'a:2', 'a:3']);
  });
}

test('a claim ends before a suspect job, which the next claim gets', async () => {
  const queue = await withSuspects(2);
  await queue.produce(numbered(3, 'b:'));
  const claims = [];
  for (let i = 0; i < 4; i++) claims.push((await queue.claimTexts(5)).join());
  assert.equal(claims, ['a:0', 'b:0', 'a:1', 'b:1,b:2']);
});

test('busy workers pass over a job that needs an idle worker, and its key keeps its turn', async () => {
  const queue = await withSuspects(1, { maxAttempts: 2 });
  const idle = await Worker.of(queue.world);
  await queue.produce([...numbered(5, 'b:'), ...numbered(5, 'c:')]);
  await idle.settle(await idle.claim(1), RELEASE);
  assert.equal(await queue.claimTexts(1), ['b:0']);
  assert.equal(await queue.claimTexts(3), ['c:0', 'b:1', 'c:1']);
  assert.equal((await idle.claim(5)).map(textOf), ['a:0']);
});

test('a drained worker shows in blocked, and runs isolated jobs out of turn until it loses a lease', async () => {
  const queue = await Queue.start({ ...FAIR, maxAttempts: 2 }, ['x']);
  const { worker, world } = queue;
  const long = await worker.claim(1);
  await queue.produce(numbered(3, 'a:'));
  await worker.claim(3, { leaseMs: 500 });
  await world.advance(2_000);
  await queue.produce(numbered(5, 'b:'));
  assert.is((await queue.describe()).blocked, Blocked.NO);
  await world.advance(DRAIN_AFTER_MS + 2_000);
  assert.equal(await worker.claim(1), []);
  const { blocked, blockedReason } = await queue.describe();
  assert.is(blocked, Blocked.ISOLATION);
  assert.match(blockedReason, 'offset 1 needs an idle worker');
  await worker.settle(long);
  const first = await worker.claim(1);
  await worker.settle(first);
  const second = await worker.claim(1, { leaseMs: 500 });
  await world.advance(2_000);
  assert.equal([...first, ...second, ...(await worker.claim(1))].map(textOf), ['a:0', 'a:1', 'b:0']);
  assert.is((await queue.describe()).blocked, Blocked.NO);
});

test('the limit on retrying jobs spares jobs without a key, and shows in blocked for a key', async () => {
  const count = IN_FLIGHT_PER_GROUP_MAX / 2;
  const queue = await Queue.start(FAIR, [...numbered(1_000, 'a:'), ...numbered(count - 1_000)]);
  await retryLater(queue, count);
  assert.is((await queue.describe()).blocked, Blocked.NO);
  await queue.produce(['a:new', 'new', 'b:new']);
  assert.equal((await queue.claimAll()).map(textOf), ['new', 'b:new']);
  const { blocked, blockedReason } = await queue.describe();
  assert.is(blocked, Blocked.KEY_FULL);
  assert.match(blockedReason, '1 key has at least 1000 retrying jobs');
});

test('a pause of reading ahead shows in blocked once no known job may start', async () => {
  const keys = numbered(WAITING_LANES_MAX);
  const values = [...keys.map((key) => `${key}:first`), ...keys.map((key) => `${key}:second`), 'late:0'];
  const queue = await Queue.start({ ...FAIR, byKey: true }, values);
  await queue.world.advance(1_000);
  assert.is((await queue.describe()).blocked, Blocked.NO);
  await retryLater(queue, keys.length);
  assert.equal(await queue.worker.claim(1), []);
  const { blocked, blockedReason } = await queue.describe();
  assert.is(blocked, Blocked.READ_AHEAD);
  assert.match(blockedReason, 'the limit on keys with waiting jobs');
});

test("a claim's key limits restrict only that claim", async () => {
  const queue = await Queue.start(FAIR, [...numbered(4, 'a:'), ...numbered(2, 'b:')]);
  const limited = (maxRecords) => ({
    keyLimits: [{ keyHash: hashOfKey(Buffer.from('a'), 0, 1), maxRecords }],
  });
  assert.equal(await queue.claimTexts(9, limited(1)), ['a:0', 'b:0', 'b:1']);
  const waiting = queue.worker.sendClaim({ waitMs: 10_000, ...limited(0) });
  assert.equal(await queue.claimTexts(9), ['a:1', 'a:2', 'a:3']);
  await queue.produce(['a:4', 'b:2']);
  await queue.world.settle();
  assert.equal(queue.worker.claimed(waiting).value.records.map(textOf), ['b:2']);
});

test('the jobs that a fair group has read ahead are listed as waiting', async () => {
  const queue = await Queue.start(FAIR, numbered(3, 'a:'));
  assert.equal(await queue.operator.offsetsIn(JobState.WAITING), [0, 1, 2]);
  assert.is((await queue.operator.job(2)).state, 'waiting');
});

test.run();
