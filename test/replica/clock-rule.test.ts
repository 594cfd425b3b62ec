// The rule by which a wall clock is believed, on clocks that are set by hand: time is run through in steps, for weeks.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLOCK_SUSPECT_MS, TrustedClock } from '../../src/node/time/clock.ts';
import type { StoredTime } from '../../src/node/time/clock.ts';
import { OriginTable } from '../../src/replica/modules/forwards/origins.ts';
import { HOLD_MS, HOLD_ORIGIN_SUFFIX } from '../../src/wire/forwards/origin.ts';
import { Prng } from '../support/prng.ts';

const test = suite('replica/clock-rule');

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
/** 2026-09-21T14:13:20Z. */
const START_MS = 1_790_000_000_000;

/** A machine: true time, how wrong its wall clock is, and a monotonic clock that stands still while it sleeps. */
class Machine {
  trueMs = START_MS;
  wrongMs = 0;
  monotonic = 1000;
  sleptMs = 0;
  clock: TrustedClock;
  readonly said: number[] = [];
  readonly notes: { readonly atMs: number; passed: number }[] = [];
  #tasks: (() => void)[] = [];

  constructor(wrongMs = 0) {
    this.wrongMs = wrongMs;
    this.clock = this.#boot(null);
  }

  #boot(stored: StoredTime | null): TrustedClock {
    const clock = new TrustedClock({ wallMs: () => this.trueMs + this.wrongMs, monotonicMs: () => this.monotonic, bootMs: () => this.monotonic + this.sleptMs }, (task) => void this.#tasks.push(task), stored);
    clock.onSuspect = (aheadMs) => void this.said.push(aheadMs);
    clock.onLateStep = (sinceMs, stepMs) => {
      for (const note of this.notes) if (note.passed >= sinceMs) note.passed += stepMs;
    };
    clock.observe();
    return clock;
  }

  /** The process runs, and looks at its clocks every `stepMs`. */
  run(ms: number, stepMs = 5000): void {
    for (let left = ms; left > 0; left -= stepMs) {
      const step = Math.min(left, stepMs);
      this.trueMs += step;
      this.monotonic += step;
      this.look();
    }
  }

  look(): void {
    for (const task of this.#tasks.splice(0)) task();
    this.clock.observe();
    this.#tend();
  }

  /** What a node does every second. */
  #tend(): void {
    const { clock, notes } = this;
    if (clock.vagueSinceMs >= 0) for (const note of notes) if (note.passed >= clock.vagueSinceMs) note.passed = clock.passedMsMax();
    if (!clock.suspect) for (const note of notes) note.passed = Math.min(note.passed, clock.passedMsMax());
  }

  note(): void {
    this.notes.push({ atMs: this.trueMs, passed: this.clock.passedMsMax() });
  }

  sleep(ms: number): void {
    this.trueMs += ms;
    this.sleptMs += ms;
    this.look();
  }

  restart(downMs: number, wrongMs = this.wrongMs): void {
    const kept = JSON.parse(JSON.stringify(this.clock.store())) as StoredTime;
    this.trueMs += downMs;
    this.wrongMs = wrongMs;
    this.monotonic = 50;
    this.clock = this.#boot(kept);
  }

  /** How far the time that is stamped on records is from true time. */
  get errorMs(): number {
    return this.clock.nowMs() - this.trueMs;
  }

  get passed(): number {
    return this.clock.passedMs();
  }
}

const near = (value: number, expected: number, ms = 20_000): void => assert.ok(Math.abs(value - expected) <= ms, `${value} is not near ${expected}`);

test('downtime of up to about a year needs no warning, but any other difference does', () => {
  const machine = new Machine();
  for (const downMs of [2 * MINUTE, 3 * DAY, HOUR, HOUR]) {
    machine.restart(downMs);
    for (let minutes = 0; minutes < 7; minutes++) {
      assert.equal([machine.clock.suspect, machine.clock.needsWarning], [true, false]);
      machine.run(MINUTE);
    }
  }
  for (const wrongMs of [HOUR, -10 * MINUTE, -DAY, -START_MS, 0]) {
    machine.wrongMs = wrongMs;
    machine.look();
    assert.is(machine.clock.needsWarning, wrongMs !== 0);
  }
  for (const wrongMs of [-HOUR, 500 * DAY, -START_MS]) {
    const restarted = new Machine();
    restarted.restart(wrongMs);
    assert.ok(restarted.clock.needsWarning);
  }
});

test('small steps are followed at once, a jump after ten minutes, and neither is time that passed', () => {
  const machine = new Machine();
  machine.wrongMs = 31_000;
  machine.run(1000);
  near(machine.errorMs, 31_000, 0);
  machine.wrongMs += DAY;
  machine.run(CLOCK_SUSPECT_MS - 10_000);
  assert.ok(machine.clock.suspect);
  near(machine.errorMs, 31_000, 0);
  near(machine.passed, CLOCK_SUSPECT_MS, MINUTE);
  machine.run(30_000);
  assert.not.ok(machine.clock.suspect);
  near(machine.errorMs, DAY + 31_000, 0);
  near(machine.passed, CLOCK_SUSPECT_MS + 21_000, 0);
  assert.equal(machine.said, [DAY, 0]);
});

test('append times follow the clock over years of short runs, after a sleep, and after a startup with a wrong date', () => {
  const machine = new Machine();
  for (const downMs of [DAY, 14 * DAY, 366 * DAY, 366 * DAY, 366 * DAY]) {
    machine.restart(downMs);
    assert.is(machine.clock.appendTimeMs(), machine.trueMs);
    machine.run(5000);
  }
  for (const wrongMs of [3650 * DAY, -START_MS]) {
    machine.wrongMs = wrongMs;
    machine.restart(0);
    assert.ok(machine.clock.appendTimeMs() <= machine.trueMs);
    machine.wrongMs = 0;
    machine.restart(DAY);
    assert.is(machine.clock.appendTimeMs(), machine.trueMs);
  }
  machine.sleep(DAY);
  assert.is(machine.clock.appendTimeMs(), machine.trueMs);
  assert.ok(machine.passed < MINUTE, 'deletion still waits');
});

test('a stamp ages by real time only, however many steps follow it', () => {
  const machine = new Machine();
  const stamp = machine.clock.stampMs();
  machine.run(HOUR);
  for (let i = 0; i < 100; i++) {
    machine.wrongMs += i % 2 === 0 ? 30 * DAY : 50_000;
    machine.run(20 * MINUTE);
    machine.restart(0);
  }
  near(machine.clock.ageMs(stamp), machine.trueMs - START_MS, MINUTE);
});

test('a stamp keeps its age through a jump and its correction', () => {
  for (const wrongMs of [30 * DAY, -30 * DAY]) {
    const machine = new Machine();
    machine.run(40 * DAY, MINUTE);
    const stamp = machine.clock.stampMs() - 35 * DAY;
    for (machine.wrongMs of [wrongMs, 0]) machine.run(HOUR);
    near(machine.clock.ageMs(stamp), 35 * DAY + 2 * HOUR);
  }
});

test('a stamp is not old when a clock that was put back reaches its former time again', () => {
  const machine = new Machine();
  machine.wrongMs = -3 * HOUR;
  machine.run(3 * HOUR);
  assert.is(machine.clock.ageMs(machine.clock.stampMs()), 0);
});

test('a stamp does not age by a second downtime that came before it', () => {
  const machine = new Machine();
  machine.restart(DAY);
  machine.run(5 * MINUTE);
  machine.restart(30 * DAY);
  const stamp = machine.clock.stampMs();
  machine.run(HOUR);
  near(machine.clock.ageMs(stamp), HOUR, CLOCK_SUSPECT_MS + MINUTE);
});

test('after a step back, downtimes that count one by one do not age what was written after them', () => {
  const machine = new Machine(20 * DAY);
  machine.wrongMs = 0;
  machine.run(30 * MINUTE);
  for (let i = 0; i < 4; i++) {
    machine.restart(4 * DAY);
    machine.run(2 * MINUTE);
  }
  const stampMs = machine.clock.stampMs();
  machine.note();
  machine.run(20 * MINUTE);
  const agesMs = [machine.clock.ageMs(stampMs), machine.passed - machine.notes[0]!.passed];
  assert.ok(Math.max(...agesMs) <= 21 * MINUTE, `${agesMs} ms`);
});

test('a downtime that counts together with a small step does not use up the memory of a step back', () => {
  const machine = new Machine();
  machine.wrongMs = -20 * DAY;
  machine.run(30 * MINUTE);
  machine.note();
  machine.restart(4 * DAY);
  machine.wrongMs += 5000;
  machine.run(30 * MINUTE);
  machine.restart(1000, 0);
  machine.run(30 * MINUTE);
  const ageMs = machine.passed - machine.notes[0]!.passed;
  assert.ok(ageMs <= 4 * DAY + 61 * MINUTE, `${ageMs} ms`);
});

test('a hold on dead letters outlasts a jump, and ends after its real time', () => {
  const machine = new Machine();
  const origins = new OriginTable();
  const check = Buffer.from(String(machine.clock.nowMs() + HOLD_MS));
  origins.apply({ origin: `$jobs${HOLD_ORIGIN_SUFFIX}`, next: 5, check });
  machine.wrongMs = 30 * DAY;
  machine.run(HOUR);
  assert.is(origins.heldFrom(machine.clock), 5);
  machine.sleep(HOLD_MS);
  machine.run(HOUR);
  assert.is(origins.heldFrom(machine.clock), Infinity);
});

test('a clock that is ahead again and again, but never for ten minutes, moves nothing', () => {
  const machine = new Machine();
  for (let i = 0; i < 50; i++) {
    machine.wrongMs = 40 * DAY + i * HOUR;
    machine.run(9 * MINUTE);
    machine.wrongMs = 0;
    machine.run(MINUTE);
    assert.is(machine.errorMs, 0);
  }
  near(machine.passed, 500 * MINUTE);
});

test('a machine that sleeps every few minutes, for weeks, is behind by what it slept in the last ten', () => {
  for (const [awakeMs, asleepMs] of [[5 * MINUTE, 55 * MINUTE], [2 * MINUTE, 50_000], [90_000, 8 * HOUR]] as const) {
    const machine = new Machine();
    while (machine.trueMs < START_MS + 28 * DAY) {
      machine.run(awakeMs);
      machine.sleep(asleepMs);
    }
    const sleeps = Math.ceil(CLOCK_SUSPECT_MS / awakeMs) + 1;
    const passed = machine.trueMs - START_MS;
    assert.ok(machine.passed <= passed, 'never more than what passed');
    assert.ok(machine.passed >= passed - sleeps * asleepMs - MINUTE, `behind by ${(passed - machine.passed) / MINUTE} minutes`);
    assert.ok(machine.errorMs <= 0 && machine.errorMs >= -sleeps * asleepMs - MINUTE);
  }
});

test('after a start time goes on from the last stored time; a pause of thirty days counts ten minutes later', () => {
  const machine = new Machine();
  machine.run(HOUR);
  machine.restart(30 * DAY);
  assert.is(machine.errorMs, -30 * DAY);
  near(machine.passed, HOUR);
  assert.is(machine.clock.passedMsMax() - machine.passed, 30 * DAY, 'what is written now is not older than now');
  machine.run(CLOCK_SUSPECT_MS + 15_000);
  assert.is(machine.errorMs, 0);
  near(machine.passed, 30 * DAY + HOUR + CLOCK_SUSPECT_MS);
});

test('a process that never lives for ten minutes gets there too', () => {
  const machine = new Machine();
  machine.run(HOUR);
  machine.restart(30 * DAY);
  for (let i = 0; i < 4; i++) {
    machine.run(4 * MINUTE);
    machine.restart(3000);
  }
  assert.is(machine.errorMs, 0);
  const began = machine.passed;
  for (let i = 0; i < 1000; i++) {
    machine.run(4 * MINUTE, 20_000);
    machine.restart(3000);
  }
  near(machine.passed - began, 1000 * (4 * MINUTE + 3000));
});

test('a clock that was never set says nothing, however long', () => {
  const machine = new Machine();
  machine.run(HOUR);
  machine.restart(5000);
  machine.wrongMs = -START_MS;
  machine.run(3 * HOUR);
  near(machine.errorMs, 0);
  machine.restart(5000);
  machine.run(HOUR);
  near(machine.errorMs, -5000);
  machine.wrongMs = 0;
  machine.run(HOUR);
  assert.is(machine.errorMs, 0);
  near(machine.passed, 6 * HOUR);
});

test('a first start in 1970 is no time that passed, once the date is known', () => {
  const machine = new Machine(-START_MS);
  machine.run(3 * MINUTE);
  assert.is(machine.errorMs, -START_MS);
  machine.restart(1000);
  machine.run(3 * MINUTE);
  machine.wrongMs = 0;
  machine.run(HOUR);
  assert.is(machine.errorMs, 0);
  near(machine.passed, HOUR + 6 * MINUTE);
});

test('a clock that was days behind for hours, and is put right, makes nothing old', () => {
  for (const wrongMs of [-2 * DAY, -60 * DAY]) {
    const machine = new Machine();
    machine.run(HOUR);
    machine.restart(MINUTE / 2);
    machine.wrongMs = wrongMs;
    machine.run(5 * HOUR);
    assert.is(machine.errorMs, wrongMs, 'for longer than ten minutes nobody can tell');
    machine.wrongMs = 0;
    machine.run(HOUR);
    assert.is(machine.errorMs, 0);
    near(machine.passed, 7 * HOUR, MINUTE);
  }
});

test('after years ahead that were believed, ages go on as time does, over sleeps and restarts too', () => {
  const machine = new Machine();
  machine.wrongMs = 3650 * DAY;
  machine.run(HOUR);
  machine.wrongMs = 0;
  machine.run(HOUR);
  assert.is(machine.errorMs, 0);
  const began = machine.passed;
  machine.run(HOUR);
  machine.sleep(8 * HOUR);
  machine.run(HOUR);
  machine.restart(20 * DAY);
  machine.run(HOUR);
  near(machine.passed - began, 20 * DAY + 11 * HOUR, MINUTE);
});

test('a monotonic clock that leaps takes no time with it', () => {
  const machine = new Machine();
  machine.run(MINUTE);
  machine.monotonic += 30 * DAY;
  machine.look();
  machine.run(MINUTE);
  assert.is(machine.errorMs, 0);
  near(machine.passed, 2 * MINUTE);
  assert.equal(machine.said, []);
});

test('a process that stood still for a while has not watched its clock', () => {
  const machine = new Machine();
  machine.run(MINUTE);
  machine.wrongMs = 30 * DAY;
  machine.run(MINUTE);
  machine.run(20 * MINUTE, 20 * MINUTE);
  assert.ok(machine.clock.suspect);
  machine.wrongMs = 0;
  machine.run(MINUTE);
  near(machine.passed, 23 * MINUTE);
});

test('a record that was written before a pause counted is no older than that, by its append time too', () => {
  const machine = new Machine();
  machine.run(HOUR);
  machine.restart(20 * DAY);
  machine.run(MINUTE);
  const stamp = machine.clock.nowMs();
  machine.run(HOUR);
  near(machine.passed - machine.clock.passedAt(stamp), 50 * MINUTE, MINUTE);
  near(machine.passed - machine.clock.passedAt(stamp - HOUR), 20 * DAY + 2 * HOUR, MINUTE);
  near(machine.passed, machine.clock.passedAt(machine.trueMs + 3650 * DAY), 0);
});

test('nothing is ever taken for older than it is, whatever sleeps, restarts and wrong clocks there are', () => {
  const seed = Number(process.env['SEED'] ?? 1 + Math.floor(Math.random() * 1e9));
  const prng = new Prng(seed);
  for (let world = 0; world < 10; world++) {
    const machine = new Machine();
    for (let i = 0; i < 200; i++) {
      // Wrong for nine minutes at most, and each time right again for longer.
      if (prng.chance(0.3)) {
        machine.wrongMs = prng.chance(0.5) ? 1000 * prng.between(120, 5_000_000) : -1000 * prng.between(1_000_000, 5_000_000);
        if (prng.chance(0.3)) machine.restart(prng.between(100, 2 * DAY));
        machine.note();
        machine.run(prng.between(1000, 9 * MINUTE));
        machine.note();
        machine.wrongMs = 0;
      }
      if (prng.chance(0.3)) machine.sleep(prng.between(100, 2 * DAY));
      if (prng.chance(0.3)) machine.restart(prng.between(100, 2 * DAY));
      machine.note();
      machine.run(prng.between(1000, 20 * MINUTE));
      for (const { atMs, passed } of machine.notes) {
        const age = machine.trueMs - atMs;
        assert.ok(machine.passed - passed <= age + 1000, `SEED=${seed} world ${world}: ${machine.passed - passed} ms old, and in truth ${age}`);
      }
    }
    machine.run(HOUR);
    assert.is(machine.errorMs, 0, `SEED=${seed}`);
    const passed = machine.trueMs - START_MS;
    // A downtime that overlaps a wrong clock cannot be measured, and does not count.
    assert.ok(machine.passed > passed * 0.6 - HOUR, `SEED=${seed}: ${machine.passed} of ${passed} ms were seen to pass`);
  }
});

test.run();
