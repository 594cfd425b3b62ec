// Creating and deleting groups, and the requests that a server must refuse.
import { area } from '../../engine/case.ts';
import { NONE } from '../../wire/layouts.ts';
import { featured } from '../featured.ts';
import { FROM, holds, logUid, produce } from '../help.ts';
import { playFeatureRows } from '../vectors.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME, Worker } from '../worker.ts';
import { CLOCK_TOLERANCE_MS, expectLetters, giveUp, range, WEEK_MS } from './checks.ts';

const define = area('group', 'groups');
const GROUP_OPS = ['DELETE_GROUP', 'DESCRIBE_GROUPS', 'CLAIM', 'SETTLE', 'EXTEND', 'RETRY_DEAD'] as const;

const badPayloads = define(
  'bad-payloads',
  'Invalid requests and conflicting settings are refused with the name of the field.',
  'GROUP-1 GROUP-7',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field', 'srv:group-any-durability'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    const unsynced = await t.log(client, { durability: 2, replication: 1, interval_ms: 1000 });
    const invalid = [
      [{ dead_log: log }, 'dead_log'],
      [{ delay_ms: 10, max_delay_ms: 9 }, 'max_delay_ms'],
      [{ log: unsynced }, 'log'],
      [{ log: await t.log(client, { durability: 3 }) }, 'log'],
    ] as const;
    for (const [settings, field] of invalid) {
      await client.refused('CREATE_GROUP', { log, group: 'g', ...settings }, 'INVALID_ARGUMENT', { field });
      if (t.has('jobs'))
        await client.refused('DEFINE_GROUP', { log, group: 'g', ...settings }, 'INVALID_ARGUMENT', { field });
    }
    t.equal((await client.ok('DESCRIBE_GROUPS', { log })).groups, [], 'the groups');
    await playFeatureRows(t, client, 'groups');
  },
);

const requestLimits = define(
  'request-limits',
  'Requests at their limits are accepted, and a request beyond a limit settles nothing.',
  'GROUP-1',
  { kills: ['srv:group-unbounded-tokens'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    const { client, named } = worker;
    await client.refused('CLAIM', { ...named, lease_ms: 43_200_001 }, 'INVALID_ARGUMENT', {
      field: 'lease_ms',
    });
    const job = await worker.getsOne(0, 1, {
      max_records: 1_000,
      max_bytes: 0xffff_ffff,
      wait_ms: 0xffff_ffff,
      lease_ms: 43_200_000,
    });
    const done = { token: job.token, action: ACTION.done, delay_ms: NONE, error: '' };
    const invalid = {
      settlements: Array(1_001).fill(done),
      action: [done, { ...done, action: 6 }],
      delay_ms: [done, { ...done, action: ACTION.again, delay_ms: BigInt(WEEK_MS + 1) }],
    };
    for (const [field, settlements] of Object.entries(invalid)) {
      await client.refused('SETTLE', { ...named, settlements }, 'INVALID_ARGUMENT', { field });
    }
    const tokens = Array(1_001).fill(job.token);
    await client.refused('EXTEND', { ...named, tokens }, 'INVALID_ARGUMENT', { field: 'tokens' });
    const { outcomes } = await client.ok('EXTEND', { ...named, tokens: tokens.slice(1) });
    t.equalNamed(OUTCOME, outcomes, Array(1_000).fill(OUTCOME.ok), 'the outcomes of EXTEND');
    await worker.settlesAll(
      Array(1_000).fill({ token: Buffer.alloc(40) }),
      ACTION.done,
      OUTCOME.unknownToken,
    );
    const longest = { ...done, action: ACTION.again, delay_ms: BigInt(WEEK_MS), error: '€'.repeat(1_000) };
    await client.ok('SETTLE', { ...named, settlements: [longest] });
    await worker.shows({ delayed: 1, done: 0n });
  },
);

const notFound = define(
  'not-found',
  'Every op distinguishes a missing log, another log_uid and a missing group.',
  'GROUP-2',
  { kills: ['status:GROUP_NOT_FOUND', 'accept:GROUP_NOT_FOUND', 'strip:log_uid'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    const { token } = await worker.getsOne(0, 1);
    const settlements = [{ token, action: ACTION.done, delay_ms: NONE, error: '' }];
    const request = { ...worker.named, group: 'other', settlements, tokens: [token] };
    for (const op of [...GROUP_OPS, 'CREATE_GROUP'] as const) {
      await worker.client.refused(op, { ...request, log: t.name() }, 'LOG_NOT_FOUND');
      await worker.client.refused(op, { ...request, ext: [logUid(Buffer.alloc(16, 1))] }, 'LOG_CHANGED');
    }
    for (const op of GROUP_OPS) await worker.client.refused(op, request, 'GROUP_NOT_FOUND');
  },
);

const create = define(
  'create',
  'A group has its settings or their defaults, a repeated request changes nothing, and groups are listed by name.',
  'GROUP-4 GROUP-5 GROUP-29',
  {
    modes: true,
    kills: [
      'answer:CREATE_GROUP.created',
      'accept:GROUP_EXISTS',
      'srv:group-by-key-not-compared',
      'srv:group-list-unsorted',
    ],
  },
  async (t) => {
    const worker = await Worker.begin(t, ['a'], { lease_ms: 0 });
    const { client, named } = worker;
    const defaults = {
      lease_ms: 30_000,
      max_attempts: 10,
      delay_ms: 1000,
      max_delay_ms: 300_000,
      flags: 0,
      dead_log: worker.deadLog,
    };
    await worker.shows(defaults);
    await worker.getsOne(0, 1);
    t.equal(await worker.create({ ...defaults, from: FROM.next }), 0, 'created, for the same settings');
    const custom = {
      flags: BY_KEY,
      lease_ms: 100,
      max_attempts: 10_000,
      delay_ms: 5,
      max_delay_ms: WEEK_MS,
      dead_log: t.name(),
    };
    for (const [name, value] of Object.entries(custom)) {
      await client.refused('CREATE_GROUP', { ...named, [name]: value }, 'GROUP_EXISTS');
    }
    await worker.shows({ ...defaults, backlog: 1n, attempts: 1n });

    const other = worker.forGroup('a');
    t.equal(await other.create(custom), 1, 'created, for a new group');
    await other.shows(custom);
    await worker.sibling('c');
    const names = (await client.ok('DESCRIBE_GROUPS', { log: named.log })).groups.map(({ group }) => group);
    t.equal(names, ['a', 'c', 'g'], 'the groups of the log');
  },
);

const nameOrder = define(
  'names',
  'Group names are case-sensitive, and are listed in byte order.',
  'GROUP-29 LOG-3',
  { kills: ['srv:group-list-ignores-case'] },
  async (t) => {
    const worker = await Worker.withLog(t);
    const sorted = ['A', 'Z', '_', 'a', 'a10', 'a9'];
    const dead_log = t.name();
    for (const name of sorted.toReversed())
      t.equal(await worker.forGroup(name).create({ dead_log }), 1, 'created');
    for (const op of ['DESCRIBE_GROUPS', 'INSPECT_GROUPS'] as const) {
      if (op === 'INSPECT_GROUPS' && !t.has('jobs')) continue;
      const { groups } = await worker.client.ok(op, { log: worker.named.log });
      t.equal(
        groups.map(({ group }) => group),
        sorted,
        `the groups of ${op}`,
      );
    }
    await worker.forGroup('a').describe();
  },
);

const oneDelay = define(
  'one-delay',
  'A delay that conflicts with the default of the other delay sets both.',
  'GROUP-34',
  { kills: ['srv:group-delay-not-lowered', 'srv:group-max-delay-not-raised'] },
  async (t) => {
    const worker = await Worker.begin(t, [], { delay_ms: WEEK_MS });
    await worker.shows({ delay_ms: WEEK_MS, max_delay_ms: WEEK_MS });
    await (await worker.sibling('short', { max_delay_ms: 7 })).shows({ delay_ms: 7, max_delay_ms: 7 });
    await (await worker.sibling('fits', { delay_ms: 7 })).shows({ delay_ms: 7, max_delay_ms: 300_000 });
  },
);

const starts = define(
  'starts',
  'Each group gets all records from its own start on, regardless of the other groups.',
  'GROUP-6 GROUP-12',
  {
    kills: [
      'request-zero:CREATE_GROUP.from',
      'request-zero:CREATE_GROUP.value',
      'srv:group-starts-at-other-group',
    ],
  },
  async (t) => {
    const earliest = await Worker.begin(t, ['a', 'b', 'c'], { value: NONE });
    const fromOffset = await earliest.sibling('offset', { from: FROM.offset, value: 2n });
    const fromEnd = await earliest.sibling('end', { from: FROM.offset, value: 3n });
    const fromNext = await earliest.sibling('next', { from: FROM.next, value: 1n });
    await earliest.produce('d');
    await earliest.settlesAll(await earliest.gets([0, 1, 2, 3]), ACTION.done);
    await fromOffset.gets([2, 3]);
    await fromEnd.getsOne(3, 1);
    await fromNext.getsOne(3, 1);
    await (await earliest.sibling('late')).gets([0, 1, 2, 3]);
    await holds(t, earliest.client, earliest.named.log, ['a', 'b', 'c', 'd']);
  },
);

const startTime = define(
  'start-time',
  'A group that starts at a time begins with the first batch that is not older.',
  'GROUP-6',
  { kills: ['srv:group-start-time-exclusive'] },
  async (t) => {
    const worker = await Worker.withLog(t);
    const times: bigint[] = [];
    for (const value of ['a', 'b', 'c']) {
      times.push((await produce(worker.client, worker.named.log, value)).append_time);
      await t.pause(CLOCK_TOLERANCE_MS);
    }
    for (const value of [1n, times[1]!, times[2]! + 1n]) {
      const group = await worker.sibling(`from-${value}`, { from: FROM.time, value });
      await group.gets(range(3).filter((offset) => times[offset]! >= value));
    }
  },
);

const startOutOfRange = define(
  'start-out-of-range',
  'A start offset outside the log is refused.',
  'GROUP-35',
  { kills: ['status:OFFSET_OUT_OF_RANGE'] },
  async (t) => {
    const worker = await Worker.withLog(t, ['a']);
    await worker.produce('b');
    await worker.client.ok('TRIM', { log: worker.named.log, offset: 1n });
    t.logs.push(worker.deadLog);
    for (const value of [0n, 3n]) {
      await worker.client.refused(
        'CREATE_GROUP',
        { ...worker.named, from: FROM.offset, value },
        'OFFSET_OUT_OF_RANGE',
      );
    }
  },
);

const deleted = define(
  'delete',
  'Deleting a group removes its state and tokens, but keeps its dead letters and the other groups.',
  'GROUP-8 GROUP-36',
  { kills: ['swallow:DELETE_GROUP', 'srv:group-token-of-any-group', 'srv:group-delete-removes-letters'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b', 'c']);
    const sibling = await worker.sibling('other');
    const [held, done, dead] = await worker.gets([0, 1, 2]);
    await worker.settles(done!, ACTION.done);
    await giveUp(worker, dead!);
    await worker.client.ok('DELETE_GROUP', worker.named);
    await worker.client.refused('CLAIM', worker.named, 'GROUP_NOT_FOUND');
    await sibling.gets([0, 1, 2]);
    t.equal(await worker.create({ max_attempts: 3 }), 1, 'created');
    for (const offset of range(3)) await worker.getsOne(offset, 1, { max_records: 1 });
    await worker.settlesAll([held!, done!], ACTION.done, OUTCOME.unknownToken);
    await worker.extends(held!, OUTCOME.unknownToken);
    await worker.shows({ held: 3, attempts: 3n, done: 0n, dead: 0n });
    await expectLetters(t, worker, [2]);
  },
);

const logRecreated = define(
  'log-recreated',
  'A new log has none of the groups and tokens of a deleted log with the same name.',
  'GROUP-37',
  { kills: ['srv:group-token-of-any-log'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a']);
    const { log } = worker.named;
    const old = await worker.getsOne(0, 1);
    await worker.client.ok('DELETE_LOG', { log });
    await t.log(worker.client, { log });
    t.equal((await worker.client.ok('DESCRIBE_GROUPS', { log })).groups, [], 'the groups of the new log');
    await worker.produce('b');
    await worker.create({ dead_log: t.name() });
    await worker.getsOne(0, 1);
    await worker.settles(old, ACTION.done, OUTCOME.unknownToken);
  },
);

const trimmed = define(
  'trimmed',
  'Held, delayed and unread jobs that a trim removes count as lost, and no others do.',
  'GROUP-31',
  { kills: ['swallow:TRIM', 'srv:group-unread-not-lost', 'srv:group-trim-takes-first-kept'] },
  async (t) => {
    const worker = await Worker.begin(t, ['a', 'b', 'k:c', 'd'], { flags: BY_KEY });
    await worker.produce('k:e');
    const ahead = await worker.sibling('ahead', { from: FROM.offset, value: 3n });
    const [, kept] = await ahead.gets([3, 4]);
    const [done, held, delayed] = await worker.gets([0, 1, 2], { max_records: 3 });
    await worker.settles(done!, ACTION.done);
    await worker.fails(delayed!, HOUR_MS);
    await worker.client.ok('TRIM', { log: worker.named.log, offset: 4n });
    await worker.settles(held!, ACTION.release, OUTCOME.alreadySettled);
    await worker.gets([4]);
    await worker.shows({ done: 1n, lost: 3n, dead: 0n, backlog: 1n, lowest_offset: 4n, held: 1, delayed: 0 });
    await ahead.settles(kept!, ACTION.done);
    await ahead.shows({ done: 1n, lost: 1n });
    const late = await worker.sibling('late');
    await late.gets([4]);
    await late.shows({ lost: 0n });
  },
);

export const lifecycleCases = [
  badPayloads,
  requestLimits,
  notFound,
  create,
  nameOrder,
  oneDelay,
  starts,
  startTime,
  startOutOfRange,
  deleted,
  logRecreated,
  trimmed,
];
