// ENABLE_COMPACTION, and what a compacted log refuses. None of these cases waits for a pass.
import type { Context } from '../../engine/context.ts';
import { buildBatch, COPY_PRODUCER, holdsCopies } from '../../wire/batch.ts';
import { FEATURE_BITS, type InputOf, NONE } from '../../wire/layouts.ts';
import { DROP_READ } from '../../wire/names.ts';
import { APPEND_OPS } from '../appends/append-ops.ts';
import { eventually } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { FROM, readAll } from '../help.ts';
import { UNCOMPRESSED_ONLY } from '../keys/indexed-log.ts';
import { recordsOf, type StoredRecord } from '../stored-records.ts';
import { playFeatureRows } from '../vectors.ts';
import { define, LONG_RETENTION_MS, Requests } from './requests.ts';
import { Table } from './table.ts';

const OP = 'ENABLE_COMPACTION';
const AT_CLIENT_TIME = 5;
const DROP_READ_ON = { budget_bytes: NONE, drop_read: DROP_READ.on };
const PLAIN_STATUS = {
  enabled: 0,
  counted_ms: 0n,
  live_keys: 0n,
  live_bytes: 0n,
  garbage_bytes: 0n,
  keyless_expired: 0n,
  overdue_nodes: [],
  failure: '',
  ext: [],
};

/** DESCRIBE_LOG may lag behind (SL-CLUS-32). */
function expectRetention(t: Context, { log, requests }: Table, retainMs: bigint): Promise<void> {
  return eventually(
    t,
    `retain_ms is ${retainMs}`,
    async () => (await requests.ok('DESCRIBE_LOG', { log })).retain_ms === retainMs,
  );
}

function groupOf(t: Context, log: string): InputOf<'CREATE_GROUP'> & InputOf<'DEFINE_GROUP'> {
  t.logs.push(`${log}.g.dead`);
  return { log, group: 'g', from: FROM.earliest };
}

const enable = define(
  'enable',
  'ENABLE_COMPACTION adds the key index, sets the retention time, counts the positions and is safe to repeat.',
  'COMPACT-1 COMPACT-2 COMPACT-13 COMPACT-15',
  {
    kills: [
      'swallow:ENABLE_COMPACTION',
      'answer:ENABLE_COMPACTION.positions',
      'answer-one:DESCRIBE_COMPACTION.live_keys',
      'srv:compaction-without-index',
      'srv:compaction-keeps-retention',
      'srv:compacted-tlv-missing',
      'srv:compacted-tlv-without-bit',
    ],
  },
  async (t) => {
    const table = await Table.create(t);
    const { log, requests } = table;
    await table.append([{ key: 'a', value: '1' }]);
    const names = t.has('conditional') ? ['cache', 'audit'] : [];
    for (const name of names) await requests.ok('PUT_POSITION', { log, name, offset: 0n });
    t.equal(await requests.ok('DESCRIBE_COMPACTION', { log }), PLAIN_STATUS, 'the status of a plain log');
    await requests.expectCompacted(log, false, 'for a new log');
    const { positions } = await requests.ok(OP, { log, retain_ms: LONG_RETENTION_MS }, false);
    t.equal(positions, names.length, 'positions');
    await requests.expectCompacted(log, true, `after ${OP}`);
    await expectRetention(t, table, LONG_RETENTION_MS);
    for (const retain_ms of [2n * LONG_RETENTION_MS, 0n]) {
      t.equal((await requests.ok(OP, { log, retain_ms })).positions, 0, 'positions of a repeated request');
      await expectRetention(t, table, 2n * LONG_RETENTION_MS);
    }
    await table.verify();
    if (t.has('budget')) {
      const older = new Requests(t, await t.ready({ hello: { minor: 1, features: FEATURE_BITS.budget } }));
      const { ext } = await older.ok('DESCRIBE_BUDGET', { log });
      t.equal({ ext }, { ext: [] }, 'the TLVs of DESCRIBE_BUDGET without bit 15');
    }
    await requests.client.ok('DELETE_LOG', { log });
    await t.log(requests.client, { log, compressions: UNCOMPRESSED_ONLY, retain_ms: LONG_RETENTION_MS });
    await requests.expectCompacted(log, false, 'for a recreated log');
    await table.compact(0n);
    await expectRetention(t, table, LONG_RETENTION_MS);
    await playFeatureRows(t, requests.client, 'compaction');
  },
);

const UNSUITABLE_SETTINGS: Readonly<Record<string, InputOf<'CREATE_LOG'>>> = {
  'with the durability interval': { durability: 2, interval_ms: 100 },
  'with the durability memory': { durability: 3 },
  'that accepts gzip': { compressions: 3 },
  'with retain_bytes': { retain_bytes: 1n << 30n },
};

const unsuitable = define(
  'unsuitable-log',
  'A log whose settings or groups would lose keys or act on copies cannot be compacted, and stays unchanged.',
  'COMPACT-4',
  {
    kills: ['any-log', 'no-retention', 'retain-bytes', 'drop-read', 'groups'].map(
      (fault) => `srv:compaction-accepts-${fault}`,
    ),
  },
  async (t) => {
    const requests = new Requests(t, await featured(t));
    const create = (settings: InputOf<'CREATE_LOG'> = {}): Promise<string> =>
      t.log(requests.client, { compressions: UNCOMPRESSED_ONLY, ...settings });
    const expectRefusal = async (log: string, what: string, retainMs = LONG_RETENTION_MS): Promise<void> => {
      await requests.invalid(OP, { log, retain_ms: retainMs }, `for a log ${what}`);
      await requests.expectCompacted(log, false, `for a log ${what}`);
      t.equal((await requests.ok('DESCRIBE_LOG', { log })).retain_ms, 0n, `retain_ms of a log ${what}`);
    };
    for (const [what, settings] of Object.entries(UNSUITABLE_SETTINGS))
      await expectRefusal(await create(settings), what);
    const log = await create();
    await expectRefusal(log, 'without a retention time', 0n);
    if (t.has('budget')) {
      await requests.ok('SET_BUDGET', { log, ...DROP_READ_ON });
      await expectRefusal(log, 'with drop-read');
      await requests.ok('SET_BUDGET', { log, budget_bytes: NONE, drop_read: DROP_READ.off });
    }
    if (t.has('groups')) {
      await requests.ok('CREATE_GROUP', groupOf(t, log));
      await expectRefusal(log, 'with a group');
      await requests.ok('DELETE_GROUP', { log, group: 'g' }, false);
    }
    await requests.ok(OP, { log, retain_ms: LONG_RETENTION_MS });
  },
);

const refusals = define(
  'refusals',
  'A compacted log refuses TRIM, groups, drop-read and the removal of its key index.',
  'COMPACT-5',
  {
    kills: ['trim', 'groups', 'drop-read', 'index-removal'].map(
      (fault) => `srv:compacted-log-allows-${fault}`,
    ),
  },
  async (t) => {
    const table = await Table.create(t);
    const { log, requests } = table;
    const what = 'on a compacted log';
    await table.append([{ key: 'a', value: '1' }]);
    await table.compact(LONG_RETENTION_MS);
    await requests.invalid('TRIM', { log, offset: 1n }, what);
    await requests.invalid('SET_KEY_INDEX', { log, enabled: 0 }, what);
    await requests.ok('SET_KEY_INDEX', { log, enabled: 1 });
    if (t.has('groups')) {
      await requests.invalid('CREATE_GROUP', groupOf(t, log), what);
      if (t.has('jobs')) await requests.invalid('DEFINE_GROUP', groupOf(t, log), what);
      t.equal((await requests.ok('DESCRIBE_GROUPS', { log })).groups.length, 0, 'the number of groups');
    }
    if (t.has('budget')) {
      const budget = 1n << 30n;
      await requests.ok('SET_BUDGET', { log, budget_bytes: budget, drop_read: DROP_READ.off });
      await requests.invalid('SET_BUDGET', { log, ...DROP_READ_ON, budget_bytes: 2n * budget }, what);
      const { budget_bytes, drop_read } = await requests.ok('DESCRIBE_BUDGET', { log });
      t.equal(budget_bytes, budget, 'budget_bytes after the refusal');
      t.equalNamed(DROP_READ, drop_read, DROP_READ.off, 'drop_read after the refusal');
    }
    await requests.expectCompacted(log, true, 'after the refusals');
    t.equal((await table.verify()).start, 0n, 'log_start after the refusals');
  },
);

const concurrent = define(
  'concurrent-group',
  'If ENABLE_COMPACTION and CREATE_GROUP are sent together, only one of them succeeds.',
  'COMPACT-4 COMPACT-5',
  { needs: ['feature:groups'], kills: ['accept:INVALID_ARGUMENT'] },
  async (t) => {
    for (const isGroupFirst of [true, false]) {
      const { log, requests } = await Table.create(t);
      const sends = [
        () => requests.call('CREATE_GROUP', groupOf(t, log)),
        () => requests.call(OP, { log, retain_ms: LONG_RETENTION_MS }),
      ];
      const answers = await Promise.all((isGroupFirst ? sends : sends.toReversed()).map((send) => send()));
      t.equal(answers.map(({ status }) => status).sort(), ['INVALID_ARGUMENT', 'OK'], 'the two responses');
    }
  },
);

const alter = define(
  'alter',
  'ALTER_LOG changes the retention time of a compacted log, but neither removes it nor sets a size limit.',
  'COMPACT-6',
  { kills: ['srv:compacted-log-allows-any-retention'] },
  async (t) => {
    const table = await Table.create(t);
    const { log, requests } = table;
    const what = 'on a compacted log';
    await table.compact(LONG_RETENTION_MS);
    await requests.invalid('ALTER_LOG', { log, retain_bytes: 1n << 30n }, what, 'retain_bytes');
    await requests.invalid('ALTER_LOG', { log, retain_ms: 0n }, what, 'retain_ms');
    await requests.ok('ALTER_LOG', { log, retain_bytes: 0n, retain_ms: 2n * LONG_RETENTION_MS });
    await expectRetention(t, table, 2n * LONG_RETENTION_MS);
  },
);

const keyless = define(
  'keyless',
  'A compacted log refuses a batch that has a record without a key.',
  'COMPACT-23',
  { kills: ['srv:compacted-log-accepts-keyless'] },
  async (t) => {
    const table = await Table.create(t);
    const { log, requests } = table;
    await table.compact(LONG_RETENTION_MS);
    const batch = buildBatch({ records: [{ key: 'k', value: 'v' }, { value: 'no key' }] });
    await requests.invalid('PRODUCE', { log, batch }, 'with a record without a key', 'key');
    await table.append([{ key: '', value: 'the empty key' }]);
    await table.verify();
  },
);

const reservedMark = define(
  'reserved-mark',
  "No op stores a client's batch with the producer fields of a copy.",
  'COMPACT-11',
  { kills: ['srv:append-if-keeps-epoch'] },
  async (t) => {
    const table = await Table.create(t);
    const { log, requests } = table;
    const marked = (key: string): Buffer =>
      buildBatch({ records: [{ key, value: 'v' }], producer: { ...COPY_PRODUCER, seq: 0n } });
    await table.compact(LONG_RETENTION_MS);
    const { status } = await requests.call('PRODUCE', { log, batch: marked('PRODUCE') });
    t.equal(status, 'UNKNOWN_PRODUCER', 'the response to PRODUCE');
    // Each op either refuses the producer or overwrites it.
    for (const { op, profile, request } of APPEND_OPS) {
      if (t.has(profile)) await requests.call(op, { ...request(log, op), batch: marked(op) });
    }
    const batches = await readAll(requests.client, log);
    t.ok(batches.length > 0, 'APPEND_IF stores its batch', 'an empty log');
    // A server may already have copied a record, but it then sets the client time.
    const forged = batches.filter(holdsCopies).flatMap(recordsOf).filter(hasNoClientTime);
    t.equal(
      forged.map(({ key }) => key?.toString()),
      [],
      'the ops whose record is marked as a copy',
    );
  },
);

function hasNoClientTime({ encoded }: StoredRecord): boolean {
  return encoded.readBigUInt64BE(AT_CLIENT_TIME) === 0n;
}

export const settingCases = [enable, unsuitable, refusals, concurrent, alter, keyless, reservedMark];
