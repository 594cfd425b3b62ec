// Groups after an accepted loss, and after a missing segment is put back.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUP_BY_KEY } from '../../../src/wire/groups/groups.ts';
import { fenceOf } from '../../../src/wire/groups/tokens.ts';
import {
  AGAIN,
  DEAD,
  DONE,
  ok,
  RELEASE,
  replicaOf,
  textOf,
  Worker,
  withGroup,
} from '../../features/groups/support.ts';
import { Prng } from '../../support/prng.ts';
import { seeds } from '../state/support.ts';
import { World } from '../support.ts';
import { acceptAll, cutEnd, destroy, removeFiles, startOn, storedLog } from './damage.ts';

const test = suite('replica/salvage/groups');
const SETTINGS = { leaseMs: 1_000, delayMs: 1, maxDelayMs: 1, maxAttempts: 100 };

/** Finishes all jobs, including the dead ones, and returns their claims. */
async function drain(world, worker) {
  const claimed = [];
  for (let round = 0; round < 2; round++) {
    for (let left = 100; (await worker.show()).backlog > 0; left--) {
      assert.ok(left > 0, 'the backlog does not shrink');
      const jobs = await worker.claim(50);
      claimed.push(...jobs);
      await (jobs.length > 0 ? worker.settle(jobs, DONE) : world.advance(1_100));
    }
    if (round === 0) ok(await worker.retryDead());
  }
  return claimed;
}

/** Two groups work at random. `finished` has the index of the entry that finished each job. */
async function randomHistory(prng) {
  const world = await World.start();
  const producer = await Worker.of(world);
  ok(await producer.client.createLog('jobs'));
  const groups = [];
  const values = [];
  let lastClaim = 0;
  for (const group of ['mail', 'audit']) {
    const worker = await Worker.of(world, {}, { group });
    ok(await worker.create({ ...SETTINGS, flags: prng.pick([0, GROUP_BY_KEY]) }));
    groups.push({ group, worker, held: [], finished: new Map(), retried: new Set() });
    for (let step = group === 'mail' ? prng.pick([0, 5]) : 10; step > 0; step--) {
      values.push(`k${prng.next(3)}:${values.length}`);
      await producer.produce(values.at(-1));
      const { worker, held, finished, retried } = prng.pick(groups);
      held.push(...(await worker.claim(prng.between(1, 3))));
      lastClaim = Math.max(lastClaim, ...held.map(({ token }) => fenceOf(token)));
      for (const job of prng.shuffle(held).splice(0, prng.between(0, 3))) {
        const action = prng.pick([DONE, DONE, DONE, DEAD, DEAD, AGAIN, RELEASE]);
        await worker.settle([job], action);
        if (action === DONE) finished.set(textOf(job), replicaOf(world).log.lastIndex);
        if (action === DEAD) retried.add(textOf(job));
      }
      if (prng.chance(0.3)) ok(await worker.retryDead(1));
      await world.advance(5);
    }
  }
  await world.stop();
  return { world, groups, values, lastClaim };
}

for (const seed of seeds(20)) {
  test(`a job runs again only if its end is lost, and no intact job is lost (seed ${seed})`, async () => {
    const prng = new Prng(seed);
    const { world, groups, values, lastClaim } = await randomHistory(prng);
    const { entries, snapshots } = storedLog(world.disk, 'jobs');
    const first = prng.next(prng.pick([6, entries.length]));
    const isCut = first > 0 && prng.chance(0.3);
    const lost = entries.slice(first, isCut ? undefined : first + prng.pick([1, 1, 3, 8]));
    const hasSnapshot = isCut && prng.chance(0.5);
    (isCut ? cutEnd : destroy)(world.disk, lost);
    if (!hasSnapshot) removeFiles(world.disk, snapshots);
    const announced = await acceptAll(world.disk);

    const next = await startOn(world.disk, world);
    const destroyed = lost.flatMap(({ records }) => records.map(({ value }) => String(value)));
    await (await Worker.of(next)).produce('k0:new');
    for (const { group, finished, retried } of groups) {
      const worker = await Worker.of(next, {}, { group });
      if ((await worker.describe()).code === 'GROUP_NOT_FOUND') {
        assert.match(announced, new RegExp(`definition of a group \\([^)]*${group}`));
        continue;
      }
      const claims = await drain(next, worker);
      assert.ok(
        claims.every(({ token }) => fenceOf(token) > lastClaim),
        'a claim number is reused',
      );
      for (const value of [...values, 'k0:new'].filter((one) => !destroyed.includes(one))) {
        const hasRun = claims.map(textOf).includes(value);
        const isEndLost = retried.has(value) || lost.some(({ index }) => index === finished.get(value));
        if (!finished.has(value)) assert.ok(hasRun, `${group} lost ${value}`);
        else if (hasSnapshot || !isEndLost) assert.not(hasRun, `${group} repeated ${value}`);
      }
    }
  });
}

test('the progress of a lost group does not finish the jobs of an idle group that was created after it', async () => {
  const { world, worker } = await withGroup();
  const { lastIndex } = replicaOf(world).log;
  ok(await (await Worker.of(world, {}, { group: 'audit' })).create());
  await worker.produce('a', 'b');
  await worker.settle(await worker.claim(2), DONE);
  await world.stop();
  const { entries, snapshots } = storedLog(world.disk, 'jobs');
  destroy(world.disk, [entries[lastIndex - 1]]);
  removeFiles(world.disk, snapshots);
  assert.match(await acceptAll(world.disk), 'audit runs all its jobs again');
  const next = await startOn(world.disk, world);
  assert.equal((await drain(next, await Worker.of(next, {}, { group: 'audit' }))).map(textOf), ['a', 'b']);
});

for (const [lostCount, expected] of [
  [1, ['b', 'c']],
  [Infinity, ['c']],
]) {
  test(`a trimmed log continues after its only segment has lost its head and ${lostCount} entries`, async () => {
    const { world, worker } = await withGroup({}, ['done']);
    await drain(world, worker);
    replicaOf(world).log.completeSegment();
    for (const value of ['a', 'b']) await worker.produce(value);
    replicaOf(world).writes.trimByRetention(1);
    await world.settle();
    await world.stop();
    removeFiles(world.disk, storedLog(world.disk, 'jobs').segments.slice(0, -1));
    cutEnd(world.disk, storedLog(world.disk, 'jobs').entries.slice(0, lostCount));
    assert.match(await acceptAll(world.disk), 'records: offsets 1..');
    const next = await startOn(world.disk, world);
    const other = await Worker.of(next);
    assert.is((await other.produce('c')).baseOffset, 3);
    assert.equal((await drain(next, other)).map(textOf), expected);
  });
}

test('a new dead letter can be retried after the dead-letter log has reused offsets', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  await worker.settle(await worker.claim(2), DEAD);
  assert.is((await drain(world, worker)).length, 2);
  await world.stop();
  const { entries } = storedLog(world.disk, 'jobs.mail.dead');
  cutEnd(world.disk, entries.slice(entries.findIndex(({ records }) => records.length > 0)));
  await acceptAll(world.disk);
  const next = await startOn(world.disk, world);
  const other = await Worker.of(next);
  await other.produce('c');
  await other.settle(await other.claim(), DEAD);
  assert.equal((await drain(next, other)).map(textOf), ['c']);
});

test('the jobs of a segment that is put back run, despite drop-read and a retry that came too early', async () => {
  let world = await World.start();
  let worker = await Worker.of(world);
  ok(await worker.client.createLog('jobs', { segmentBytes: 1 << 20 }));
  ok(await worker.create());
  const altered = world.service.asServer((logs) => logs.alter({ log: 'jobs' }, { dropRead: true }));
  await Promise.all([altered, world.settle()]);
  for (let i = 0; i < 8; i++) await worker.produce(String(i).padEnd(400_000));
  const runs = [];
  const restartAndDrain = async () => {
    world = await startOn(world.disk, world);
    worker = await Worker.of(world);
    await world.advance(5_000);
    runs.push(...(await drain(world, worker)).map(({ offset }) => offset));
    await world.advance(5_000);
  };
  await world.stop();
  const [removal] = removeFiles(world.disk, [storedLog(world.disk, 'jobs').segments[1]]);
  await restartAndDrain();
  assert.ok(runs.length < 8);
  await world.stop();
  removal.undo(world.disk);
  await restartAndDrain();
  assert.equal(runs.sort(), [0, 1, 2, 3, 4, 5, 6, 7]);
  assert.is(replicaOf(world).logStart, 8, 'drop-read continues');
});

test.run();
