// docs/protocol/keys.md: enabling and describing a key index, and which records it covers.
import { area } from '../../engine/case.ts';
import { buildBatch, encodeRecord } from '../../wire/batch.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { eventually } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { describe, initProducer, put } from '../help.ts';
import { expectFields } from '../observe.ts';
import { playFeatureRows } from '../vectors.ts';
import {
  appendIf,
  byKey,
  enableIndex,
  indexedLog,
  keyedBatch,
  offsetsOfKey,
  readKey,
  UNCOMPRESSED_ONLY,
  waitForIndex,
} from './indexed-log.ts';

const define = area('keys', 'keys');
const COMPRESSING_MASKS = [2, 3, 4, 5, 6, 7];

const setting = define(
  'setting',
  'Requests by key need an index, and an index needs fsync and uncompressed batches.',
  'INDEX-1 INDEX-2 INDEX-19',
  {
    kills: [
      'accept:NO_KEY_INDEX',
      'srv:index-without-fsync',
      'srv:index-with-compression',
      'srv:index-with-zstd',
      'srv:index-setting-toggles',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t);
    for (const settings of [
      ...COMPRESSING_MASKS.map((compressions) => ({ compressions })),
      { durability: 2, interval_ms: 1_000 },
      { durability: 3 },
    ]) {
      const unsuitable = await t.log(client, { compressions: UNCOMPRESSED_ONLY, ...settings });
      await client.refused('SET_KEY_INDEX', { log: unsuitable, enabled: 1 }, 'INVALID_ARGUMENT');
      await client.refused('FETCH_KEY', byKey(unsuitable, 'a'), 'NO_KEY_INDEX');
      await client.ok('SET_KEY_INDEX', { log: unsuitable, enabled: 0 });
    }
    for (const enabled of [1, 0, 0]) {
      await client.ok('SET_KEY_INDEX', { log, enabled });
      t.equal((await client.ok('DESCRIBE_KEY_INDEX', { log })).enabled, enabled, 'enabled');
    }
    await client.refused('FETCH_KEY', byKey(log, 'a'), 'NO_KEY_INDEX');
    await client.refused('APPEND_IF', appendIf(log, { a: 0 }), 'NO_KEY_INDEX');
  },
);

const badPayloads = define(
  'bad-payloads',
  'An invalid payload, such as two conditions with the same key, is refused before the log is looked up.',
  'INDEX-13 INDEX-31 TYPE-6',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field'] },
  async (t) => playFeatureRows(t, await featured(t), 'keys'),
);

const statistics = define(
  'describe',
  'DESCRIBE_KEY_INDEX counts records, and reports zeros for a disabled index.',
  'INDEX-21',
  {
    kills: ['enabled', 'indexed_end', 'committed_end', 'records', 'disk_bytes'].map(
      (field) => `answer:DESCRIBE_KEY_INDEX.${field}`,
    ),
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    await client.ok('PRODUCE', put(log, keyedBatch('a', 'b')));
    await readKey(t, client, byKey(log, 'b'));
    const current = () => client.ok('DESCRIBE_KEY_INDEX', { log });
    await eventually(t, 'indexed_end reaches committed_end', async () => (await current()).indexed_end >= 3n);
    const { ext: _ext, disk_bytes: _size, ...enabled } = await current();
    t.equal(enabled, { enabled: 1, indexed_end: 3n, committed_end: 3n, records: 3n }, 'an enabled index');
    await client.ok('SET_KEY_INDEX', { log, enabled: 0 });
    const { ext: _laterExt, ...disabled } = await current();
    t.equal(
      disabled,
      { enabled: 0, indexed_end: 0n, committed_end: 3n, records: 0n, disk_bytes: 0n },
      'a disabled index',
    );
  },
);

const everyOp = define(
  'every-record',
  'The index has the records of every op, and those from while it was disabled.',
  'INDEX-3',
  { kills: ['srv:index-skips-producers'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    const batch = keyedBatch('a');
    const offsets = [0];
    const expectIndexed = async (source: string): Promise<void> => {
      const offset = offsets.length;
      offsets.push(offset);
      t.equal(await offsetsOfKey(t, client, byKey(log, 'a')), offsets, `the key's offsets after ${source}`);
      await client.refused('APPEND_IF', appendIf(log, { a: offset }), 'KEY_CHANGED');
    };
    await client.ok('SET_KEY_INDEX', { log, enabled: 0 });
    await client.ok('PRODUCE', { log, batch });
    await enableIndex(t, client, log);
    await expectIndexed('the index was enabled again');
    await enableIndex(t, client, log);
    if (t.has('idempotence')) {
      const producer = { id: (await initProducer(client, log)).producer_id, epoch: 0, seq: 0n };
      await client.ok('PRODUCE', put(log, buildBatch({ records: [{ key: 'a' }], producer })));
      await expectIndexed("a producer's PRODUCE");
    }
    if (t.has('origin')) {
      await client.ok('APPEND_ORIGIN', { log, origin: 'edge', next: 1n, batch });
      await expectIndexed('APPEND_ORIGIN');
    }
    if (t.has('idempotency')) {
      await client.ok('APPEND_ONCE', { log, idempotency_key: Buffer.from('k'), batch });
      await expectIndexed('APPEND_ONCE');
    }
    if (t.has('schedules')) {
      await client.ok('SCHEDULE', { log, time: 1n, batch });
      await eventually(
        t,
        'a due record is appended',
        async () => (await describe(client, log)).committed_end > offsets.length,
      );
      await expectIndexed('SCHEDULE');
    }
    if (t.has('cron')) {
      await client.ok('SET_CRON', {
        log,
        name: 'c',
        expression: '0 0 29 2 *',
        zone: 'UTC',
        record: encodeRecord({ key: 'a' }),
      });
      await client.ok('RUN_CRON', { log, name: 'c' });
      await expectIndexed('RUN_CRON');
    }
  },
);

const compressed = define(
  'compressed-history',
  'The index includes compressed batches from before it was enabled.',
  'INDEX-3',
  { kills: ['srv:index-skips-compressed'] },
  async (t) => {
    const client = await featured(t);
    const log = await t.log(client);
    const records = [{ key: 'b' }, { key: 'a', value: 'compressed' }];
    await client.ok('PRODUCE', put(log, buildBatch({ records, compression: 1 })));
    await client.ok('ALTER_LOG', { log, compressions: UNCOMPRESSED_ONLY });
    await enableIndex(t, client, log);
    const found = await readKey(t, client, byKey(log, 'a'));
    t.equal(
      found.map(({ offset, record }) => [offset, record]),
      [[1n, encodeRecord(records[1]!)]],
      'the offsets and records',
    );
    await client.refused('APPEND_IF', appendIf(log, { a: 0 }), 'KEY_CHANGED');
  },
);

const alter = define(
  'alter-compressions',
  'ALTER_LOG allows compression only while the index is disabled.',
  'INDEX-20',
  { kills: ['srv:indexed-log-allows-compression'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const { replicas } = await describe(client, log);
    if (!replicas.some(({ node }) => node === client.hello.node))
      t.skip('replica', 'the node has no replica');
    for (const compressions of COMPRESSING_MASKS)
      await client.refused('ALTER_LOG', { log, compressions }, 'INVALID_ARGUMENT', {
        field: 'compressions',
      });
    for (const compressions of [0, UNCOMPRESSED_ONLY]) await client.ok('ALTER_LOG', { log, compressions });
    await client.ok('SET_KEY_INDEX', { log, enabled: 0 });
    await client.refused('FETCH_KEY', byKey(log, 'a', { flags: READ_FLAGS.linearizable }), 'NO_KEY_INDEX');
    await client.ok('ALTER_LOG', { log, compressions: 3 });
  },
);

const otherSettings = define(
  'separate-settings',
  'The index, the budget and the window of idempotency keys each survive changes of the other settings.',
  'INDEX-3 BUDGET-6 BUDGET-13',
  {
    needs: ['feature:budget', 'feature:idempotency'],
    kills: ['swallow:SET_KEY_WINDOW', 'swallow:SET_BUDGET'],
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    const budget = { budget_bytes: 1n << 30n, drop_read: 1 };
    const request = { log, ...budget, window_ms: 77_000n, enabled: 1, retain_ms: 86_400_000n };
    const ops = ['SET_BUDGET', 'SET_KEY_WINDOW', 'SET_KEY_INDEX', 'ALTER_LOG'] as const;
    for (const op of ops) await client.ok(op, request);
    for (const op of ops) {
      await client.ok(op, request);
      const expected = { ...budget, idempotency_window_ms: request.window_ms, key_index: 1 };
      expectFields(t, await client.ok('DESCRIBE_BUDGET', { log }), expected, `the log after ${op}`);
      t.equal((await describe(client, log)).retain_ms, request.retain_ms, `retain_ms after ${op}`);
    }
    await waitForIndex(t, client, log);
    t.equal(await offsetsOfKey(t, client, byKey(log, 'a')), [0], "the key's offsets");
  },
);

export const settingCases = [setting, badPayloads, statistics, everyOp, compressed, alter, otherSettings];
