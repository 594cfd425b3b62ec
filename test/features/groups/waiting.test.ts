// Delays, snoozes and leases of another length; who works for a group, and which of them get a suspect.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DRAIN_AFTER_MS } from '../../../src/features/groups/isolation.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { CLAIMED_ALONE, Settle } from '../../../src/wire/groups/groups.ts';
import { JobAction, JobState } from '../../../src/wire/groups/jobs.ts';
import { World } from '../../replica/support.ts';
import { Operator } from './operator.ts';
import { AGAIN, ALREADY_SETTLED, numbered, OK, offsetsOf, ok, Worker, withGroup } from './support.ts';

const test = suite('groups: waiting and workers');

const HOUR_MS = 3_600_000;

/** The node is down for a while, by a wall clock that moves so far. */
async function restartAfter(world: World, wallMs: number): Promise<World> {
  await world.stop();
  world.clock.wall += wallMs;
  return World.start({ ...world.config, disk: world.disk, clock: world.clock });
}

test('a snooze uses no attempt, however often it comes', async () => {
  const { world, worker } = await withGroup({ maxAttempts: 1 }, ['a']);
  for (let round = 0; round < 3; round++) {
    const [job] = await worker.claim();
    assert.is(job.attempt, 1);
    assert.equal(await worker.settle([job, job], Settle.SNOOZE, { delayMs: 5_000 }), [OK, ALREADY_SETTLED]);
    await world.advance(4_999);
    assert.equal(await worker.claim(), []);
    await world.advance(1);
  }
  const { snoozed, dead } = await new Operator(world).do('describe');
  assert.equal([snoozed, dead], [3, 0]);
});

test('a delay of a day ends on time beside restarts, and downtime counts', async () => {
  let { world, worker } = await withGroup({}, ['a', 'b']);
  const [a, b] = await worker.claim(2);
  await worker.settle([a], AGAIN, { delayMs: 24 * HOUR_MS });
  await worker.settle([b], Settle.SNOOZE, { delayMs: 12 * HOUR_MS });
  world = await restartAfter(world, 13 * HOUR_MS);
  worker = await Worker.of(world);
  assert.equal(await worker.settle(await worker.claim(2)), [OK]);
  world = await restartAfter(world, 11 * HOUR_MS - 1_000);
  worker = await Worker.of(world);
  assert.equal(await worker.claim(), []);
  await world.advance(1_000);
  assert.equal(offsetsOf(await worker.claim()), [0]);
});

test('a clock that was put back makes no delay longer than it is, and a jump ends none at once', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), AGAIN, { delayMs: 60_000 });
  const after = await restartAfter(world, -24 * HOUR_MS);
  const back = await Worker.of(after);
  await back.show();
  await after.advance(60_000);
  await back.settle(await back.claim(), AGAIN, { delayMs: HOUR_MS });
  await after.advance(60_000, 2 * HOUR_MS);
  assert.equal(await back.claim(), []);
  await after.advance(11 * 60_000);
  assert.is((await (await Worker.of(after)).claim()).length, 1, 'the machine has slept');
});

test('jobs that fail together come again apart, within a fifth of the delay', async () => {
  const { world, worker } = await withGroup({ delayMs: 10_000 }, numbered(100));
  await worker.settle(await worker.claim(100), AGAIN);
  const { jobs } = await new Operator(world).do('listJobs', { state: JobState.DELAYED });
  const tenths = new Set(jobs.map(({ leftMs }) => Math.floor((leftMs - 10_000) / 200)));
  assert.equal([...tenths].sort(), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

test('an extension with a length outlasts its leader, and one of 0 ends the attempt', async () => {
  const { world } = await withGroup({}, ['a']);
  await new Operator(world).do('alter', { delayMs: 0 });
  const tokens = (await new Operator(world).do('claim', {})).records.map(({ token }) => token);
  assert.equal(await new Operator(world).do('extend', tokens, { leaseMs: HOUR_MS }), [OK]);
  const after = await world.crash();
  const ops = new Operator(after);
  assert.is((await ops.job(0)).leftMs, HOUR_MS);
  assert.equal(await ops.do('extend', [...tokens, ...tokens], { leaseMs: 0 }), [OK, ALREADY_SETTLED]);
  const [{ attempt, flags }] = (await ops.do('claim', {})).records;
  assert.equal([attempt, flags], [2, 0]);
});

test('a lease is not cut when it is the server that ends the connection', async () => {
  for (const code of [ErrorCode.IDLE_TIMEOUT, ErrorCode.FORBIDDEN]) {
    const { world, worker } = await withGroup({ leaseMs: 600_000 }, ['a']);
    const held = await worker.claim();
    worker.client.session.fail(code);
    await worker.hangUp();
    await world.advance(30_000);
    assert.equal(await (await Worker.of(world)).extend(held), [OK]);
  }
});

test('a burst is shared among the workers that wait', async () => {
  const { world, worker } = await withGroup();
  const workers = [await Worker.of(world), await Worker.of(world), await Worker.of(world)];
  const waiting = workers.map((one) => one.sendClaim({ waitMs: 30_000, maxRecords: 8 }));
  await worker.produce(...numbered(7));
  assert.equal(
    workers.map((one, at) => ok(one.claimed(waiting[at])).records.length),
    [3, 2, 2],
  );
});

/** Offset 0 is due for its last attempt, after its worker has died. */
async function withSuspect(count = 1) {
  const { world, worker } = await withGroup({ maxAttempts: 2, leaseMs: HOUR_MS }, numbered(count));
  const ops = new Operator(world);
  await ops.do('claim', { maxRecords: count, leaseMs: 1_000 });
  return { world, worker, ops, expire: () => world.advance(3_000) };
}

test('a busy worker leaves a suspect to an idle one, which gets nothing beside it', async () => {
  const { world, worker: busy, expire } = await withSuspect();
  await busy.produce('long', 'fresh', 'fresher');
  await busy.claim();
  await expire();
  assert.equal(offsetsOf(await busy.claim()), [2]);
  const idle = await Worker.of(world);
  const alone = await idle.claim(5);
  assert.equal([offsetsOf(alone), alone[0].flags, await idle.claim()], [[0], CLAIMED_ALONE, []]);
  await idle.settle(alone);
  assert.equal(offsetsOf(await idle.claim()), [3]);
});

test('after a minute one busy worker is drained for a suspect, and the others go on', async () => {
  const { world, worker: first, ops, expire } = await withSuspect();
  const second = await Worker.of(world);
  await first.produce(...numbered(9));
  const held = await first.claim();
  await second.claim();
  await expire();
  await world.advance(DRAIN_AFTER_MS);
  assert.equal([await first.claim(), offsetsOf(await second.claim())], [[], [3]]);
  assert.is((await ops.job(0)).state, 'waiting');
  await first.settle(held);
  assert.equal(offsetsOf(await first.claim(5)), [0]);
});

test('claims without a connection are one worker for each name, and else one each', async () => {
  const { ops, expire } = await withSuspect(4);
  await expire();
  const counts = [];
  for (const workerName of ['a', 'a', 'b', undefined, undefined]) {
    counts.push((await ops.do('claim', { workerName })).records.length);
  }
  assert.equal(counts, [1, 0, 1, 1, 1]);
});

test('without isolation a record whose lease has expired comes like any other', async () => {
  const { worker, ops, expire } = await withSuspect(3);
  await expire();
  await ops.do('alter', { isolation: false });
  assert.equal(
    (await worker.claim(5)).map(({ flags }) => flags),
    [0, 0, 0],
  );
});

test('a group lists its workers, and tells for how long its jobs have had none', async () => {
  const { world, worker } = await withGroup({}, ['a'], { openLogsMax: 0 });
  const ops = new Operator(world);
  await worker.claim(1, { workerName: 'box:1' });
  const idle = await Worker.of(world, { name: 'app' });
  idle.sendClaim({ waitMs: 30_000 });
  await world.advance(2_000);
  assert.equal((await ops.do('describe')).workers, [
    { name: 'box:1', identity: 'tester', held: 1, waitingClaims: 0, silentMs: 2_000 },
    { name: '', identity: 'app', held: 0, waitingClaims: 1, silentMs: 0 },
  ]);
  await idle.hangUp();
  await ops.do('changeJob', { offset: 0 }, JobAction.CANCEL);
  await worker.produce('b');
  await worker.hangUp();
  await world.advance(60_000);
  const shown = () => world.features.groups.stats()[0].groups[0];
  const { workerCount, waitMs, unattendedMs } = shown();
  assert.equal([workerCount, waitMs], [0, 60_000]);
  assert.ok(unattendedMs >= 55_000 && unattendedMs <= 60_000, `${unattendedMs}`);
  assert.is((await ops.do('describe')).unattendedMs, unattendedMs, 'opening the log starts nothing anew');
  await ops.do('alter', { paused: true });
  assert.is(shown().unattendedMs, 0);
});

test('the time without a worker starts when a dead job is retried', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  const ops = new Operator(world);
  await worker.settle(await worker.claim(1), Settle.DEAD);
  await worker.hangUp();
  await world.advance(180_000);
  await ops.do('changeJob', { offset: 0 }, JobAction.RETRY);
  await world.advance(2_000);
  const { unattendedMs } = await ops.do('describe');
  assert.ok(unattendedMs >= 2_000 && unattendedMs <= 4_000, `${unattendedMs}`);
});

test.run();
