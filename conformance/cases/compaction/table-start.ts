// The table start, and the count of records without a key. The server chooses when to move the table start, so the
// cases accept any offset that is safe.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import { batchesOf } from '../../net/client.ts';
import { FEATURE_BITS, type Tlv } from '../../wire/layouts.ts';
import { READ_FLAGS } from '../../wire/names.ts';
import { eventually } from '../appends/checks.ts';
import { FROM } from '../help.ts';
import { LONG_RETENTION_MS, Requests } from './requests.ts';
import { SHORT_RETENTION_MS, Table, type TableRecord, tombstone } from './table.ts';

const define = area('table-start', 'table-start', ['feature:compaction']);

const TABLE_START = 1;
const KEYLESS_RETAINED = 2;

interface Status {
  readonly tableStart: bigint | null;
  readonly keylessRetained: bigint | null;
}

function numberIn(t: Context, ext: readonly Tlv[], type: number): bigint | null {
  const value = ext.find((tlv) => tlv.type === type)?.value;
  if (value === undefined) return null;
  t.equal(value.length, 8, `the length of the TLV ${type}`);
  return value.readBigUInt64BE();
}

async function statusOf(t: Context, { log, requests }: Pick<Table, 'log' | 'requests'>): Promise<Status> {
  const { ext } = await requests.ok('DESCRIBE_COMPACTION', { log });
  return { tableStart: numberIn(t, ext, TABLE_START), keylessRetained: numberIn(t, ext, KEYLESS_RETAINED) };
}

/** Checks the table start as a reader uses it: the log is read after the offset. Returns the offset. */
async function verifyTableStart(t: Context, table: Table): Promise<bigint> {
  const { log, requests } = table;
  const flags = READ_FLAGS.linearizable;
  const before = await requests.ok('FETCH', { log, from: FROM.next, flags });
  const { tableStart } = await statusOf(t, table);
  if (tableStart === null) t.fail('the TLV table_start of a compacted log', 'present', 'absent');
  const { end, records } = await table.verify();
  const range = `from ${before.log_start} to ${end}`;
  t.ok(tableStart >= before.log_start && tableStart <= end, `table_start is ${range}`, tableStart);
  const latest = new Map(records.flatMap((record) => (record.key ? [[record.key.toString(), record]] : [])));
  const live = [...latest.values()].find(({ value, offset }) => value !== null && offset < tableStart);
  t.equal(live?.offset, undefined, `the offset of a live record below the table start ${tableStart}`);
  const { error, fields } = await requests.call('FETCH', {
    log,
    from: FROM.offset,
    value: tableStart,
    flags,
  });
  // A pass may have trimmed the log meanwhile.
  const first = error === null ? batchesOf(fields.batches)[0] : undefined;
  t.equal(first?.baseOffset ?? tableStart, tableStart, 'the first offset of the batch at table_start');
  return tableStart;
}

const presence = define(
  'presence',
  'A compacted log has both TLVs. A plain log has neither, and neither has a connection without bit 16.',
  'TABLE-1',
  { kills: ['srv:table-start-missing', 'srv:table-start-without-bit'] },
  async (t) => {
    const table = await Table.create(t);
    const absent = { tableStart: null, keylessRetained: null };
    t.equal(await statusOf(t, table), absent, 'the TLVs of a plain log');
    await table.compact(LONG_RETENTION_MS);
    t.equal(await statusOf(t, table), { tableStart: 0n, keylessRetained: 0n }, 'the TLVs of an empty log');
    const older = await t.ready({ hello: { minor: 1, features: FEATURE_BITS.compaction } });
    const withoutBit = await statusOf(t, { log: table.log, requests: new Requests(t, older) });
    t.equal(withoutBit, absent, 'the TLVs on a connection without bit 16');
  },
);

const ROUNDS = 70;
const HOT_KEYS = 10;
const ROUND_RECORDS = 1_000;
/** How long the case waits for a move, which no rule requires. */
const MOVE_MS = 15_000;
const POLL_MS = 250;

const history = define(
  'history',
  'No record below the table start is live, also in a long history with keys that are never updated.',
  'TABLE-2 TABLE-3',
  { slow: true, kills: ['srv:table-start-skips-live', 'srv:table-start-inside-batch'] },
  async (t) => {
    const table = await Table.create(t);
    await table.append([{ key: 'deleted', value: 'old' }, tombstone('deleted'), { key: 'cold', value: '1' }]);
    await table.append([{ key: 'updated', value: 'old' }]);
    await table.compact(LONG_RETENTION_MS);
    await verifyTableStart(t, table);
    for (let round = 0; round < ROUNDS; round++) {
      const update = (_: unknown, i: number): TableRecord => ({ key: `k${i % HOT_KEYS}`, value: `${round}` });
      await table.append(Array.from({ length: ROUND_RECORDS }, update));
    }
    await table.append([{ key: 'updated', value: 'new' }]);
    const deadlineMs = performance.now() + t.ms(MOVE_MS);
    while ((await statusOf(t, table)).tableStart === 0n && performance.now() < deadlineMs)
      await t.pause(POLL_MS);
    await verifyTableStart(t, table);
  },
);

const pass = define(
  'pass',
  'The table start keeps up with a trim, and records without a key are counted until a pass deletes them.',
  'TABLE-2 TABLE-3 TABLE-4',
  { slow: true, kills: ['srv:table-start-below-log-start', 'srv:keyless-not-counted'] },
  async (t) => {
    const table = await Table.create(t);
    const hasKeyless = (count: bigint): Promise<void> =>
      eventually(
        t,
        `keyless_retained is ${count}`,
        async () => (await statusOf(t, table)).keylessRetained === count,
      );
    await table.append([
      { value: 'no key' },
      { key: '', value: 'the empty key' },
      { value: null },
      tombstone('k'),
    ]);
    await table.compact(LONG_RETENTION_MS);
    await hasKeyless(2n);
    await table.compact(SHORT_RETENTION_MS);
    await table.awaitPass(() => verifyTableStart(t, table));
    await verifyTableStart(t, table);
    await hasKeyless(0n);
  },
);

export const tableStartCases = [presence, history, pass];
