// A request must change only what it names: not another attempt, setting or group.
import { area } from '../../engine/case.ts';
import { u16, u32 } from '../../wire/codec.ts';
import { NONE } from '../../wire/layouts.ts';
import { FROM } from '../help.ts';
import { Operator, resultsTlv } from '../jobs/operator.ts';
import { expectFound } from '../jobs/searcher.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME, Worker } from '../worker.ts';
import {
  CLOCK_TOLERANCE_MS,
  expectBetween,
  giveUp,
  range,
  retriesAll,
  SHORT_LEASE,
  tlvValue,
} from './checks.ts';
import { FairGroup, fair, maxHeldPerKey } from './fair-group.ts';
import { EXTREME_SETTINGS } from './settings.ts';

const RESULTS_MS_TLV = 16;
const TIMER_AGE_MS = 1_000;

const staleTokens = area('lease', 'groups')(
  'stale-tokens',
  'An older or settled token restarts no lease or delay, and changes no error or attempt.',
  'GROUP-21 GROUP-23',
  { slow: true, kills: ['srv:group-old-token-renews-lease', 'srv:group-settled-token-restarts-delay'] },
  async (t) => {
    const worker = await Worker.begin(t, ['held', 'failed', 'expired'], { delay_ms: HOUR_MS });
    const { client, named } = worker;
    const [old, failed] = await worker.gets([0, 1], { max_records: 2 });
    const expired = await worker.getsOne(2, 1, SHORT_LEASE);
    await worker.reaches('expired_leases', 1n);
    await worker.fails(old!, 0);
    await worker.getsOne(0, 2);
    await worker.settles(failed!, ACTION.again);
    const before = (await worker.describe()).open;
    await t.pause(TIMER_AGE_MS);
    const settlements = [old!, failed!].map(({ token }) => ({
      token,
      action: ACTION.again,
      delay_ms: NONE,
      error: 'stale',
    }));
    await client.ok('SETTLE', { ...named, settlements });
    await client.ok('EXTEND', { ...named, tokens: [old!, failed!, expired].map(({ token }) => token) });
    const after = (await worker.describe()).open;
    t.equal(after.length, before.length, 'the number of listed open jobs');
    for (const [i, job] of before.entries()) {
      t.equal({ ...after[i], left_ms: job.left_ms }, job, `open job ${i}`);
      const maxMs = job.left_ms - TIMER_AGE_MS + CLOCK_TOLERANCE_MS;
      expectBetween(t, after[i]!.left_ms, HOUR_MS / 2, maxMs, `left_ms of job ${i}`);
    }
  },
);

const retriedAndTrimmed = area('lease', 'groups')(
  'retried-and-trimmed',
  'A held, delayed or waiting job that was retried survives a trim, and ignores its token from before.',
  'GROUP-28 GROUP-31 GROUP-23',
  { kills: ['srv:group-trim-loses-retried-job'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b', 'c']);
    const old = await worker.gets(range(3));
    await giveUp(worker, ...old);
    await retriesAll(t, worker, 3);
    await worker.settlesAll(old, ACTION.dead, OUTCOME.alreadySettled);
    const [held, delayed, waiting] = await worker.getsInAnyOrder(range(3));
    await worker.fails(delayed!, HOUR_MS);
    await worker.settles(waiting!, ACTION.release);
    await worker.produce('lost');
    await worker.client.ok('TRIM', { log: worker.named.log, offset: 4n });
    await worker.shows({ lost: 1n, backlog: 3n, held: 1, delayed: 1 });
    await worker.settlesAll([held!, delayed!, await worker.getsOne(2, 1)], ACTION.done);
  },
);

const otherStatistics = area('group', 'groups')(
  'separate-statistics',
  'The statistics of a group include neither other groups nor a group of that name in another log.',
  'GROUP-51 GROUP-12',
  { kills: ['srv:group-waiting-claims-of-all-groups'] },
  async (t) => {
    const busy = await Worker.begin(t, range(5).map(String), { delay_ms: HOUR_MS });
    const idle = [await busy.sibling('idle', { from: FROM.next }), await Worker.begin(t, [])];
    const before = await Promise.all(idle.map((worker) => worker.describe()));
    const [done, dead, failed] = await busy.gets(range(4), { max_records: 4 });
    await busy.getsOne(4, 1, SHORT_LEASE);
    await busy.settles(done!, ACTION.done);
    await giveUp(busy, dead!);
    await retriesAll(t, busy, 1);
    await busy.fails(failed!, 0);
    await busy.getsInAnyOrder([1, 2]);
    await busy.reaches('expired_leases', 1n);
    for (const worker of [busy, busy, await busy.colleague()]) await worker.startWaiting();
    await busy.reaches('waiting_claims', 3);
    for (const [i, worker] of idle.entries()) await worker.shows(before[i]!);
  },
);

const otherJobs = area('job', 'jobs')(
  'separate-groups',
  'Groups with one dead-letter log list and discard only their own jobs, and have their own keys and limits.',
  'JOB-10 JOB-12 JOB-19 JOB-116 GROUP-12',
  { kills: ['srv:group-retry-takes-any-letter'] },
  async (t) => {
    const settings = { flags: BY_KEY, max_held: 1, dead_log: t.name() };
    const { client, named } = await Worker.define(t, ['k:a', 'k:b'], settings);
    const [first, second] = [new Operator(t, client, named.log), new Operator(t, client, named.log, 'other')];
    await second.define(settings);
    const held = await first.getsOne(0, 1);
    await second.settles(await second.getsOne(0, 1), ACTION.done);
    await first.deadLetter(held);
    await second.deadLetter(await second.getsOne(1, 1));
    await first.getsOne(1, 1);
    await second.expectListed('held', []);
    await second.expectListed('dead', [1]);
    await second.expectJob(0, 'finished', 0n);
    await second.expectWrongState(0, 'retry', 'discard');
    if (t.has('outcomes')) await second.expectOutcome(0, 'done');
    if (t.has('job-search')) await expectFound(t, second, {}, [1]);
    t.equal(await second.handleAllDead('DISCARD_DEAD'), 1, 'the discarded jobs');
    await first.expectListed('dead', [0]);
    await first.inspects({ dead_waiting: 1n, discarded: 0n });
  },
);

const otherSettings = area('fair', 'fair', ['feature:groups', 'feature:jobs'])(
  'separate-settings',
  'ALTER_GROUP with one TLV keeps the settings of the other TLVs and fields.',
  'FAIR-2 JOB-5',
  { kills: ['srv:group-fair-resets-key-limit', 'srv:group-key-limit-resets-fair'] },
  async (t) => {
    const results = t.has('outcomes') ? [resultsTlv(HOUR_MS)] : [];
    const settings = { ...EXTREME_SETTINGS, labels: [{ key: 'team', value: 'web' }] };
    const { client, named } = await Worker.define(t, [], {
      ...settings,
      ext: [...results, fair(1), maxHeldPerKey(2)],
    });
    t.logs.push(`${named.log}.${named.group}.results`);
    const group = new FairGroup(t, client, named.log, named.group);
    const steps = [
      [results, 1, 2],
      [[fair(0)], 0, 2],
      [[maxHeldPerKey(3)], 0, 3],
      [[fair(1)], 1, 3],
      [[maxHeldPerKey(0)], 1, 0],
    ] as const;
    for (const [ext, isFair, limit] of steps) {
      await group.set(...ext);
      await group.hasSettings([isFair, limit], 'after a request with one TLV');
      await group.inspects(settings);
      if (results.length === 0) continue;
      const reported = tlvValue((await client.ok('INSPECT_GROUPS', named)).ext, RESULTS_MS_TLV);
      t.equal(reported, Buffer.concat([u16(1), u32(HOUR_MS)]), 'the TLV results_ms');
    }
  },
);

export const sideEffectCases = [staleTokens, retriedAndTrimmed, otherStatistics, otherJobs, otherSettings];
