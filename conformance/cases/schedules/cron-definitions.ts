// docs/protocol/schedules.md: setting, listing and deleting crons.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { encodeRecord } from '../../wire/batch.ts';
import { type InputOf, NONE } from '../../wire/layouts.ts';
import { committedEnd } from '../help.ts';
import { expectFields } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import { Cron, CRON_FLAGS, CRON_RECORD, EVERY_SECOND, LEAP_DAY, WITH_RECORDS } from './cron.ts';
import { HAS_MORE, HOUR, UNSYNCED_LOG } from './scheduler.ts';

const define = area('cron', 'cron');
const RECORD_SIZE_MAX = 32 * 1024;

function recordOfSize(size: number): Buffer {
  return encodeRecord({ value: Buffer.alloc(size - encodeRecord({}).length) });
}

/** Reads all pages, which must have these names and this record. */
async function expectCrons(
  t: Context,
  { client, named }: Cron,
  names: string[],
  record: Buffer | null,
): Promise<void> {
  for (let seen = 0; seen < names.length;) {
    const page = await client.ok('LIST_CRONS', {
      log: named.log,
      flags: record ? WITH_RECORDS : 0,
      after: names[seen - 1] ?? '',
    });
    t.equal(
      page.crons.map(({ name }) => name),
      names.slice(seen, seen + Math.max(1, page.crons.length)),
      'the names of a page',
    );
    for (const cron of page.crons)
      t.equal(cron.record, record ?? Buffer.alloc(0), `the record of ${cron.name}`);
    seen += page.crons.length;
    t.equalFlags(
      { hasMore: HAS_MORE },
      page.flags,
      seen < names.length ? HAS_MORE : 0,
      'the flags of a page',
    );
  }
}

const setAgain = define(
  'set-again',
  'SET_CRON detects a change of any field, and keeps the last run.',
  'CRON-6 CRON-19 CRON-20 CRON-23',
  {
    kills: [
      'answer:SET_CRON.next_due',
      'answer:SET_CRON.zone',
      'srv:cron-ignores-new-record',
      'srv:cron-ignores-new-zone',
      'srv:cron-ignores-new-group',
      'srv:cron-change-resets',
    ],
  },
  async (t) => {
    const cron = await Cron.begin(t);
    const { client, named } = cron;
    const { log_uid } = await client.ok('DESCRIBE_LOG', { log: named.log });
    const spaced = { expression: '17  3\t29 2 *' };
    const first = await cron.set(spaced);
    const { next_due } = first;
    expectFields(
      t,
      first,
      { name: named.name, ...LEAP_DAY, every_ms: 0n, zone: 'UTC', skip_while: '', log_uid },
      'a new cron',
    );
    expectFields(
      t,
      first,
      { last_due: NONE, last_offset: NONE, runs: 0n, missed: 0n, skipped: 0n },
      'a new cron',
    );
    expectFields(t, first, { late_ms: 0n, blocked: '', record: Buffer.alloc(0) }, 'a new cron');
    t.equal((await cron.set(spaced, 0)).next_due, next_due, 'next_due after a repeat');
    await cron.run();
    const { last_due } = await cron.describe();
    const definition = { ...LEAP_DAY, record: CRON_RECORD, zone: 'UTC', skip_while: '' };
    const change = async (fields: Partial<typeof definition>, due: bigint): Promise<void> => {
      await cron.set(Object.assign(definition, fields), CRON_FLAGS.changed);
      const expected = { ...definition, next_due: due, last_due, last_offset: 0n, missed: 0n };
      expectFields(
        t,
        await cron.describe({ flags: WITH_RECORDS }),
        expected,
        `a cron with a new ${Object.keys(fields)}`,
      );
    };
    await change({ record: encodeRecord({ value: 'new' }) }, next_due);
    if (t.has('groups')) {
      await client.ok('CREATE_GROUP', { log: named.log, group: 'g' });
      await change({ skip_while: 'g' }, next_due);
      await change({ skip_while: '' }, next_due);
    }
    await change({ expression: '17 4 29 2 *' }, next_due + HOUR);
    await change({ zone: 'Africa/Lagos' }, next_due);
    const utc = await cron.set({ ...definition, zone: '' }, CRON_FLAGS.changed);
    expectFields(t, utc, { zone: 'UTC', next_due: next_due + HOUR }, 'a cron whose zone was emptied');
  },
);

const INVALID_EXPRESSIONS = [
  '60 * * * *',
  '* 24 * * *',
  '* * 0 * *',
  '* * 32 * *',
  '* * * 0 *',
  '* * * 13 *',
  '* * * * 8',
  '* * * *',
  '5-1 * * * *',
  '5-1,7 * * * *',
  '0-60 * * * *',
  '1,60,2 * * * *',
  '*/0 * * * *',
  '*/61 * * * *',
  '* */25 * * *',
  '1x * * * *',
  '* * * mon *',
  '@never',
  '0 0 30 2 *',
  '0 0 31 4,6 *',
];

const refusals = define(
  'refusals',
  'An invalid definition is refused and changes nothing, and unknown crons are reported.',
  'CRON-7 CRON-10 CRON-18',
  {
    kills: [
      'srv:cron-any-step',
      'srv:cron-any-interval',
      'srv:cron-reserved-header',
      'accept:GROUP_NOT_FOUND',
      'accept:CRON_NOT_FOUND',
    ],
  },
  async (t) => {
    const cron = await Cron.begin(t);
    const { client, named } = cron;
    await cron.set(LEAP_DAY);
    const before = await cron.describe({ flags: WITH_RECORDS });
    const invalid = (definition: InputOf<'SET_CRON'>, field?: string) =>
      client.refused('SET_CRON', cron.request(definition), 'INVALID_ARGUMENT', field ? { field } : {});
    for (const expression of INVALID_EXPRESSIONS) await invalid({ expression }, 'expression');
    for (const every_ms of [999n, 366n * 24n * HOUR + 1n]) await invalid({ every_ms }, 'every_ms');
    await invalid({});
    await invalid({ ...LEAP_DAY, ...EVERY_SECOND });
    await invalid({ ...EVERY_SECOND, zone: 'Europe/Berlin' }, 'zone');
    for (const zone of ['Europe/Nowhere', 'EST'])
      await invalid({ ...LEAP_DAY, zone, skip_while: 'none' }, 'zone');
    for (const settings of [UNSYNCED_LOG, { durability: 3 }])
      await invalid({ ...LEAP_DAY, log: await t.log(client, settings) }, 'log');
    const reserved = ['sidelog-cron', 'sidelog-cronx'].map((name) =>
      encodeRecord({
        headers: [
          ['h', ''],
          [name, ''],
        ],
      }),
    );
    const malformed = [
      Buffer.alloc(0),
      CRON_RECORD.subarray(0, -1),
      Buffer.concat([CRON_RECORD, CRON_RECORD]),
    ];
    for (const record of [...reserved, ...malformed, recordOfSize(RECORD_SIZE_MAX + 1)])
      await invalid({ ...LEAP_DAY, record });
    await client.refused(
      'SET_CRON',
      cron.request({ ...EVERY_SECOND, skip_while: 'none' }),
      'GROUP_NOT_FOUND',
    );
    expectFields(t, await cron.describe({ flags: WITH_RECORDS }), before, 'the cron after refused requests');
    await client.ok('DELETE_CRON', named);
    for (const op of ['DELETE_CRON', 'RUN_CRON', 'LIST_CRONS'] as const)
      await client.refused(op, named, 'CRON_NOT_FOUND');
    await playFeatureRows(t, client, 'cron');
  },
);

const limits = define(
  'limits',
  'A log accepts 1,000 crons and 1 MiB of their records, and a replacement does not count twice.',
  'CRON-11 CRON-18',
  { slow: true, kills: ['srv:cron-no-count-limit', 'srv:cron-no-size-limit', 'srv:cron-replacement-counts'] },
  async (t) => {
    for (const [count, size, limit] of [
      [32, RECORD_SIZE_MAX, 1n << 20n],
      [1000, 20, 1000n],
    ] as const) {
      const cron = await Cron.begin(t);
      const { client, named } = cron;
      const definition = { every_ms: 366n * 24n * HOUR, record: recordOfSize(size) };
      const names = Array.from({ length: count }, (_, i) => `c${1000 + i}`);
      for (let i = 0; i < count; i += 25) {
        const ids = names
          .slice(i, i + 25)
          .map((name) => client.request('SET_CRON', cron.request({ ...definition, name })));
        for (const id of ids) await client.okAnswer('SET_CRON', id);
      }
      await client.refused('SET_CRON', cron.request(LEAP_DAY), 'INVALID_ARGUMENT', { limit });
      await cron.set({ ...LEAP_DAY, record: definition.record, name: names[0]! }, CRON_FLAGS.changed);
      await expectCrons(t, cron, names, definition.record);
      await client.ok('DELETE_CRON', { ...named, name: names[0]! });
      await cron.set(definition);
    }
  },
);

const textLimits = define(
  'text-limits',
  'An expression can have 256 bytes, and the name and cursor of a list 200.',
  'CRON-7 CRON-11 CRON-22',
  { kills: ['srv:cron-text-limit-exclusive', 'srv:cron-cursor-limit-one-more'] },
  async (t) => {
    const cron = await Cron.begin(t);
    const { client, named } = cron;
    const name = 'c'.repeat(200);
    const expression = `${'0,'.repeat(123)}0 0 29 2 *`;
    await client.ok('SET_CRON', cron.request({ name, expression }));
    const list = (fields: InputOf<'LIST_CRONS'>) => client.ok('LIST_CRONS', { log: named.log, ...fields });
    t.equal((await list({ name })).crons[0]?.expression, expression, 'the expression');
    t.equal((await list({ after: name })).crons.length, 0, 'the number of crons after the last one');
    await client.refused('LIST_CRONS', { log: named.log, after: `${name}c` }, 'INVALID_ARGUMENT');
  },
);

const lists = define(
  'lists',
  'A list has the crons after its cursor in byte order, or only the named one.',
  'CRON-11 CRON-22 CRON-23',
  {
    kills: [
      'srv:cron-locale-order',
      'srv:cron-name-obeys-after',
      'request-zero:LIST_CRONS.flags',
      'answer:LIST_CRONS.flags',
      'answer:LIST_CRONS.log_uid',
    ],
  },
  async (t) => {
    const cron = await Cron.begin(t);
    const {
      client,
      named: { log },
    } = cron;
    for (const name of ['cc', 'B', 'a', 'e', 'c']) await cron.set({ ...LEAP_DAY, name });
    for (const record of [CRON_RECORD, null]) await expectCrons(t, cron, ['B', 'a', 'c', 'cc', 'e'], record);
    for (const cursor of ['a', 'b']) {
      t.equal(
        (await client.ok('LIST_CRONS', { log, after: cursor })).crons[0]?.name,
        'c',
        `the first cron after ${cursor}`,
      );
    }
    const { log_uid } = await client.ok('DESCRIBE_LOG', { log });
    expectFields(
      t,
      await client.ok('LIST_CRONS', { log, after: 'e' }),
      { flags: 0, crons: [], log_uid },
      'the page after the last cron',
    );
    await cron.describe({ after: 'z' });
  },
);

const deleted = define(
  'deleted',
  'A cron belongs to one log, and is deleted with it.',
  'CRON-21',
  { slow: true, kills: ['srv:cron-outlives-log'] },
  async (t) => {
    const [cron, other] = [await Cron.begin(t), await Cron.begin(t)];
    const {
      client,
      named: { log },
    } = cron;
    await cron.set(EVERY_SECOND);
    await other.set(EVERY_SECOND);
    await cron.describe();
    await client.ok('DELETE_LOG', { log });
    await client.ok('CREATE_LOG', { log, durability: 1 });
    await other.nextTick();
    t.equal((await client.ok('LIST_CRONS', { log })).crons, [], 'the crons of the new log');
    t.equal(await committedEnd(client, log), 0n, 'the records of the new log');
  },
);

export const cronDefinitionCases = [setAgain, refusals, limits, textLimits, lists, deleted];
