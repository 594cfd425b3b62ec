// Group states that must survive both a crash and a leader change.
import type { Context } from '../../engine/context.ts';
import { CLAIM_FLAGS, JOB_ACTION } from '../../wire/names.ts';
import { FROM } from '../help.ts';
import { ACTION, ALONE, BY_KEY, HOUR_MS, OUTCOME, RETRIED, type Worker } from '../worker.ts';
import { expectInterrupted, settleTogether } from './attempts.ts';
import {
  CLOCK_TOLERANCE_MS,
  claimNumber,
  expectBetween,
  expectLetters,
  expectTimer,
  giveUp,
  range,
  retriesAll,
  SHORT_LEASE,
} from './checks.ts';
import { FairGroup, fair, maxHeldPerKey } from './fair-group.ts';
import { EXTREME_SETTINGS } from './settings.ts';

/** Builds a state in an empty log, and returns the function that verifies it after the failure. */
export type Scenario = (t: Context, before: Worker) => Promise<(after: Worker) => Promise<void>>;

const TIMER_MS = 700;
const LEASE_AGE_MS = 300;

export const openJobs: Scenario = async (t, before) => {
  const settings = { flags: BY_KEY, lease_ms: HOUR_MS, max_attempts: 5, delay_ms: 1, max_delay_ms: 2 };
  await before.produce(
    'held:',
    'delayed:',
    'done',
    'failed',
    'released',
    'retried',
    'dead',
    'expired',
    'held:',
    'delayed:',
  );
  await before.create(settings);
  const [held, delayed, done, failed, released, retried, dead] = await before.gets(range(7), {
    max_records: 7,
    lease_ms: 2 * HOUR_MS,
  });
  await before.getsOne(7, 1, SHORT_LEASE);
  await before.reaches('expired_leases', 1n);
  await giveUp(before, retried!);
  await retriesAll(t, before, 1);
  await before.fails(delayed!, HOUR_MS);
  await before.fails(failed!, 0);
  await before.settles(released!, ACTION.release);
  await t.pause(LEASE_AGE_MS);
  const verifyOthers = await otherGroups(t, before);
  await before.settles(done!, ACTION.done);
  // The failure can interrupt the writing of this dead letter.
  await before.settles(dead!, ACTION.dead);
  const failureMs = performance.now();

  return async (after) => {
    const { open } = await after.describe();
    const minMs = 2 * HOUR_MS - (performance.now() - failureMs) - CLOCK_TOLERANCE_MS;
    expectBetween(
      t,
      open[0]?.left_ms ?? 0,
      minMs,
      2 * HOUR_MS + CLOCK_TOLERANCE_MS,
      'left_ms of a restarted lease',
    );
    if (open.length > 1) t.equal(open[1]!.error, 'it failed', 'the error of the delayed job');
    await verifyOthers(after);
    await after.reaches('dead', 2n);
    await after.shows({
      ...settings,
      done: 1n,
      retried: 1n,
      expired_leases: 1n,
      held: 1,
      delayed: 1,
      backlog: 8n,
    });
    const jobs = await after.getsInAnyOrder([3, 4, 5, 7]);
    for (const [i, [attempt, flags]] of [
      [2, 0],
      [1, 0],
      [1, RETRIED],
      [2, ALONE],
    ].entries()) {
      t.equal(jobs[i]!.attempt, attempt, `the attempt of job ${jobs[i]!.offset}`);
      t.equalFlags(CLAIM_FLAGS, jobs[i]!.flags, flags!, `the flags of job ${jobs[i]!.offset}`);
    }
    await after.settlesAll(jobs, ACTION.done);
    await after.settlesAll([done!, delayed!, dead!], ACTION.release, OUTCOME.alreadySettled);
    await after.extends(held!, OUTCOME.ok);
    await after.getsAfter(8, () => after.settles(held!, ACTION.done));
    await after.getsAfter(6, () => retriesAll(t, after, 1));
    await expectLetters(t, after, [5, 6]);
  };
};

/** Adds an unused group, a group with running timers, and a deleted group that has the highest claim number. */
const otherGroups: Scenario = async (t, before) => {
  const dead_log = before.deadLog;
  await before.sibling('unused', { from: FROM.offset, value: 9n, dead_log });
  const timers = await before.sibling('timers', { from: FROM.offset, value: 8n, delay_ms: 1, dead_log });
  const deleted = await before.sibling('deleted', { dead_log });
  const delayed = await timers.getsOne(8, 1, { max_records: 1 });
  await timers.getsOne(9, 1, { lease_ms: TIMER_MS });
  await timers.fails(delayed, TIMER_MS);
  const highest = claimNumber(await deleted.getsOne(0, 1, { max_records: 1 }));
  await before.client.ok('DELETE_GROUP', deleted.named);

  return async (after) => {
    await after.client.refused('CLAIM', deleted.named, 'GROUP_NOT_FOUND');
    const next = claimNumber(await after.forGroup('unused').getsOne(9, 1));
    t.ok(next > highest, `a claim number above ${highest}`, next);
    for (const { attempt } of await after.forGroup('timers').getsInAnyOrder([8, 9])) {
      t.equal(attempt, 2, 'the attempt after an inherited lease or delay');
    }
  };
};

export const changedSettings: Scenario = async (t, before) => {
  const settings = { ...EXTREME_SETTINGS, max_held: 2, labels: [{ key: 'team', value: 'web' }] };
  await before.produce('extended', 'long snooze', 'short snooze');
  await before.define({ labels: [{ key: 'removed', value: '' }] });
  const [extended, long, short] = await before.gets([0, 1, 2]);
  await before.settles(long!, ACTION.snooze, OUTCOME.ok, BigInt(HOUR_MS));
  await before.settles(short!, ACTION.snooze, OUTCOME.ok, 1n);
  await before.alter({ ...settings, labels: [...settings.labels, { key: 'removed', value: null }] });
  await before.extends(extended!, OUTCOME.ok, 3 * HOUR_MS);

  return async (after) => {
    await after.inspects({ ...settings, snoozed: 2n, held: 1 });
    t.equal(await after.define(), 0, 'created, for the original settings');
    await expectTimer(t, after, 3 * HOUR_MS, 'the lengthened lease');
    const job = await after.getsAfter(2, () => after.alter({ paused: 0 }));
    t.equal(job.attempt, 1, 'the attempt of the snoozed job');
    await after.produce('beyond max_held');
    await after.getsAfter(3, () => after.settles(extended!, ACTION.done));
  };
};

export const interruptedJob: Scenario = async (t, before) => {
  await before.produce('a');
  await before.create();
  await settleTogether(t, before, await before.gets([0]));

  return async (after) => {
    const job = await after.getsOne(0, 1);
    expectInterrupted(t, job, true);
    await settleTogether(t, after, [job]);
    await after.getsOne(0, 2);
  };
};

export const skippedJobs: Scenario = async (t, before) => {
  const original = { ext: [maxHeldPerKey(1)] };
  await before.produce('a:', 'a:', 'a:', 'a:', 'b:', 'b:', 'c:');
  await before.define(original);
  const [held, ...done] = await before.gets([0, 4, 6]);
  await before.settlesAll(done, ACTION.done);
  await before.client.ok('CHANGE_JOB', { ...before.named, offset: 2n, action: JOB_ACTION.cancel });
  await before.alter({ ext: [fair(1), maxHeldPerKey(2)] });

  return async ({ client, named }) => {
    const after = new FairGroup(t, client, named.log, named.group);
    t.equal(await after.define(original), 0, 'created, for the original settings');
    await after.hasSettings([1, 2], 'after the failure');
    await after.shows({ lowest_offset: 0n, backlog: 4n, held: 1, done: 2n });
    const jobs = await after.getsInAnyOrder([1, 5]);
    await after.knows(4);
    jobs.push(await after.getsAfter(3, () => after.settles(held!, ACTION.done)));
    await after.settlesAll(jobs, ACTION.done);
    await after.gets([]);
    await after.shows({ lowest_offset: 7n, backlog: 0n, done: 6n });
  };
};
