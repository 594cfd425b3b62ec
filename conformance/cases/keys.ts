// docs/protocol-keys.md: FETCH_KEY, APPEND_IF and the key index.
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { buildBatch, encodeRecord } from '../wire/batch.ts';
import { FEATURE_BITS, type InputOf, NONE } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { committedEnd, put } from './help.ts';
import { playFeatureRows } from './vectors.ts';

const define = area('keys', 'keys');
const defineIdCheck = area('append-id-check', 'append-id-check', ['feature:keys']);
const UNCOMPRESSED_ONLY = 1;
const LAST = 2;

export function keyedBatch(...keys: string[]): Buffer {
  return buildBatch({ records: keys.map((key) => ({ key: Buffer.from(key), value: Buffer.from('v') })) });
}

/** Creates a log with one batch for each key, and then enables its index. */
export async function indexedLog(t: Context, ...keys: string[]): Promise<{ client: Client; log: string }> {
  const client = await featured(t);
  const log = await t.log(client, { compressions: UNCOMPRESSED_ONLY });
  for (const key of keys) await client.ok('PRODUCE', put(log, keyedBatch(key)));
  await client.ok('SET_KEY_INDEX', { log, enabled: 1 });
  return { client, log };
}

export function byKey(log: string, key: string, more: InputOf<'FETCH_KEY'> = {}): InputOf<'FETCH_KEY'> {
  return { log, key: Buffer.from(key), from: NONE, ...more };
}

/** Returns the offsets of the records, followed by next_offset. */
async function read(client: Client, request: InputOf<'FETCH_KEY'>): Promise<number[]> {
  const page = await client.ok('FETCH_KEY', request);
  return [...page.records.map(({ offset }) => offset), page.next_offset].map(Number);
}

/** A request that writes one record with the first key. */
function appendIf(log: string, since: Record<string, number>, id = 0): InputOf<'APPEND_IF'> {
  const conditions = Object.entries(since).map(([key, at]) => ({ key: Buffer.from(key), since: BigInt(at) }));
  return { log, append_id: BigInt(id), conditions, batch: keyedBatch(Object.keys(since)[0]!) };
}

const setting = define(
  'setting',
  'Requests by key need an index, an index excludes compression, and malformed requests are refused.',
  'INDEX-1 INDEX-2',
  { kills: ['accept:NO_KEY_INDEX'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    await client.refused('SET_KEY_INDEX', { log: await t.log(client), enabled: 1 }, 'INVALID_ARGUMENT');
    t.equal((await client.ok('DESCRIBE_KEY_INDEX', { log })).enabled, 1, 'enabled');
    await client.ok('SET_KEY_INDEX', { log, enabled: 0 });
    await client.refused('FETCH_KEY', byKey(log, 'a'), 'NO_KEY_INDEX');
    await client.refused('APPEND_IF', appendIf(log, { a: 0 }), 'NO_KEY_INDEX');
    await playFeatureRows(t, client, 'keys');
  },
);

const reads = define(
  'reads',
  'A read returns the records of its key in pages, or only the newest one.',
  'INDEX-3 INDEX-4 INDEX-5 INDEX-6',
  { kills: ['answer:FETCH_KEY.next_offset'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a', 'b', 'a');
    await client.ok('PRODUCE', put(log, keyedBatch('ab', 'a', '')));
    t.equal(await read(client, byKey(log, 'a')), [0, 2, 4, 6], 'the whole history');
    t.equal(await read(client, byKey(log, 'a', { from: 1n })), [2, 4, 6], 'from offset 1');
    t.equal(await read(client, byKey(log, 'a', { flags: LAST })), [4, 6], 'the last record');
    t.equal(await read(client, byKey(log, '')), [5, 6], 'the empty key');
    t.equal(await read(client, byKey(log, 'c')), [6], 'an absent key');
    const page = await client.ok('FETCH_KEY', byKey(log, 'a', { max_records: 1 }));
    const first = encodeRecord({ key: Buffer.from('a'), value: Buffer.from('v') });
    t.equal(
      page.records.map(({ record }) => record),
      [first],
      'the first page',
    );
    t.equal(await read(client, byKey(log, 'a', { from: page.next_offset })), [2, 4, 6], 'the second page');
  },
);

const conditions = define(
  'conditions',
  'A batch is stored only if no key has changed, and a refusal names the earliest conflict.',
  'INDEX-9 INDEX-10 INDEX-13',
  { kills: ['accept:KEY_CHANGED'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a', 'b', 'a');
    const conflict = { condition: 1, offset: 1n };
    await client.refused('APPEND_IF', appendIf(log, { a: 1, b: 0 }), 'KEY_CHANGED', { conflict });
    await client.refused(
      'APPEND_IF',
      { ...appendIf(log, { a: 3 }), batch: keyedBatch('a', 'b') },
      'INVALID_ARGUMENT',
    );
    const ids = [1, 2, 3].map((id) => client.request('APPEND_IF', appendIf(log, { a: 3, c: 0 }, id)));
    const statuses = [];
    for (const id of ids) statuses.push((await client.answer('APPEND_IF', id)).status);
    t.equal(statuses.sort(), ['KEY_CHANGED', 'KEY_CHANGED', 'OK'], 'the results of three competing appends');
    t.equal(await committedEnd(client, log), 4n, 'committed_end');
  },
);

const retries = define(
  'retries',
  'A retry gets the first receipt, even after the key has changed again and the log was fenced.',
  'INDEX-11 INDEX-14',
  { needs: ['feature:conditional'], kills: ['answer:APPEND_IF.base_offset', 'answer:APPEND_IF.flags'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'b');
    const first = await client.ok('APPEND_IF', appendIf(log, { a: 0 }, 7));
    t.equal([first.base_offset, first.flags], [1n, 0], 'the first response');
    await client.ok('APPEND_IF', appendIf(log, { a: 2 }, 8));
    await client.ok('FENCE', { log, token: 1n });
    const retry = await (await featured(t)).ok('APPEND_IF', appendIf(log, { a: 0 }, 7));
    t.equal([retry.base_offset, retry.append_time, retry.flags], [1n, first.append_time, 1], 'the retry');
    await client.refused('APPEND_IF', appendIf(log, { a: 0 }, 8), 'KEY_CHANGED');
    await client.refused('APPEND_IF', appendIf(log, { a: 3 }, 9), 'FENCED');
  },
);

const reusedId = defineIdCheck(
  'reused',
  'With the feature bit, a reused append_id is a retry only if the keys and the record count match.',
  'REUSE-1 REUSE-2 INDEX-11',
  { kills: ['accept:IDEMPOTENCY_KEY_REUSED'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const request = appendIf(log, { a: 0, b: 0 }, 7);
    await client.ok('APPEND_IF', request);
    const older = await t.ready({ hello: { minor: 1, features: FEATURE_BITS.keys } });
    for (const batch of [keyedBatch('b'), keyedBatch('a', 'a')]) {
      await client.refused('APPEND_IF', { ...request, batch }, 'IDEMPOTENCY_KEY_REUSED');
      t.equal((await older.ok('APPEND_IF', { ...request, batch })).flags, 1, 'flags without the bit');
    }
    const batch = buildBatch({ records: [{ key: Buffer.from('a'), value: Buffer.from('another value') }] });
    t.equal((await client.ok('APPEND_IF', { ...request, batch })).flags, 1, 'flags of the retry');
    t.equal(await committedEnd(client, log), 1n, 'committed_end');
  },
);

const trimmed = define(
  'trimmed',
  'Offsets outside the log are out of range, so a trimmed key never passes for a new one.',
  'INDEX-7 INDEX-8 INDEX-12',
  { kills: ['accept:OFFSET_OUT_OF_RANGE'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a', 'b', 'b');
    await client.ok('TRIM', { log, offset: 2n });
    const range = { range: { log_start: 2n, committed_end: 3n } };
    for (const more of [{}, { flags: LAST }, { from: 1n }, { from: 4n }]) {
      await client.refused('FETCH_KEY', byKey(log, 'a', more), 'OFFSET_OUT_OF_RANGE', range);
    }
    for (const a of [0, 4])
      await client.refused('APPEND_IF', appendIf(log, { a }), 'OFFSET_OUT_OF_RANGE', range);
    t.equal(await read(client, byKey(log, 'b', { flags: LAST })), [2, 3], 'the last record');
    await client.ok('APPEND_IF', appendIf(log, { a: 2 }));
  },
);

export const keyIndexCases = [setting, reads, conditions, retries, reusedId, trimmed];
