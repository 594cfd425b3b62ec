// The time at which delays end and schedules fall due.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLOCK_SUSPECT_MS, type ServerClocks } from '../../src/node/time/clock.ts';
import { DueClock } from '../../src/node/time/due-clock.ts';
import { World } from './support.ts';

const test = suite('node/due-clock');

const NOON = Date.UTC(2027, 0, 1, 12);
const DAY_MS = 86_400_000;

function clockAt(wallMs: number, servers: ServerClocks | null = null) {
  const time = { wallMs, monotonicMs: 0 };
  const source = { wallMs: () => time.wallMs, monotonicMs: () => time.monotonicMs };
  const due = new DueClock(
    source,
    () => {},
    () => servers,
  );
  function run(ms: number): number | null {
    for (let left = ms; left > 0; left -= 1_000) {
      time.wallMs += 1_000;
      time.monotonicMs += 1_000;
      due.observe();
    }
    return due.nowMs();
  }
  return { time, run };
}

test('after a downtime it is right at once, while the clock of ages still doubts', async () => {
  const world = await World.start();
  await world.advance(1_000);
  await world.stop();
  world.clock.wall += DAY_MS;
  const after = await World.start({ ...world.config, disk: world.disk, clock: world.clock });
  const { clock, dueClock } = after.node.context;
  assert.is(dueClock.nowMs(), world.clock.wall);
  assert.ok(clock.nowMs() < world.clock.wall - DAY_MS / 2);
});

test('a jump while the node runs counts after ten minutes', () => {
  const { time, run } = clockAt(NOON);
  time.wallMs += DAY_MS;
  assert.is(run(CLOCK_SUSPECT_MS - 10_000), NOON + CLOCK_SUSPECT_MS - 10_000);
  assert.is(run(30_000), time.wallMs);
});

test('a clock that was never set gives no time, and its first date counts at once', () => {
  const { time, run } = clockAt(5_000);
  assert.is(run(1_000), null);
  time.wallMs = NOON;
  assert.is(run(1_000), NOON + 1_000);
});

test('a node whose clock the others contradict takes their time', () => {
  const { run } = clockAt(NOON + DAY_MS, [0, -DAY_MS, -DAY_MS]);
  assert.is(run(1_000), NOON + 1_000);
});

test.run();
