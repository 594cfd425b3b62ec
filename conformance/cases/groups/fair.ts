// docs/protocol/groups.md: fair groups, the concurrency limit per key, and lane statistics.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { CRITICAL, FEATURE_BITS } from '../../wire/layouts.ts';
import { flagNames, JOB_ACTION, JOB_STATE } from '../../wire/names.ts';
import { FairGroup, fair, LANE_FLAGS, maxHeldPerKey } from './fair-group.ts';
import { ACTION } from '../worker.ts';

const define = area('fair', 'fair', ['feature:groups', 'feature:jobs']);
const HAS_KEY = flagNames(LANE_FLAGS, LANE_FLAGS.hasKey);
const HAS_TRUNCATED_KEY = flagNames(LANE_FLAGS, LANE_FLAGS.hasKey | LANE_FLAGS.truncated);

function clientWithoutFeature(t: Context): Promise<Client> {
  return t.ready({ hello: { minor: 1, features: FEATURE_BITS.groups | FEATURE_BITS.jobs } });
}

/** Offsets 0 and 4 are done, and offsets 1 to 3 are skipped. */
async function withSkippedJobs(t: Context): Promise<FairGroup> {
  const group = await FairGroup.start(t, maxHeldPerKey(1));
  await group.enqueue('aaaab');
  await group.knows(5);
  for (const job of await group.claimsInOrder(0, 4)) await group.settles(job, ACTION.done);
  return group;
}

const settings = define(
  'settings',
  'Each setting changes only if the request has its TLV with a valid value.',
  'FAIR-1 FAIR-2 FAIR-4',
  {
    kills: [
      'drop-tlv:DEFINE_GROUP.17',
      'drop-tlv:ALTER_GROUP.18',
      'default-tlv:ALTER_GROUP.17.00',
      'accept:INVALID_ARGUMENT',
    ],
  },
  async (t) => {
    const group = await FairGroup.start(t, fair(1), maxHeldPerKey(2));
    const { client, named } = group;
    await group.hasSettings([1, 2], 'of a new group');
    await group.set(maxHeldPerKey(10_000));
    await (await clientWithoutFeature(t)).ok('ALTER_GROUP', { ...named, max_attempts: 3 });
    await group.hasSettings([1, 10_000], 'after changes of other settings');
    const invalid = { fair: [fair(2), maxHeldPerKey(1)], max_held_per_key: [fair(0), maxHeldPerKey(10_001)] };
    for (const [field, ext] of Object.entries(invalid)) {
      await client.refused('ALTER_GROUP', { ...named, ext }, 'INVALID_ARGUMENT', { field });
      await client.refused('DEFINE_GROUP', { ...named, group: 'other', ext }, 'INVALID_ARGUMENT', { field });
    }
    await group.hasSettings([1, 10_000], 'after invalid requests');
    await group.set(fair(0), maxHeldPerKey(0));
    await group.hasSettings([0, 0], 'after both were turned off');
  },
);

const existing = define(
  'existing',
  'A request to create an existing group compares only the settings whose TLVs it has.',
  'FAIR-3',
  { kills: ['default-tlv:DEFINE_GROUP.17.00', 'accept:GROUP_EXISTS'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1), maxHeldPerKey(2));
    await group.set(maxHeldPerKey(3));
    t.equal(await group.create(), 0, 'created of CREATE_GROUP');
    for (const ext of [[], [fair(1), maxHeldPerKey(2)], [maxHeldPerKey(3)]]) {
      t.equal((await group.client.ok('DEFINE_GROUP', group.definition(...ext))).created, 0, 'created');
    }
    for (const other of [fair(0), maxHeldPerKey(4)]) {
      await group.client.refused('DEFINE_GROUP', group.definition(other), 'GROUP_EXISTS');
    }
    await group.hasSettings([1, 3], 'after these requests');
  },
);

const shares = define(
  'shares',
  'The lane with the fewest held jobs goes next, and each lane keeps its order.',
  'FAIR-6 FAIR-7 FAIR-11',
  { kills: ['fair-in-log-order', 'claimed:offset', 'default-tlv:DEFINE_GROUP.18.00000001'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1));
    await group.enqueue('a'.repeat(20));
    await group.claimsInOrder(0, 1, 2, 3, 4, 5);
    await group.enqueue('b'.repeat(10) + '-'.repeat(10));
    await group.knows(40);
    await group.deliversFairly(10, 1, {
      a: { held: 6, next: 6n },
      b: { held: 0, next: 20n },
      '-': { held: 0, next: 30n },
    });
  },
);

const noStarvation = define(
  'no-starvation',
  'A lane with held jobs is served although another lane always has fewer.',
  'FAIR-8',
  { kills: ['fair-in-log-order', 'srv:group-lanes-starve'] },
  async (t) => {
    const group = await FairGroup.start(t, fair(1));
    await group.enqueue('aa');
    await group.claimsInOrder(0, 1);
    await group.enqueue(`${'b'.repeat(30)}a`);
    await group.knows(33);
    for (let i = 0; i < 20; i++) {
      const job = await group.claimNext();
      if (group.keyOf(job) === 'a') return;
      await group.settles(job, ACTION.done);
    }
    t.fail('20 deliveries from two lanes', 'a job of each lane', 'only jobs of one lane');
  },
);

const limit = define(
  'limit',
  'A key at its limit is passed over in log order, and jobs without a key have no limit.',
  'FAIR-9 FAIR-10 FAIR-11',
  {
    kills: [
      'default-tlv:DEFINE_GROUP.17.01',
      'srv:group-keyless-lane-limited',
      'set-tlv:DEFINE_GROUP.18.00000003',
      'set-tlv:DEFINE_GROUP.18.00000001',
    ],
  },
  async (t) => {
    const group = await FairGroup.start(t, maxHeldPerKey(2));
    await group.enqueue('aaaa---b');
    await group.knows(8);
    const [first, second] = await group.claimsInOrder(0, 1, 4, 5, 6, 7);
    await group.gets([]);
    await group.settles(first!, ACTION.done);
    await group.gets([2]);
    await group.set(maxHeldPerKey(1));
    await group.settles(second!, ACTION.done);
    await group.gets([]);
    await group.set(maxHeldPerKey(2));
    await group.gets([3]);
  },
);

const readAhead = define(
  'read-ahead',
  'A job behind 12,000 jobs of a blocked key is delivered.',
  'FAIR-5 FAIR-11',
  { kills: ['read-ahead-stops', 'srv:group-read-ahead-limited'] },
  async (t) => {
    const group = await FairGroup.start(t, maxHeldPerKey(1));
    for (let i = 0; i < 6; i++) await group.enqueue('a'.repeat(2_000));
    await group.enqueue('b');
    await group.knows(12_001);
    await group.claimsInOrder(0);
    if ((await group.describe()).blocked !== 0) t.skip('limit:open-jobs', 'the group has reached a limit');
    await group.claimsInOrder(12_000);
  },
);

const skipped = define(
  'skipped',
  'A skipped job is unfinished: it is counted, and can be canceled or purged.',
  'FAIR-12',
  {
    kills: [
      'skipped-job-finished',
      'srv:group-skipped-not-in-backlog',
      'swallow:CHANGE_JOB',
      'answer:PURGE_GROUP.canceled',
    ],
  },
  async (t) => {
    const group = await withSkippedJobs(t);
    const { client, named } = group;
    await group.shows({ lowest_offset: 1n, backlog: 3n, done: 2n });
    const { state } = await client.ok('DESCRIBE_JOB', { ...named, offset: 3n });
    t.oneOfNamed(JOB_STATE, state, [JOB_STATE.waiting, JOB_STATE.notReached], 'the state of a skipped job');
    await client.ok('CHANGE_JOB', { ...named, offset: 2n, action: JOB_ACTION.cancel });
    t.equal((await client.ok('PURGE_GROUP', named)).canceled, 2n, 'canceled');
    await group.gets([]);
  },
);

const turnedOff = define(
  'turned-off',
  'Skipped jobs go first once the settings are off.',
  'FAIR-13',
  { kills: ['drop-tlv:ALTER_GROUP.18'] },
  async (t) => {
    const group = await withSkippedJobs(t);
    await group.enqueue('c');
    await group.set(maxHeldPerKey(0));
    await group.claimsInOrder(1, 2, 3, 5);
  },
);

const statistics = define(
  'statistics',
  'INSPECT_GROUPS lists the ten largest lanes, but only to a client with the feature.',
  'FAIR-15 FAIR-16',
  { kills: ['lanes-reversed', 'always-active:fair', 'srv:group-lane-key-truncated-late'] },
  async (t) => {
    const group = await FairGroup.start(t, maxHeldPerKey(5));
    const long = 'x'.repeat(257);
    await group.enqueue('aaaacdefghijk-----');
    await group.produce(':', ':', `${long}:`, `${long}:`, `${long}:`);
    await group.claimsInOrder(0);
    await group.knows(20);
    const { lane_count, lanes } = await group.inspect();
    t.equal([lane_count, lanes.length], [13, 10], 'lane_count and the number of listed lanes');
    const beginning = long.slice(0, Math.min(256, lanes[2]!.key.length));
    t.equal(
      lanes
        .slice(0, 4)
        .map(({ flags, key, waiting, running }) => [
          flagNames(LANE_FLAGS, flags),
          `${key}`,
          waiting,
          running,
        ]),
      [
        [flagNames(LANE_FLAGS, 0), '', 5n, 0],
        [HAS_KEY, 'a', 3n, 1],
        [HAS_TRUNCATED_KEY, beginning, 3n, 0],
        [HAS_KEY, '', 2n, 0],
      ],
      'the four largest lanes',
    );
    const { ext } = await (await clientWithoutFeature(t)).ok('INSPECT_GROUPS', group.named);
    const ofFeature = ext.filter(({ type }) => [17, 18].includes(type & ~CRITICAL));
    t.equal(ofFeature, [], 'the TLVs for a client without the feature');
  },
);

export const fairCases = [
  settings,
  existing,
  shares,
  noStarvation,
  limit,
  readAhead,
  skipped,
  turnedOff,
  statistics,
];
