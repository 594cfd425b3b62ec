// Runs the rule in a model of one log: a sync takes SYNC_MS, and stores whatever was queued when it began.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GatherRule, Habit, PROMPT_COUNT, WAIT_MS_MAX } from '../../src/tls/gather-rule.ts';
import { Prng, testSeed } from '../support/prng.ts';

const test = suite('tls/gather-rule');
const STEP_MS = 0.01;
const NEVER = { noteSync() {}, noteOutput() {}, noteOutputEnd() {}, noteInput() {}, waitMs: () => 0 };

/** `arrivals` are [time, connection]. With `reactMs`, each request is sent again that long after its response. */
function run(rule, { syncMs, arrivals, reactMs, endMs = 2000 }) {
  const habits = new Map();
  const future = arrivals.map(([atMs, connection]) => ({ atMs, habit: habitOf(connection) })).reverse();
  const result = { requests: 0, syncs: 0, totalMs: 0, waitedMs: 0, longestWaitMs: 0 };
  let [queued, syncing, beganMs, waitMs] = [[], [], 0, 0];
  function habitOf(connection) {
    return (habits.has(connection) ? habits : habits.set(connection, new Habit())).get(connection);
  }
  for (let nowMs = 0; nowMs < endMs; nowMs += STEP_MS) {
    while (future.at(-1)?.atMs <= nowMs) {
      rule.noteInput(future.at(-1).habit, nowMs);
      queued.push(future.pop());
    }
    if (syncing.length > 0 && nowMs >= beganMs + syncMs) {
      rule.noteSync(beganMs, nowMs);
      for (const { atMs, habit } of syncing.splice(0)) {
        result.requests++;
        result.totalMs += nowMs - atMs;
        rule.noteOutput(habit);
        if (reactMs !== undefined) future.push({ atMs: nowMs + reactMs(nowMs, habit), habit });
      }
      if (reactMs !== undefined) future.sort((a, b) => b.atMs - a.atMs);
      rule.noteOutputEnd();
    }
    if (syncing.length > 0 || queued.length === 0) continue;
    if (rule.waitMs(nowMs) > 0) {
      result.waitedMs += STEP_MS;
      waitMs += STEP_MS;
      result.longestWaitMs = Math.max(result.longestWaitMs, waitMs);
    } else {
      [syncing, queued, beganMs, waitMs] = [queued, [], nowMs, 0];
      result.syncs++;
    }
  }
  return { ...result, meanMs: result.totalMs / result.requests };
}

const staggered = (connections) => connections.map((connection, i) => [0.05 * i, connection]);

test('three writers that wait for each response share each sync, on their own connections or on one', () => {
  for (const connections of ['abc', 'aaa']) {
    const load = { syncMs: 1, arrivals: staggered([...connections]), reactMs: () => 0.1, endMs: 500 };
    const [before, after] = [run(NEVER, load), run(new GatherRule(), load)];
    assert.ok(before.requests / before.syncs < 1.6);
    assert.ok(after.requests / after.syncs > 2.9, connections);
    assert.ok(after.requests > 1.7 * before.requests, connections);
  }
});

test('a lone writer never waits', () => {
  for (const reactMs of [0.02, 0.5, 3]) {
    const load = { syncMs: 1, arrivals: [[0, 'a']], reactMs: () => reactMs, endMs: 200 };
    assert.is(run(new GatherRule(), load).waitedMs, 0);
  }
});

test('writers that react more slowly than a sync are not waited for', () => {
  const load = { syncMs: 0.2, arrivals: staggered([...'abcde']), reactMs: () => 0.3, endMs: 200 };
  assert.is(run(new GatherRule(), load).waitedMs, 0);
});

test('a writer that stops delays the others once, by at most one sync and at most 1 ms', () => {
  for (const syncMs of [0.3, 20]) {
    let stopped = null;
    const reactMs = (nowMs, habit) => {
      if (nowMs > 20 * syncMs) stopped ??= habit;
      return habit === stopped ? Infinity : 0.02;
    };
    const load = { syncMs, arrivals: staggered([...'ab']), reactMs, endMs: 60 * syncMs };
    const { longestWaitMs, waitedMs } = run(new GatherRule(), load);
    const limitMs = Math.min(syncMs, WAIT_MS_MAX);
    assert.ok(longestWaitMs > limitMs / 2 && longestWaitMs <= limitMs + 2 * STEP_MS, `${longestWaitMs} ms`);
    assert.ok(waitedMs < longestWaitMs + 0.1, `${waitedMs} ms`);
  }
});

test('random arrivals take at most 2% longer, at any rate and on any number of connections', () => {
  const random = new Prng(testSeed('tls/gather-rule'));
  for (const connections of [1, 3, 8, 30]) {
    for (const perSync of [0.3, 1, 3, 8, 30]) {
      const arrivals = [];
      for (let atMs = 0; atMs < 3000; atMs += Math.log(2 ** 32 / (random.next32() + 1)) / perSync)
        arrivals.push([atMs, random.next(connections)]);
      const load = { syncMs: 1, arrivals, endMs: 3000 };
      const ratio = run(new GatherRule(), load).meanMs / run(NEVER, load).meanMs;
      assert.ok(ratio < 1.02, `${ratio} with ${perSync} per sync on ${connections} connections`);
    }
  }
});

test('before the acknowledgments have left, a group waits only if a connection was recently prompt', () => {
  const [rule, habit] = [new GatherRule(), new Habit()];
  const waits = Array.from({ length: 10 }, (_, i) => {
    rule.noteSync(2 * i, 2 * i + 1);
    const waitMs = rule.waitMs(2 * i + 1);
    if (i <= PROMPT_COUNT) rule.noteOutput(habit);
    rule.noteOutputEnd();
    if (i <= PROMPT_COUNT) rule.noteInput(habit, 2 * i + 1.5);
    return waitMs;
  });
  assert.equal(waits, [0, 0, 0, 0, 0, 1, 1, 0, 0, 0]);
});

test.run();
