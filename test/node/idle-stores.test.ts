// How often a node replaces time.json, and what an outdated file does after a crash. The disk and the clocks are
// simulated.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readTime, type TimeKept, TimeFile } from '../../src/node/time/ages.ts';
import { IDLE_STORE_EVERY_MS } from '../../src/node/time/idle-stores.ts';
import { MINUTE, Shop } from '../features/schedules/support.ts';
import { records, TestClock, World } from '../replica/support.ts';

const test = suite('node/idle-stores');

const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const STEP = 15_000;
const RETAIN_MS = 45 * MINUTE;
/** The age of time.json at each crash. */
const STALE_MS = IDLE_STORE_EVERY_MS - 2 * STEP;

async function pass(world: World, ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= STEP) {
    world.clock.monotonic += STEP;
    world.clock.wall += STEP;
    world.node.tick();
    await world.settle();
  }
}

async function storedOf(world: World): Promise<TimeKept> {
  return (await readTime(world.disk, () => {}))!;
}

async function countStores(world: World, ms: number): Promise<number> {
  let count = 0;
  world.disk.onOperation = ({ call, path }) => {
    if (call === 'rename' && path.startsWith('time.json')) count++;
  };
  await pass(world, ms);
  return count;
}

async function fillLog(world: World, name: string): Promise<void> {
  const client = await world.connect();
  await client.createLog(name, { retainMs: RETAIN_MS });
  await client.produce(name, records('x'));
}

async function idleWorld(): Promise<World> {
  const world = await World.start({ createDefault: false });
  await fillLog(world, 'before');
  await pass(world, MINUTE);
  return world;
}

async function untilStale(world: World): Promise<void> {
  while ((await countStores(world, STEP)) === 0);
  assert.is(await countStores(world, STALE_MS), 0);
}

/** Cuts the power. With `isCurrent`, the next process finds a time.json from the moment of the crash. */
async function crash(world: World, movedMs: number, isCurrent = false): Promise<World> {
  const { clock, ages } = world.node.context;
  const current = { clock: clock.store(), ages: ages.store() };
  const disk = world.disk.crash({ keep: 'none' });
  const file = new TimeFile(disk, () => current, assert.unreachable);
  if (isCurrent) await file.close();
  const next = new TestClock();
  next.wall = world.clock.wall + movedMs;
  return World.start({ disk, clock: next, createDefault: false, seed: 8 });
}

test('an idle node stores its time every five minutes', async () => {
  assert.is(await countStores(await idleWorld(), 30 * MINUTE), 6);
});

test('so does a node whose clock stays unset after a crash', async () => {
  const idle = await idleWorld();
  const world = await crash(idle, -idle.clock.wall);
  await pass(world, MINUTE);
  assert.is(await countStores(world, 30 * MINUTE), 6);
});

test('records of a log without retention cause no store', async () => {
  const world = await idleWorld();
  const client = await world.connect();
  await client.createLog('plain');
  await untilStale(world);
  await pass(world, 2 * STEP);
  await client.produce('plain', records('x'));
  assert.is(await countStores(world, MINUTE), 0);
});

const CHANGES: Record<string, (world: World) => unknown> = {
  'a record of a log with retention': async (world) =>
    (await world.connect()).produce('before', records('y')),
  'a deleted log': async (world) => (await world.connect()).deleteLog('before'),
  'a last use': ({ node }) => node.context.ages.noteUse('a', node.context.clock.passedMsMax()),
  'a small step back of the clock': ({ clock }) => (clock.wall -= 5_000),
  'a jump of the clock': ({ clock }) => (clock.wall += DAY),
  'a clock that has lost its date': ({ clock }) => (clock.wall = 0),
};
for (const [name, change] of Object.entries(CHANGES)) {
  test(`${name} is stored within 15 s`, async () => {
    const world = await idleWorld();
    await change(world);
    assert.is(await countStores(world, STEP), 1);
    const { ages, clock } = await storedOf(world);
    assert.equal(ages, world.node.context.ages.store());
    assert.equal(JSON.stringify(clock), JSON.stringify(world.node.context.clock.store()));
  });
}

test('a store that fails is retried after 15 s', async () => {
  const world = await idleWorld();
  await untilStale(world);
  world.disk.failNext('rename', 'EIO', /time\.json/);
  await pass(world, 3 * STEP);
  assert.ok(world.events.some(({ event }) => event === 'time not stored'));
  assert.is((await storedOf(world)).clock.nowMs, world.clock.wall);
});

test('a restart after a shutdown trusts the clock at once', async () => {
  const idle = await idleWorld();
  await untilStale(idle);
  const world = await idle.restart();
  assert.is(world.node.context.clock.suspect, false);
  assert.is(world.node.context.clock.store().hiddenStepBack, undefined);
});

interface Outage {
  /** How far the wall clock has moved between the crash and the restart. */
  readonly movedMs: number;
  /** The minutes after the restart at which the clock is stepped, and the length of the step. */
  readonly step?: readonly [minutes: number, lengthMs: number];
  /** The minutes after the restart at which the node is restarted again. */
  readonly restartMinutes?: number;
}

const OUTAGES: Record<string, Outage> = {
  'an immediate restart': { movedMs: 1_000 },
  'a downtime of 20 minutes': { movedMs: 20 * MINUTE },
  'a clock that is three minutes ahead': { movedMs: 3 * MINUTE, step: [8, -3 * MINUTE] },
  'a clock that is a year ahead': { movedMs: 365 * DAY, step: [8, -365 * DAY] },
  'a clock that is half a minute behind': { movedMs: -30_000, step: [25, 30_000] },
  'a clock that is four minutes behind': { movedMs: -4 * MINUTE, step: [25, 4 * MINUTE] },
  'a clock that is an hour behind': { movedMs: -HOUR, step: [25, HOUR] },
  'a clock that is behind over two restarts': { movedMs: -HOUR, restartMinutes: 22, step: [25, HOUR] },
  'a device that restores an old date, and learns the date late': { movedMs: -3 * MINUTE, step: [15, DAY] },
  'the same with another restart': { movedMs: -3 * MINUTE, restartMinutes: 12, step: [15, DAY] },
  'a device that starts in 1970, and learns the date': { movedMs: -1.79e12, step: [25, 1.79e12 + DAY] },
  'a device that starts in 1970, and stays there': { movedMs: -1.79e12 },
};

/** Returns the minutes after the restart at which retention empties a log from before the crash, and one from after it. */
async function deletionMinutes(outage: Outage, isCurrent: boolean): Promise<Record<string, number>> {
  const idle = await idleWorld();
  await untilStale(idle);
  let world = await crash(idle, outage.movedMs, isCurrent);
  await fillLog(world, 'after');
  const deleted: Record<string, number> = {};
  for (let minutes = 0; minutes < 120 && Object.keys(deleted).length < 2; minutes++) {
    if (minutes === outage.restartMinutes) world = await world.restart();
    if (minutes === outage.step?.[0]) world.clock.wall += outage.step[1];
    const client = await world.connect();
    for (const log of ['before', 'after']) {
      if ((await client.describe(log)).value.logStart > 0) deleted[log] ??= minutes;
    }
    await pass(world, MINUTE);
  }
  return deleted;
}

for (const [name, outage] of Object.entries(OUTAGES)) {
  test(`an outdated file deletes nothing earlier than a current one: ${name}`, async () => {
    const current = await deletionMinutes(outage, true);
    const outdated = await deletionMinutes(outage, false);
    for (const log of ['before', 'after']) {
      const delayMinutes = outdated[log]! - current[log]!;
      assert.ok(delayMinutes >= 0 && delayMinutes <= 10, `${log}: ${outdated[log]}, not ${current[log]}`);
    }
  });
}

for (const movedMs of [1_000, 3 * MINUTE, -3 * MINUTE]) {
  test(`after a crash that moves the clock by ${movedMs} ms, a scheduled record is appended on time`, async () => {
    const shop = await Shop.start();
    const dueMs = shop.nowMs + 12 * MINUTE;
    await shop.add('a', { at: dueMs });
    await pass(shop.world, MINUTE);
    await untilStale(shop.world);
    assert.ok(shop.nowMs < dueMs);
    shop.world = await crash(shop.world, movedMs);
    await shop.stats();
    await shop.advance(Math.max(0, dueMs - shop.nowMs) + 2_000, 1_000);
    assert.equal(await shop.entered(), ['a']);
  });
}

test('after a crash, append times are correct, and status does not warn', async () => {
  const idle = await idleWorld();
  await untilStale(idle);
  const world = await crash(idle, 1_000);
  const { value } = await (await world.connect()).produce('before', records('y'));
  assert.is(value.appendTime, world.clock.wall);
  assert.is(world.node.context.clock.needsWarning, false);
});

test('a crash does not age the stamps that were made directly after an earlier downtime', async () => {
  let world = await crash(await idleWorld(), 3 * DAY);
  const [stampMs, stampedAtMs] = [world.node.context.clock.stampMs(), world.clock.wall];
  await pass(world, 12 * MINUTE);
  await untilStale(world);
  world = await crash(world, 1_000);
  await pass(world, 12 * MINUTE);
  const ageMs = world.node.context.clock.ageMs(stampMs);
  const trueAgeMs = world.clock.wall - stampedAtMs;
  assert.ok(ageMs <= trueAgeMs && ageMs > trueAgeMs - 11 * MINUTE, `${ageMs} ms, not ${trueAgeMs} ms`);
});

test.run();
