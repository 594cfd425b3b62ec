// Fair groups, the limit per key and skipped jobs, through the requests of a simulated node.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DRAIN_AFTER_MS } from '../../../../src/features/groups/isolation.ts';
import { WAITING_LANES_MAX } from '../../../../src/features/groups/lanes/lanes.ts';
import { OUTCOMES_KEPT_MS } from '../../../../src/features/groups/lanes/outcome-expiry.ts';
import { Blocked, OPEN_PER_GROUP_MAX } from '../../../../src/wire/groups/groups.ts';
import { JobOutcome, OUTCOME_RANGES_MAX } from '../../../../src/wire/groups/job-outcomes.ts';
import { JobAction, OUT_OF_TURN_MAX } from '../../../../src/wire/groups/jobs.ts';
import { ReadAheadPause } from '../../../../src/wire/groups/lanes.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { Operator } from '../operator.ts';
import { AGAIN, DEAD, numbered, offsetsOf, replicaOf, textOf, Worker } from '../support.ts';
import { Queue } from './support.ts';

const test = suite('groups/lanes/fair');

/** Cancels jobs without a request for each. */
async function cancelAll({ world }, offsets) {
  const { schedule } = world.features.groups.of(replicaOf(world)).get('mail').dispatcher;
  for (const offset of offsets) schedule.cancel(offset);
  await world.settle();
  return schedule;
}

test('the key with the fewest running jobs goes next, and every tenth pick serves the longest wait', async () => {
  const queue = await Queue.start({ fair: true }, numbered(50, 'a:'));
  assert.is((await queue.worker.claim(20)).length, 20);
  await queue.produce([...numbered(9, 'b:'), ...numbered(9, 'c:')]);
  assert.is((await queue.claimTexts(11)).join(' '), 'b:0 c:0 b:1 c:1 b:2 c:2 b:3 c:3 b:4 a:20 c:4');
});

test('a by-key group serves other keys behind more jobs than may wait in rows, also after a restart', async () => {
  const count = OPEN_PER_GROUP_MAX + 500;
  const queue = await Queue.start({ byKey: true }, [...numbered(count, 'a:'), 'b:0', 'b:1']);
  const held = await queue.claimAll();
  assert.equal(held.map(textOf), ['a:0', 'b:0']);
  const { blocked, backlog, open } = await queue.describe();
  assert.equal([blocked, backlog, open[0].blocks], [Blocked.NO, count + 2, count - 1]);
  await queue.restart();
  await queue.worker.settle(held);
  assert.equal((await queue.claimAll()).map(textOf), ['a:1', 'b:1']);
});

test('a new leader delivers skipped jobs before a later retry once fairness is off', async () => {
  const queue = await Queue.start({ fair: true }, ['a:0', 'a:1', 'b:0']);
  await queue.worker.settle((await queue.worker.claim(2)).slice(1), AGAIN, { delayMs: 0 });
  await queue.operator.do('alter', { fair: false });
  await queue.restart();
  assert.equal((await queue.claimAll()).map(textOf), ['a:1', 'b:0']);
});

test('lanes whose batches do not fit the cache still fill their claims', async () => {
  const prng = new Prng(testSeed('prefetching'));
  const memoryPlan = { processBytes: null, bufferBytes: Infinity, cacheBytes: 2e6 };
  const queue = await Queue.start({ fair: true }, [], { memoryPlan });
  // The jobs of the first key separate those of the others, so that each of those needs another batch.
  const values = numbered(12_000).map((at) => `${at % 10 ? 0 : prng.next(300)}:${at}`.padEnd(600));
  for (let at = 0; at < values.length; at += 100) await queue.produce(values.slice(at, at + 100));
  for (let jobs = 0, claims = 0; jobs < 900; claims++) {
    assert.ok(claims < 100, `${jobs} jobs took 100 claims`);
    const records = await queue.worker.claim(100);
    assert.equal(
      records.map(textOf),
      records.map(({ offset }) => values[offset]),
    );
    jobs += records.length;
  }
});

test('canceled jobs at the end of the log do not hold back the lowest offset', async () => {
  const queue = await Queue.start({ fair: true }, numbered(3, 'a:'));
  await cancelAll(queue, [1, 2]);
  await queue.worker.settle(await queue.claimAll());
  assert.is((await queue.describe()).lowestOffset, 3);
});

test('a FIFO receive takes consecutive jobs of a key, up to the limit of the key', async () => {
  const values = ['a:0', 'b:0', 'a:1', 'a:2', 'a:3', 'b:1'];
  const queue = await Queue.start({ byKey: true, maxHeldPerKey: 3 }, values, { group: 'sqs' });
  const receive = async () => (await queue.operator.do('claim', { maxRecords: 10, isReceive: true })).records;
  const received = await receive();
  assert.equal(received.map(textOf), ['a:0', 'a:1', 'a:2', 'b:0', 'b:1']);
  await queue.worker.settle(received.slice(0, 1));
  assert.equal(await receive(), []);
  await queue.worker.settle(received.slice(1, 3), AGAIN, { delayMs: 0 });
  assert.equal((await receive()).map(textOf), ['a:1', 'a:2', 'a:3']);
});

test('jobs whose leases expired obey the limit of their key', async () => {
  const queue = await Queue.start({ fair: true, delayMs: 0 }, numbered(3, 'a:'));
  await queue.worker.claim(3, { leaseMs: 500 });
  await queue.operator.do('alter', { maxHeldPerKey: 1 });
  await queue.world.advance(2_000);
  await queue.produce(['b:0']);
  const first = await queue.worker.claim(5);
  assert.equal([first.map(textOf), await queue.claimTexts(5)], [['a:0'], ['b:0']]);
  await queue.worker.settle(first);
  assert.equal(await queue.claimTexts(5), ['a:1']);
});

test('busy workers cannot keep a key at its limit while its job waits for an idle worker', async () => {
  const settings = { maxHeldPerKey: 1, maxAttempts: 2, delayMs: 0, leaseMs: 3_600_000 };
  const queue = await Queue.start(settings, ['x', 'y', ...numbered(5, 'a:')]);
  const [busy, drained] = [queue.worker, await Worker.of(queue.world)];
  await busy.claim(1);
  const last = await drained.claim(1);
  await busy.claim(1, { leaseMs: 500 });
  await queue.world.advance(2_000);
  const running = await busy.claim(1);
  await queue.world.advance(DRAIN_AFTER_MS + 2_000);
  assert.equal(await drained.claim(1), []);
  await busy.settle(running);
  assert.equal(await busy.claim(1), []);
  await drained.settle(last);
  assert.equal((await drained.claim(1)).map(textOf), ['a:0']);
});

test('the statistics count skipped jobs, and show keys only to a client that may read records', async () => {
  const policy = { version: 0, allows: ({ name }, action) => name !== 'viewer' || action === 'describe' };
  const queue = await Queue.start({ maxHeldPerKey: 1 }, numbered(6, 'a:'), { policy });
  await queue.world.advance(5_000);
  await queue.produce(['b:0', 'x', 'y']);
  await queue.worker.settle((await queue.worker.claim(3)).slice(0, 1));
  await queue.operator.do('changeJob', { offset: 3 }, JobAction.CANCEL);
  const { lanes, laneCount, backlog, lowestOffset, oldestAgeMs, waitMs } = await queue.describe();
  assert.equal(
    lanes.map(({ key, waiting, running }) => `${key} ${waiting} ${running}`),
    ['a 4 0', 'null 1 1', 'b 0 1'],
  );
  assert.equal([laneCount, backlog, lowestOffset, oldestAgeMs, waitMs], [3, 7, 1, 5_000, 5_000]);
  assert.equal((await new Operator(queue.world, { name: 'viewer' }).do('describe')).lanes ?? [], []);
});

test('reading ahead pauses at the limit on lanes, continues, and returns its memory', async () => {
  const values = numbered(WAITING_LANES_MAX + 5).map((key) => `${key}:`);
  const queue = await Queue.start({ fair: true }, values);
  const progress = async () => {
    const { laneCount, readAheadPause } = await queue.describe();
    return [laneCount, readAheadPause];
  };
  await queue.world.advance(1_000);
  assert.equal(await progress(), [WAITING_LANES_MAX, ReadAheadPause.LANES]);
  await queue.worker.claim(5);
  assert.equal(await progress(), [WAITING_LANES_MAX + 5, ReadAheadPause.NONE]);
  const { memoryBudget } = queue.world.node.context;
  assert.ok(memoryBudget.usage().lanes > 1e6);
  await queue.operator.do('delete');
  assert.is(memoryBudget.usage().lanes, 0);
});

test('reading ahead pauses at the memory budget, and all jobs still run', async () => {
  const memoryPlan = { processBytes: 128e6, bufferBytes: 300_000, cacheBytes: 8e6 };
  const values = numbered(900).map((key) => `${key}:`);
  const queue = await Queue.start({ fair: true }, values, { memoryPlan });
  assert.is((await queue.describe()).readAheadPause, ReadAheadPause.MEMORY);
  assert.ok(queue.world.node.context.memoryBudget.usage().lanes < 101_000);
  assert.equal(await queue.claimTexts(1_000), values);
});

test('a late job keeps its outcome for ten minutes, although later outcomes were forgotten', async () => {
  const others = numbered(2 * OUTCOME_RANGES_MAX + 5_000);
  const queue = await Queue.start({ maxHeldPerKey: 1 }, [...numbered(4, 'a:'), ...others]);
  const first = await queue.worker.claim(1);
  const everyOther = others.map((_, at) => 4 + at).filter((offset) => offset % 2 === 1);
  await cancelAll(queue, everyOther);
  for (let i = 0; i < 3; i++) await queue.worker.settle(await queue.worker.claim(1_000));
  await queue.world.advance(1_000);
  await queue.worker.settle(first);
  await queue.operator.do('changeJob', { offset: 3 }, JobAction.CANCEL);
  await queue.worker.settle(await queue.worker.claim(1), DEAD);
  await queue.world.advance(2 * OUTCOMES_KEPT_MS);
  await queue.worker.settle(await queue.worker.claim(1));
  await queue.restart();
  await queue.worker.claim(1, { leaseMs: 3_600_000 });
  await queue.world.advance(OUTCOMES_KEPT_MS - 10_000);
  const { DONE, CANCELED, UNKNOWN } = JobOutcome;
  for (const [offset, outcome] of [DONE, JobOutcome.DEAD, DONE, CANCELED, DONE, CANCELED].entries()) {
    assert.is(await queue.outcomeOf(offset), outcome, `job ${offset}`);
  }
  await queue.world.advance(120_000);
  assert.equal([await queue.outcomeOf(2), await queue.outcomeOf(3)], [UNKNOWN, UNKNOWN]);
});

test('a plain group can cancel more unreached jobs than it can list, and runs the rest in order', async () => {
  const count = OUT_OF_TURN_MAX + 10;
  const queue = await Queue.start({}, numbered(count + 3));
  await cancelAll(
    queue,
    Array.from({ length: count }, (_, at) => 2 + at),
  );
  await queue.produce(['x', 'y']);
  await queue.operator.do('changeJob', { offset: count + 3 }, JobAction.CANCEL);
  await queue.restart();
  assert.equal(offsetsOf(await queue.claimAll()), [0, 1, count + 2, count + 4]);
});

test('a by-key group passes thousands of canceled jobs in one change', async () => {
  const queue = await Queue.start({ byKey: true }, numbered(9_001, 'a:'));
  (await cancelAll(queue, Array(9_000).keys())).skipCanceled();
  assert.equal(await queue.claimTexts(5), ['a:9000']);
});

test('creating a group again succeeds with its first or current fairness settings, or with none', async () => {
  const queue = await Queue.start({ fair: true, maxHeldPerKey: 2 });
  await queue.operator.do('alter', { fair: false, maxHeldPerKey: 0 });
  await queue.restart();
  for (const settings of [{}, { fair: true, maxHeldPerKey: 2 }, { fair: false }]) {
    await queue.operator.do('create', settings);
  }
  assert.is((await queue.operator.tryTo('create', { maxHeldPerKey: 3 })).code, 'GROUP_EXISTS');
});

test.run();
