// Random lives of one group: the schedule and its rows against a plain model that looks at every record.
// Each change also goes through its bytes into a follower's table, which must stay equal to the leader's.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Heap } from '../../../src/features/groups/heap.ts';
import { JobQueue } from '../../../src/features/groups/job-queue.ts';
import { GroupChangeType, groupChange } from '../../../src/replica/modules/groups/group-changes.ts';
import { plainConfig } from '../../../src/replica/modules/groups/group-rows.ts';
import { GroupTable } from '../../../src/replica/modules/groups/groups.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { LEASE_MS_AFTER_DISCONNECT, Outcome, Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Prng, testSeed } from '../../support/prng.ts';

const test = suite('groups: the schedule against a model');

const SETTINGS = { leaseMs: 8_000, maxAttempts: 4, delayMs: 1_000, maxDelayMs: 3_000, deadLog: 'dead' };

const WALL_AHEAD_MS = Date.UTC(2027, 0, 1);

function bytesOf(table) {
  const w = new Writer();
  table.write(w);
  return w.copy();
}

class Life {
  nowMs = 0;
  maxAttempts = SETTINGS.maxAttempts;
  isolation = true;
  table = new GroupTable();
  follower = new GroupTable();
  /** By offset: open, done, dead, canceled or lost, and for an open one all the rest. */
  records = [];
  tokens = [];
  deaths = [];
  lastClaim = 0;
  /** The jobs whose results must be voided, by offset, and those that are being written. */
  voids = new Map();
  voidsInFlight = [];
  /** Offsets that were canceled before the group reached them. */
  canceledAhead = new Set();

  constructor(prng) {
    this.prng = prng;
    this.byKey = prng.chance(0.7);
    const settings = { ...SETTINGS, byKey: this.byKey };
    this.stage({ type: GroupChangeType.CREATE, name: 'g', series: 's', next: 0, settings });
    this.elect();
    if (prng.chance(0.5)) this.upgrade();
  }

  stage = (change) => {
    this.table.apply(change);
    const w = new Writer();
    groupChange.write(w, change);
    this.follower.apply(groupChange.read(new Reader(w.copy())));
  };

  get open() {
    return this.records.filter(({ fate }) => fate === 'open');
  }

  oneOf(list) {
    return list.length === 0 ? undefined : list[this.prng.next(list.length)];
  }

  /** The new leader has only a snapshot. */
  elect() {
    this.table = new GroupTable();
    this.table.read(new Reader(bytesOf(this.follower)));
    this.group = this.table.get('g');
    this.schedule = new JobQueue(this.table, this.group, this.stage, this.nowMs);
    this.schedule.noticeClock(WALL_AHEAD_MS, this.nowMs);
    for (const record of this.open) {
      if (record.state === 'held') record.worker = 0;
      const startsAnew = record.state === 'held' || (record.state === 'delayed' && !record.hasDueTime);
      if (startsAnew) record.untilMs = this.nowMs + record.ms;
    }
  }

  upgrade() {
    const { UPGRADE, UPGRADE_V4, UPGRADE_V5 } = GroupChangeType;
    if (!this.table.isUpgraded) this.stage({ type: UPGRADE });
    if (this.table.isV5 || this.prng.chance(0.3)) return;
    for (const type of [UPGRADE_V4, UPGRADE_V5]) this.stage({ type });
    this.stage({ type: GroupChangeType.SET_RESULTS, groupId: 1, resultsMs: 1_000, isFirst: false });
  }

  scan() {
    const keyOf = () => (this.byKey ? this.prng.next(5) : 0);
    const keys = Array.from({ length: this.prng.between(1, 4) }, keyOf);
    for (const key of keys) this.reach(key);
    this.schedule.open(keys);
  }

  reach(key) {
    const offset = this.records.length;
    this.records.push({
      offset,
      key,
      ...FRESH,
      fate: this.canceledAhead.delete(offset) ? 'canceled' : 'open',
    });
  }

  isFree(record) {
    const isDue = record.state === 'waiting' || (record.state === 'delayed' && record.untilMs <= this.nowMs);
    const rivals = this.open.filter((other) => other !== record && other.key === record.key);
    const mustWait = rivals.some((other) => other.offset < record.offset || other.state === 'held');
    return isDue && (record.key === 0 || !mustWait);
  }

  queueOf({ isSuspect, wasInterrupted, attempts }) {
    if (!(isSuspect || wasInterrupted) || !this.isolation) return 'ready';
    return attempts + 1 >= Math.min(3, this.maxAttempts) ? 'isolated' : 'suspects';
  }

  claim() {
    const worker = this.prng.between(1, 3);
    const wantsSuspect = this.prng.chance(0.5);
    const firstIn = (queue) => this.open.find((one) => this.queueOf(one) === queue && this.isFree(one));
    const isIdle = !this.open.some((one) => one.state === 'held' && one.worker === worker);
    const suspect = (isIdle ? firstIn('isolated') : undefined) ?? firstIn('suspects');
    const expected = wantsSuspect ? suspect : firstIn('ready');
    const row = wantsSuspect ? this.schedule.nextSuspect(worker) : this.schedule.nextReady;
    assert.is(row?.offset, expected?.offset);
    if (row === undefined) return;
    this.schedule.pick(row, worker);
    this.schedule.claim([row], SETTINGS.leaseMs);
    const token = { groupId: 1, claim: ++this.lastClaim, offset: row.offset };
    this.schedule.startLeases([token], this.nowMs);
    this.tokens.push(token);
    const lease = { ms: SETTINGS.leaseMs, untilMs: this.nowMs + SETTINGS.leaseMs };
    Object.assign(expected, { state: 'held', worker, claim: token.claim, isGivenBack: false, ...lease });
    assert.is(row.attempts, ++expected.attempts);
  }

  /** Mostly a recent one. */
  someToken() {
    return this.oneOf(this.tokens.slice(this.prng.chance(0.9) ? -8 : 0));
  }

  obstacleOf({ offset, claim }) {
    const record = this.records[offset];
    if (record.fate !== 'open' || record.claim === 0) return Outcome.ALREADY_SETTLED;
    if (record.claim !== claim) return Outcome.TAKEN_OVER;
    return record.state === 'dying' ? Outcome.ALREADY_SETTLED : null;
  }

  settle() {
    const token = this.someToken();
    if (token === undefined) return;
    const actions = [Settle.DONE, Settle.DONE, Settle.AGAIN, Settle.RELEASE, Settle.DEAD];
    const action = this.oneOf(this.table.isUpgraded ? [...actions, Settle.SNOOZE] : actions);
    const record = this.records[token.offset];
    const isRepeated = record.isGivenBack && action !== Settle.DONE && action !== Settle.DEAD;
    const expected = this.obstacleOf(token) ?? (isRepeated ? Outcome.ALREADY_SETTLED : Outcome.OK);
    const isInterrupted = this.prng.chance(0.4);
    const isRefunded = isInterrupted && action === Settle.AGAIN && this.table.isV5 && !record.wasInterrupted;
    // A leader upgrades the table before it stages a snooze's reason, but this model stages changes directly.
    const error = action === Settle.SNOOZE && !this.table.isV5 ? '' : 'e';
    const request = { token, action, delayMs: isRefunded ? 500 : NONE, error, isInterrupted };
    const storedClaims = new Set(this.prng.chance(0.7) ? [token.claim] : []);
    assert.equal(this.schedule.settle([request], this.nowMs, storedClaims), [expected]);
    if (expected !== Outcome.OK) return;
    record.hasResult = action === Settle.DONE && storedClaims.size > 0;
    record.isGivenBack = true;
    if (action === Settle.DONE) record.fate = 'done';
    else if (record.ending !== null) record.fate = record.ending;
    else if (action === Settle.RELEASE) record.state = 'waiting';
    else if (action === Settle.SNOOZE) this.delay(record, SETTINGS.delayMs);
    else if (isRefunded) this.interrupt(record);
    else this.fail(record, false, action === Settle.DEAD);
    if (action === Settle.RELEASE || action === Settle.SNOOZE) record.attempts--;
  }

  interrupt(record) {
    Object.assign(record, { wasInterrupted: true, isSuspect: false, attempts: record.attempts - 1 });
    this.delay(record, 500);
  }

  fail(record, isSuspect, isFinal) {
    record.isSuspect = isSuspect;
    if (record.ending !== null) {
      record.fate = record.ending;
    } else if (isFinal || record.attempts >= this.maxAttempts) {
      record.state = 'dying';
    } else {
      const plainMs = Math.min(SETTINGS.maxDelayMs, SETTINGS.delayMs * 2 ** (record.attempts - 1));
      const { ms } = this.group.get(record.offset);
      assert.ok(ms >= plainMs && ms <= plainMs * 1.2, `${ms} ms for ${plainMs}`);
      this.delay(record, ms);
    }
  }

  delay(record, ms) {
    const hasDueTime = this.table.isUpgraded;
    Object.assign(record, { state: 'delayed', ms, untilMs: this.nowMs + ms, hasDueTime });
  }

  extend() {
    const token = this.someToken();
    if (token === undefined) return;
    const worker = this.prng.between(1, 3);
    const record = this.records[token.offset];
    const unheld = record.isGivenBack ? Outcome.ALREADY_SETTLED : Outcome.EXPIRED;
    const held = record.ending === 'canceled' ? Outcome.ALREADY_SETTLED : Outcome.OK;
    const expected = this.obstacleOf(token) ?? (record.state === 'held' ? held : unheld);
    const leaseMs = this.table.isUpgraded && this.prng.chance(0.3) ? this.prng.between(1, 20_000) : undefined;
    assert.is(this.schedule.extend(token, worker, this.nowMs, leaseMs), expected);
    if (expected !== Outcome.OK) return;
    record.ms = leaseMs ?? record.ms;
    Object.assign(record, { worker, untilMs: this.nowMs + record.ms });
  }

  alter() {
    if (!this.table.isUpgraded) return;
    this.maxAttempts = this.prng.between(1, 6);
    this.isolation = this.prng.chance(0.7);
    const { settings, controls } = plainConfig({ ...this.group.settings, maxAttempts: this.maxAttempts });
    this.schedule.alter({
      settings,
      controls: { ...controls, isolation: this.isolation },
      labels: { a: 'b' },
    });
  }

  wake() {
    const record = this.oneOf(this.open.filter(({ state }) => state === 'delayed'));
    if (record === undefined || !this.table.isUpgraded) return;
    this.schedule.wake(this.group.get(record.offset));
    record.state = 'waiting';
  }

  cancel() {
    const offset = Math.max(0, this.records.length + this.prng.between(0, 12) - 9);
    const record = this.records[offset];
    const isOver = record === undefined ? this.canceledAhead.has(offset) : !isCancelable(record);
    if (isOver || !this.table.isUpgraded) return;
    this.schedule.cancel(offset);
    if (record === undefined) this.canceledAhead.add(offset);
    else markCanceled(record);
  }

  purge() {
    if (!this.table.isUpgraded || !this.prng.chance(0.3)) return;
    for (let left = this.prng.next(4); left > 0; left--) this.reach(0);
    this.schedule.purge(this.records.length);
    for (const record of this.records.filter(isCancelable)) markCanceled(record);
  }

  hangUp() {
    const worker = this.prng.between(1, 3);
    this.schedule.workerGone(worker, this.nowMs);
    for (const record of this.open.filter((one) => one.state === 'held' && one.worker === worker)) {
      record.untilMs = Math.min(record.untilMs, this.nowMs + LEASE_MS_AFTER_DISCONNECT);
    }
  }

  pass() {
    this.nowMs += this.prng.next(4_000);
    this.schedule.expire(this.nowMs);
    for (const record of this.open) {
      if (record.state === 'held' && record.untilMs <= this.nowMs) this.fail(record, true, false);
    }
  }

  lettersWritten() {
    const [offset] = this.group.deaths;
    if (offset === undefined) return;
    assert.is(this.records[offset].state, 'dying');
    this.records[offset].fate = 'dead';
    this.deaths.push(offset);
    this.schedule.lettersWritten(1, 0);
  }

  revive() {
    const offset = this.deaths.shift();
    if (offset === undefined) return;
    const record = Object.assign(this.records[offset], FRESH, { isRetried: true });
    const rows = [{ offset, key: record.key, letterOffset: 0 }];
    const progress = { logUid: '', offset: 0, number: 0 };
    this.schedule.revive({ type: GroupChangeType.RETRY, groupId: 1, progress, rows });
  }

  trim() {
    const logStart = this.prng.next(this.records.length + 1);
    for (const table of [this.table, this.follower]) table.trimmed(logStart);
    this.schedule.noticeTrims();
    for (const record of this.open) {
      if (record.offset >= logStart || record.state === 'dying' || record.isRetried) continue;
      const keepsItsKey = this.table.isUpgraded && record.state === 'held' && record.key !== 0;
      if (keepsItsKey) record.ending ??= 'lost';
      else record.fate = 'lost';
    }
  }

  writeVoids() {
    if (!this.table.isV5) return;
    const jobs = this.voidsInFlight;
    this.stage({ type: GroupChangeType.VOIDS_WRITTEN, groupId: 1, jobs });
    for (const { offset, claim } of jobs)
      if (this.voids.get(offset)?.[1] === claim) this.voids.delete(offset);
    this.voidsInFlight = this.group.voids.oldest(3);
  }

  checkVoids() {
    for (const record of this.records.filter(({ fate, isChecked }) => fate !== 'open' && !isChecked)) {
      const { offset, claim, fate } = record;
      record.isChecked = true;
      if (record.hasResult) this.voids.delete(offset);
      else if (claim > 0 && this.table.isV5) this.voids.set(offset, [offset, claim, fate === 'done']);
    }
    const listed = this.group.voids
      ?.oldest(Infinity)
      .map(({ offset, claim, isDone }) => [offset, claim, isDone]);
    assert.is((listed ?? []).sort().join(' '), [...this.voids.values()].sort().join(' '));
  }

  check() {
    this.checkVoids();
    const { group, records, open } = this;
    const count = (fate) => records.filter((record) => record.fate === fate).length;
    const { done, dead, retried, lost } = group.totals;
    assert.equal([group.size, done, dead - retried, lost], ['open', 'done', 'dead', 'lost'].map(count));
    assert.is(group.totals.canceled - this.canceledAhead.size, count('canceled'));
    const inState = (state) => open.filter((record) => record.state === state).length;
    assert.equal(group.counts.slice(1), ['waiting', 'held', 'delayed', 'dying'].map(inState));
    assert.is(group.lowestOffset, open.find(({ isRetried }) => !isRetried)?.offset ?? records.length);
  }
}

const FRESH = {
  fate: 'open',
  state: 'waiting',
  attempts: 0,
  claim: 0,
  isSuspect: false,
  isGivenBack: false,
  wasInterrupted: false,
  isChecked: false,
  ending: null,
};

const isCancelable = ({ fate, state }) => fate === 'open' && state !== 'dying';

function markCanceled(record) {
  if (record.state === 'held') record.ending = 'canceled';
  else record.fate = 'canceled';
}

const WEIGHTS = {
  scan: 4,
  claim: 30,
  settle: 16,
  extend: 4,
  pass: 12,
  hangUp: 2,
  lettersWritten: 4,
  revive: 2,
  writeVoids: 2,
  elect: 2,
  alter: 1,
  wake: 1,
  cancel: 2,
  purge: 1,
};
const STEPS = Object.entries({ ...WEIGHTS, trim: 1 }).flatMap(([step, weight]) => Array(weight).fill(step));

test('no record is claimed out of turn, twice at once or after its end, and none is forgotten', () => {
  const prng = new Prng(testSeed('schedule-model'));
  for (let lives = Number(process.env.LIVES ?? 60); lives > 0; lives--) {
    const life = new Life(prng.fork());
    for (let steps = 0; steps < 600; steps++) {
      if (steps === 300) life.upgrade();
      life[life.oneOf(STEPS)]();
      life.check();
    }
    assert.ok(bytesOf(life.table).equals(bytesOf(life.follower)), 'leader and follower agree');
  }
});

test('a heap gives the lowest first, whatever has left it', () => {
  const prng = new Prng(testSeed('heap'));
  const heap = new Heap();
  const items = [];
  for (let steps = 0; steps < 5_000; steps++) {
    if (items.length === 0 || prng.chance(0.52)) {
      items.push({ rank: prng.next(100), place: 0 });
      heap.add(items.at(-1));
    } else {
      const place = prng.chance(0.3) ? items.indexOf(heap.first) : prng.next(items.length);
      heap.remove(items.splice(place, 1)[0]);
    }
    assert.is(heap.first?.rank ?? Infinity, Math.min(...items.map(({ rank }) => rank)));
  }
});

test.run();
