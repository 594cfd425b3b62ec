import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLOCK_SUSPECT_MS, TrustedClock } from '../../src/node/time/clock.ts';
import type { TestClient } from './support.ts';
import { EMPTY, records, sized, TestClock, World } from './support.ts';
import { Op } from '../../src/wire/ops.ts';
import { alterLogRequest } from '../../src/wire/messages.ts';

const test = suite('replica/clock');

const DAY_MS = 24 * 3_600_000;
const YEAR_2099_MS = 4_070_908_800_000;

async function ready(options = {}): Promise<{ world: World; client: TestClient }> {
  const world = await World.start(options);
  return { world, client: await world.connect() };
}

/** A log of some segments that keeps records for a week, and its first offset. */
async function filled(world: World, client: TestClient): Promise<void> {
  await client.createLog('week', { retainMs: 7 * DAY_MS });
  for (let i = 0; i < 6; i++) {
    await client.produce('week', sized(900_000));
    await world.advance(60_000);
  }
}

const logStart = async (client: TestClient): Promise<number> => (await client.describe('week')).value.logStart;

test('the clock is read once per turn', () => {
  const tasks: (() => void)[] = [];
  const raw = new TestClock();
  const clock = new TrustedClock(raw, (task) => void tasks.push(task));
  const first = clock.nowMs();
  raw.wall += 10;
  assert.is(clock.nowMs(), first);
  for (const task of tasks.splice(0)) task();
  assert.is(clock.nowMs(), first + 10);
});

test('a wall clock 30 days ahead trims nothing that is not old, and says so', async () => {
  const { world, client } = await ready();
  await filled(world, client);
  await world.advance(5000, 30 * DAY_MS);
  await world.advance(120_000);
  assert.is(await logStart(client), 0);
  assert.ok(world.events.some(({ event }) => event === 'wall clock jumped'));
});

test('a sleep counts after ten minutes, and then all that is old goes at once', async () => {
  const { world, client } = await ready();
  await filled(world, client);
  // A jump soon after the start may be that of a clock which began where it had stopped.
  await world.advance(CLOCK_SUSPECT_MS);
  world.clock.sleep(30 * DAY_MS);
  await world.advance(CLOCK_SUSPECT_MS - 60_000);
  assert.is(await logStart(client), 0);
  await client.produce('week', records('young'));
  await world.advance(90_000);
  assert.is(await logStart(client), 6, 'but not what was written meanwhile');
});

test('a clock that stays ahead deletes no record and no deleted log, even after a restart or a crash', async () => {
  const endings = [(world: World) => world.restart(), (world: World) => world.crash({ mode: 'process', keep: 'all' })];
  for (const beforeRestartMs of [2000, 2 * CLOCK_SUSPECT_MS]) {
    for (const restart of endings) {
      const first = await ready({ trashKeepMs: DAY_MS });
      await filled(first.world, first.client);
      await first.client.deleteLog('default');
      await first.world.advance(2 * CLOCK_SUSPECT_MS);
      await first.world.advance(beforeRestartMs, beforeRestartMs + 30 * DAY_MS);
      const world = await restart(first.world);
      await world.advance(2 * CLOCK_SUSPECT_MS);
      const client = await world.connect();
      assert.equal([await logStart(client), world.node.replicas.trash.size], [0, 1]);
      world.clock.sleep(8 * DAY_MS);
      await world.advance(2 * CLOCK_SUSPECT_MS);
      assert.equal([await logStart(client), world.node.replicas.trash.size], [6, 0], 'real time still counts');
    }
  }
});

test('a wall clock in 2099 for a second is stamped on no record and trims nothing', async () => {
  const { world, client } = await ready();
  await filled(world, client);
  const before = world.clock.wall;
  world.clock.wall = YEAR_2099_MS;
  world.clock.monotonic += 500;
  const during = await client.produce('week', records('x'));
  assert.ok(during.value.appendTime < before + 5000, 'append_time is not poisoned');
  world.node.tick();
  await world.settle();
  world.clock.wall = before + 1000;
  world.clock.monotonic += 500;
  await world.settle();
  const after = await client.produce('week', records('y'));
  assert.ok(after.value.appendTime <= before + 1000);
  await world.advance(120_000);
  assert.is(await logStart(client), 0);
});

test('a wall clock a year back stamps no record earlier than the one before, and trims nothing', async () => {
  const { world, client } = await ready();
  await filled(world, client);
  const last = (await client.produce('week', records('x'))).value.appendTime;
  world.clock.wall -= 365 * DAY_MS;
  await world.settle();
  const next = (await client.produce('week', records('y'))).value.appendTime;
  assert.ok(next >= last);
  await world.advance(CLOCK_SUSPECT_MS + 60_000);
  const later = (await client.produce('week', records('z'))).value.appendTime;
  assert.ok(later >= next);
  assert.is(await logStart(client), 0);
});

test('a node started while its clock is a year back keeps what it has', async () => {
  const { world, client } = await ready();
  await filled(world, client);
  const last = (await client.produce('week', records('x'))).value.appendTime;
  await world.stop();
  world.clock.wall -= 365 * DAY_MS;
  const next = await World.start({ disk: world.disk, clock: world.clock, createDefault: false });
  const other = await next.connect();
  assert.is((await other.produce('week', records('y'))).value.appendTime, last);
  await next.advance(120_000);
  assert.is(await logStart(other), 0);
});

/** The same data on a machine whose clock was moved while no process ran. */
async function restarted(world: World, movedMs: number, running = true): Promise<{ world: World; client: TestClient }> {
  if (running) await world.stop();
  world.clock.wall += movedMs;
  const next = await World.start({ disk: world.disk, clock: world.clock, createDefault: false });
  return { world: next, client: await next.connect() };
}

test('a start with any wrong clock trims nothing, and one that is years off or behind spoils no stamp', async () => {
  let { world, client } = await ready();
  await filled(world, client);
  for (const wrongMs of [3650 * DAY_MS, -2 * DAY_MS, -world.clock.wall, 40 * DAY_MS]) {
    const right = world.clock.wall;
    ({ world, client } = await restarted(world, wrongMs));
    const { appendTime } = (await client.produce('week', records('x'))).value;
    const followedMs = wrongMs === 40 * DAY_MS ? wrongMs : 0;
    assert.ok(Math.abs(appendTime - right - followedMs) < 60_000, `${wrongMs} ms: stamped ${appendTime - right} ms off`);
    await world.advance(120_000);
    assert.is(await logStart(client), 0);
    ({ world, client } = await restarted(world, -wrongMs));
    await world.advance(CLOCK_SUSPECT_MS + 60_000);
    assert.is(await logStart(client), 0);
  }
});

test('after a pause of 20 days what is old goes ten minutes after the start, and what was written meanwhile stays', async () => {
  let { world, client } = await ready();
  await filled(world, client);
  ({ world, client } = await restarted(world, 20 * DAY_MS));
  await client.produce('week', records('young'));
  await world.advance(CLOCK_SUSPECT_MS - 30_000);
  assert.is(await logStart(client), 0);
  await world.advance(60_000);
  assert.is(await logStart(client), 6);
  ({ world, client } = await restarted(world, 5000));
  await world.advance(CLOCK_SUSPECT_MS + 60_000);
  assert.is(await logStart(client), 6);
});

test('a log whose last stamp lies ten years ahead goes on forgetting, over restarts and when it is seldom written to', async () => {
  let { world, client } = await ready({ createDefault: false });
  world.clock.wall += 3650 * DAY_MS;
  // Nothing can tell here: the clock is wrong for longer than ten minutes.
  await world.advance(CLOCK_SUSPECT_MS + 30_000);
  await client.createLog('week', { retainMs: 7 * DAY_MS });
  await client.produce('week', records('poison'));
  await world.advance(10_000);
  world.clock.wall -= 3650 * DAY_MS;
  await world.advance(CLOCK_SUSPECT_MS + 30_000);
  for (let day = 1; day < 12; day++) {
    await client.produce('week', records(`day ${day}`));
    await world.advance(10_000);
    ({ world, client } = await restarted(world, DAY_MS));
    await world.advance(CLOCK_SUSPECT_MS + 30_000);
    const start = await logStart(client);
    assert.ok(start <= Math.max(0, day - 5) && start >= day - 7, `begins at ${start} on day ${day}`);
  }
});

test('a machine without a battery, which starts with the date of its last stop, deletes nothing of what it wrote before it knew better', async () => {
  for (const wrongMs of [0, -3000 * DAY_MS]) {
    let { world, client } = await ready();
    await filled(world, client);
    ({ world, client } = await restarted(world, wrongMs));
    await client.produce('week', records('young'));
    await world.advance(60_000);
    world.clock.wall += 20 * DAY_MS - wrongMs;
    await world.advance(CLOCK_SUSPECT_MS + 60_000);
    assert.ok((await logStart(client)) <= 6, 'the young one stays');
    world.clock.sleep(8 * DAY_MS);
    await world.advance(CLOCK_SUSPECT_MS + 60_000);
    assert.is(await logStart(client), 7);
  }
});

test('with a damaged time file ages count from the start that found it', async () => {
  const first = await ready();
  await filled(first.world, first.client);
  await first.world.stop();
  first.world.disk.corrupt('time.json', 40);
  const { world, client } = await restarted(first.world, 30 * DAY_MS, false);
  assert.ok(world.events.some(({ event }) => event === 'time file damaged'));
  await world.advance(CLOCK_SUSPECT_MS + 60_000);
  assert.is(await logStart(client), 0);
  world.clock.sleep(8 * DAY_MS);
  await world.advance(CLOCK_SUSPECT_MS + 60_000);
  assert.is(await logStart(client), 6);
});

test('a new limit goes by append time for what is there already', async () => {
  const { world, client } = await ready();
  await client.createLog('old');
  await client.produce('old', records('a'));
  await world.advance(120_000);
  const alter = { log: 'old', retainBytes: -1, retainMs: 60_000, replication: 0, compressions: 0 };
  assert.is((await client.call(Op.ALTER_LOG, alterLogRequest, alter, EMPTY)).code, 'OK');
  await world.advance(6000);
  assert.is((await client.describe('old')).value.logStart, 1);
});

test.run();
