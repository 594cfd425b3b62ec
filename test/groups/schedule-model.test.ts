// Random lives of one group: the schedule and its rows against a plain model that looks at every record.
// Each change also goes through its bytes into a follower's table, which must stay equal to the leader's.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Heap } from '../../src/groups/heap.ts';
import { Schedule } from '../../src/groups/schedule.ts';
import { GroupChangeType, groupChange } from '../../src/replica/modules/group-changes.ts';
import { GroupTable } from '../../src/replica/modules/groups.ts';
import { Reader, Writer } from '../../src/wire/bytes.ts';
import { LEASE_MS_AFTER_DISCONNECT, Outcome, Settle } from '../../src/wire/groups.ts';
import { NONE } from '../../src/wire/limits.ts';
import { Prng, testSeed } from '../support/prng.ts';

const test = suite('groups: the schedule against a model');

const SETTINGS = { leaseMs: 8_000, maxAttempts: 4, delayMs: 1_000, maxDelayMs: 3_000, deadLog: 'dead' };

function bytesOf(table) {
  const w = new Writer();
  table.write(w);
  return w.copy();
}

class Life {
  nowMs = 0;
  table = new GroupTable();
  follower = new GroupTable();
  /** By offset: open, done, dead or lost, and for an open one all the rest. */
  records = [];
  tokens = [];
  deaths = [];
  lastClaim = 0;

  constructor(prng) {
    this.prng = prng;
    this.byKey = prng.chance(0.7);
    const settings = { ...SETTINGS, byKey: this.byKey };
    this.stage({ type: GroupChangeType.CREATE, name: 'g', series: 's', next: 0, settings });
    this.elect();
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
    this.schedule = new Schedule(this.table, this.group, this.stage, this.nowMs);
    for (const record of this.open) {
      if (record.state === 'held') record.worker = 0;
      if (record.state === 'held' || record.state === 'delayed') record.untilMs = this.nowMs + record.ms;
    }
  }

  scan() {
    const keyOf = () => (this.byKey ? this.prng.next(5) : 0);
    const keys = Array.from({ length: this.prng.between(1, 4) }, keyOf);
    for (const key of keys) this.records.push({ offset: this.records.length, key, ...FRESH });
    this.schedule.open(keys);
  }

  isFree(record) {
    const isDue = record.state === 'waiting' || (record.state === 'delayed' && record.untilMs <= this.nowMs);
    const rivals = this.open.filter((other) => other !== record && other.key === record.key);
    const mustWait = rivals.some((other) => other.offset < record.offset || other.state === 'held');
    return isDue && (record.key === 0 || !mustWait);
  }

  claim() {
    const worker = this.prng.between(1, 3);
    const wantsSuspect = this.prng.chance(0.5);
    const expected = this.open.find((record) => record.isSuspect === wantsSuspect && this.isFree(record));
    const row = wantsSuspect ? this.schedule.nextSuspect(worker) : this.schedule.nextReady;
    const beside = this.open.filter((one) => one.state === 'held' && one.isSuspect && one.worker === worker);
    if (wantsSuspect && beside.length > 0 && row === undefined) return;
    assert.is(row?.offset, expected?.offset);
    if (row === undefined) return;
    if (wantsSuspect && expected.attempts >= 2) assert.equal(beside, [], 'it is kept apart');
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
    const action = this.oneOf([Settle.DONE, Settle.DONE, Settle.AGAIN, Settle.RELEASE, Settle.DEAD]);
    const record = this.records[token.offset];
    const isRepeated = record.isGivenBack && (action === Settle.AGAIN || action === Settle.RELEASE);
    const expected = this.obstacleOf(token) ?? (isRepeated ? Outcome.ALREADY_SETTLED : Outcome.OK);
    assert.equal(this.schedule.settle([{ token, action, delayMs: NONE, error: 'e' }], this.nowMs), [
      expected,
    ]);
    if (expected !== Outcome.OK) return;
    record.isGivenBack = true;
    if (action === Settle.DONE) record.fate = 'done';
    else if (action === Settle.RELEASE)
      Object.assign(record, { state: 'waiting', attempts: record.attempts - 1 });
    else this.fail(record, false, action === Settle.DEAD);
  }

  fail(record, isSuspect, isFinal) {
    const ms = Math.min(SETTINGS.maxDelayMs, SETTINGS.delayMs * 2 ** (record.attempts - 1));
    const state = isFinal || record.attempts === SETTINGS.maxAttempts ? 'dying' : 'delayed';
    Object.assign(record, { state, isSuspect, ms, untilMs: this.nowMs + ms });
  }

  extend() {
    const token = this.someToken();
    if (token === undefined) return;
    const worker = this.prng.between(1, 3);
    const record = this.records[token.offset];
    const unheld = record.isGivenBack ? Outcome.ALREADY_SETTLED : Outcome.EXPIRED;
    const expected = this.obstacleOf(token) ?? (record.state === 'held' ? Outcome.OK : unheld);
    assert.is(this.schedule.extend(token, worker, this.nowMs), expected);
    if (expected === Outcome.OK) Object.assign(record, { worker, untilMs: this.nowMs + record.ms });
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
      if (record.offset < logStart && record.state !== 'dying' && !record.isRetried) record.fate = 'lost';
    }
  }

  check() {
    const { group, records, open } = this;
    const count = (fate) => records.filter((record) => record.fate === fate).length;
    const { done, dead, retried, lost } = group.totals;
    assert.equal([group.size, done, dead - retried, lost], ['open', 'done', 'dead', 'lost'].map(count));
    const inState = (state) => open.filter((record) => record.state === state).length;
    assert.equal(group.counts.slice(1), ['waiting', 'held', 'delayed', 'dying'].map(inState));
    assert.is(group.lowestOffset, open.find(({ isRetried }) => !isRetried)?.offset ?? records.length);
  }
}

const FRESH = { fate: 'open', state: 'waiting', attempts: 0, claim: 0, isSuspect: false, isGivenBack: false };
const WEIGHTS = {
  scan: 4,
  claim: 30,
  settle: 16,
  extend: 4,
  pass: 12,
  hangUp: 2,
  lettersWritten: 4,
  revive: 2,
  elect: 2,
};
const STEPS = Object.entries({ ...WEIGHTS, trim: 1 }).flatMap(([step, weight]) => Array(weight).fill(step));

test('no record is claimed out of turn, twice at once or after its end, and none is forgotten', () => {
  const prng = new Prng(testSeed('schedule-model'));
  for (let lives = Number(process.env.LIVES ?? 60); lives > 0; lives--) {
    const life = new Life(prng.fork());
    for (let steps = 0; steps < 600; steps++) {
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
