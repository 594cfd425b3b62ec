// How lanes interact with redeliveries, the order by key, trims and the group's other limits.
import { area } from '../../engine/case.ts';
import { encodeRecord } from '../../wire/batch.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import { flagNames, JOB_ACTION } from '../../wire/names.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME, Worker } from '../worker.ts';
import { giveUp, range, retriesAll } from './checks.ts';
import { FairGroup, fair, LANE_FLAGS, maxHeldPerKey } from './fair-group.ts';

const define = area('fair', 'fair', ['feature:groups', 'feature:jobs']);

const limitFreed = define(
  'limit-freed',
  'Every end of an attempt frees one place of its key for a waiting claim on any connection.',
  'FAIR-10 FAIR-11',
  { kills: ['srv:group-lane-counts-delayed', 'srv:group-lane-not-woken'] },
  async (t) => {
    const worker = await Worker.define(t, Array(7).fill(':empty key'), {
      delay_ms: HOUR_MS,
      ext: [fair(1), maxHeldPerKey(1)],
    });
    const basic = await worker.colleague(FEATURE_BITS.groups);
    let job = await worker.getsOne(0, 1);
    for (const [i, action] of [ACTION.done, ACTION.again, ACTION.dead, ACTION.snooze].entries()) {
      job = await basic.getsAfter(i + 1, () => worker.settles(job, action));
    }
    await basic.getsAfter(5, () => worker.extends(job, OUTCOME.ok, 100));
    await basic.getsAfter(6, () => worker.alter({ ext: [maxHeldPerKey(2)] }));
  },
);

const limitRedeliveries = define(
  'limit-redeliveries',
  'Failed, expired and retried jobs also wait while their key is at its limit.',
  'FAIR-10',
  { kills: ['srv:group-expired-ignores-key-limit', 'srv:group-retried-job-without-key'] },
  async (t) => {
    const worker = await Worker.define(t, Array(4).fill('k:'), { delay_ms: 0, ext: [maxHeldPerKey(4)] });
    const [failed, expired, dead, held] = await worker.gets([0, 1, 2, 3]);
    await worker.alter({ ext: [maxHeldPerKey(1)] });
    await worker.fails(failed!, 0);
    await worker.extends(expired!, OUTCOME.ok, 100);
    await giveUp(worker, dead!);
    await retriesAll(t, worker, 1);
    await worker.reaches('expired_leases', 1n);
    const other = await worker.colleague();
    let jobs = [held!];
    for (let i = 0; i < 3; i++) {
      await other.gets([]);
      await worker.settlesAll(jobs, ACTION.done);
      jobs = await worker.claim();
      t.equal(jobs.length, 1, 'the number of claimed jobs');
    }
  },
);

const sharesInBatch = define(
  'shares-in-batch',
  'Fairness counts only held jobs, and applies within one response and after ALTER_GROUP.',
  'FAIR-1 FAIR-6 FAIR-7',
  { kills: ['drop-tlv:ALTER_GROUP.17', 'srv:group-lanes-take-turns', 'srv:group-lanes-ranked-by-attempts'] },
  async (t) => {
    const group = await FairGroup.start(t, maxHeldPerKey(100));
    await group.enqueue('a'.repeat(30));
    await group.settlesAll(await group.gets(range(30)), ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    await group.enqueue('b'.repeat(6));
    await group.gets(range(6, 30));
    await group.enqueue('b'.repeat(20) + 'c'.repeat(20) + 'a'.repeat(20));
    await group.set(fair(1));
    await group.knows(96);
    await group.deliversFairly(30, 30, {
      b: { held: 6, next: 36n },
      c: { held: 0, next: 56n },
      a: { held: 0, next: 76n },
    });
  },
);

const ties = define(
  'ties',
  'Lanes with equally many held jobs are all served, again and again.',
  'FAIR-8',
  { kills: ['srv:group-lanes-tie-by-offset'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1));
    await group.enqueue('a'.repeat(45) + '-'.repeat(45));
    await group.knows(90);
    let served = '';
    for (let i = 0; i < 42; i++) {
      const job = await group.claimNext();
      served += group.keyOf(job);
      await group.settles(job, ACTION.done);
    }
    t.ok(!/(.)\1{19}/.test(served), 'both lanes in any 20 consecutive deliveries', served);
  },
);

const byKey = define(
  'by-key',
  'A fair group with BY_KEY runs one job of a key at a time, even with a higher limit per key.',
  'FAIR-11 GROUP-16',
  { kills: ['srv:group-lane-overtakes-delayed'] },
  async (t) => {
    const worker = await Worker.define(t, ['a:1', 'a:2', 'b:1', 'b:2', 'no key', 'no key'], {
      flags: BY_KEY,
      ext: [fair(1), maxHeldPerKey(5)],
    });
    const [a, b] = await worker.getsInAnyOrder([0, 2, 4, 5]);
    await worker.fails(a!, HOUR_MS);
    await worker.getsAfter(3, () => worker.settles(b!, ACTION.done));
    await worker.getsAfter(6, () => worker.produce('c:1'));
  },
);

const groupLimits = define(
  'group-limits',
  'A fair group respects max_bytes, the pause, max_held and the rate limit.',
  'FAIR-6 JOB-6 GROUP-10',
  { kills: ['srv:group-lanes-ignore-max-bytes', 'srv:group-limit-checked-per-claim'] },
  async (t) => {
    const worker = await Worker.define(t, Array(6).fill('k:'), {
      paused: 1,
      max_held: 3,
      rate_limit: 4,
      rate_per_ms: HOUR_MS,
      ext: [fair(1)],
    });
    await worker.gets([], { wait_ms: 100 });
    await worker.alter({ paused: 0 });
    const max_bytes = 2 * encodeRecord({ key: 'k', value: 'k:' }).length - 1;
    const jobs = [...(await worker.gets([0], { max_bytes })), ...(await worker.gets([1, 2]))];
    await worker.getsAfter(3, () => worker.settlesAll(jobs, ACTION.done));
    await worker.gets([]);
  },
);

const skippedRemoved = define(
  'skipped-removed',
  'Skipped jobs that are trimmed or canceled leave their lane, and the others are delivered.',
  'FAIR-12 GROUP-31',
  { kills: ['srv:group-unread-not-lost', 'swallow:CHANGE_JOB'] },
  async (t) => {
    const group = await FairGroup.start(t, maxHeldPerKey(1));
    await group.enqueue('aaa');
    await group.enqueue('aaab');
    await group.settlesAll(await group.gets([0, 6]), ACTION.done);
    await group.client.ok('TRIM', { log: group.named.log, offset: 3n });
    await group.client.ok('CHANGE_JOB', { ...group.named, offset: 4n, action: JOB_ACTION.cancel });
    for (const offset of [3, 5]) await group.settles(await group.getsOne(offset, 1), ACTION.done);
    await group.inspects({ lost: 2n, canceled: 1n, done: 4n, backlog: 0n, lowest_offset: 7n });
    const { lane_count, lanes } = await group.inspect();
    t.equal([lane_count, lanes], [0, []], 'lane_count and lanes without jobs');
  },
);

const allGroups = define(
  'all-groups',
  'The list of all groups has the fairness of each group in order, and no lanes.',
  'FAIR-15 FAIR-17',
  { kills: ['srv:group-lanes-in-group-list'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1));
    await group.enqueue('ab');
    await group.knows(2);
    t.equal((await group.inspectAll()).lanes, [], 'the lanes if the request names no group');
    await group.forGroup('z').define({ ext: [maxHeldPerKey(7)] });
    await group.sibling('a');
    const { fairness } = await group.inspectAll();
    const settings = fairness.map((entry) => [entry.fair, entry.max_held_per_key]);
    t.equal(
      settings,
      [
        [0, 0],
        [1, 0],
        [0, 7],
      ],
      'fair and max_held_per_key of each group',
    );
    t.equal(fairness[1]!.lane_count, 2, 'lane_count');
  },
);

const laneOrder = define(
  'lane-order',
  'Lanes are ranked by waiting and held jobs together, and a key of 256 bytes is complete.',
  'FAIR-15',
  { kills: ['srv:group-lanes-sorted-by-waiting', 'srv:group-lane-key-truncated-early'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1));
    const key = 'k'.repeat(256);
    await group.produce(...Array(4).fill(`${key}:`));
    await group.fails((await group.gets(range(4)))[0]!, HOUR_MS);
    await group.produce('b:', 'b:');
    await group.knows(6);
    const lanes = (await group.inspect()).lanes.map((lane) => [
      flagNames(LANE_FLAGS, lane.flags),
      lane.key.length,
      lane.waiting,
      lane.running,
    ]);
    const hasKey = flagNames(LANE_FLAGS, LANE_FLAGS.hasKey);
    t.equal(
      lanes,
      [
        [hasKey, 256, 1n, 3],
        [hasKey, 1, 2n, 0],
      ],
      'flags, key size, waiting and running of each lane',
    );
  },
);

export const fairLimitCases = [
  limitFreed,
  limitRedeliveries,
  sharesInBatch,
  ties,
  byKey,
  groupLimits,
  skippedRemoved,
  allGroups,
  laneOrder,
];
