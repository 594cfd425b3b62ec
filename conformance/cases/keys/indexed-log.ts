// A log with a key index, and the requests that the cases about keys send to it.
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { buildBatch } from '../../wire/batch.ts';
import { type InputOf, NONE, type ResponseOf } from '../../wire/layouts.ts';
import { eventually } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { put } from '../help.ts';

export const UNCOMPRESSED_ONLY = 1;

type Key = string | Buffer;
export type KeyedRecord = ResponseOf<'FETCH_KEY'>['records'][number];

/** Builds a batch with one record for each key. Null stands for a record without a key. */
export function keyedBatch(...keys: (Key | null)[]): Buffer {
  return buildBatch({ records: keys.map((key) => ({ key: key ?? undefined, value: 'v' })) });
}

/** Creates a log with one batch for each key, and then builds its index. */
export async function indexedLog(t: Context, ...keys: string[]): Promise<{ client: Client; log: string }> {
  const client = await featured(t);
  const log = await t.log(client, { compressions: UNCOMPRESSED_ONLY });
  for (const key of keys) await client.ok('PRODUCE', put(log, keyedBatch(key)));
  await enableIndex(t, client, log);
  return { client, log };
}

export async function enableIndex(t: Context, client: Client, log: string): Promise<void> {
  await client.ok('SET_KEY_INDEX', { log, enabled: 1 });
  await waitForIndex(t, client, log);
}

export async function waitForIndex(t: Context, client: Client, log: string): Promise<void> {
  const request = byKey(log, 'a', { from: (await client.ok('DESCRIBE_LOG', { log })).log_start });
  await eventually(
    t,
    'the key index is built',
    async () => (await client.call('FETCH_KEY', request)).status !== 'OVERLOADED',
  );
}

export function byKey(log: string, key: Key, more: InputOf<'FETCH_KEY'> = {}): InputOf<'FETCH_KEY'> {
  return { log, key: Buffer.from(key), from: NONE, ...more };
}

/** Builds a request that writes one record with the key of the first condition. */
export function appendIf(log: string, since: Record<string, number>, id = 0): InputOf<'APPEND_IF'> {
  const conditions = Object.entries(since).map(([key, at]) => ({ key: Buffer.from(key), since: BigInt(at) }));
  return { log, append_id: BigInt(id), conditions, batch: keyedBatch(conditions[0]!.key) };
}

/** Reads up to the end of the log, and checks each page against the request's limits. */
export async function readKey(
  t: Context,
  client: Client,
  request: InputOf<'FETCH_KEY'>,
): Promise<KeyedRecord[]> {
  const all: KeyedRecord[] = [];
  for (let from = request.from ?? NONE; ;) {
    const { records, next_offset, committed_end } = await client.ok('FETCH_KEY', { ...request, from });
    const size = records.reduce((sum, { record }) => sum + record.length, 0);
    t.ok(
      records.length <= (request.max_records || 1_000),
      'a page has at most max_records records',
      records.length,
    );
    t.ok(
      records.length <= 1 || size <= (request.max_bytes || 1 << 20),
      'a page has at most max_bytes bytes',
      size,
    );
    t.ok(next_offset <= committed_end, 'next_offset is at most committed_end', {
      next_offset,
      committed_end,
    });
    const outside = records.find(({ offset }) => (from !== NONE && offset < from) || offset >= next_offset);
    t.ok(outside === undefined, 'each offset is at least from, and below next_offset', outside?.offset);
    all.push(...records);
    if (next_offset === committed_end) return all;
    t.ok(records.length > 0, 'a page that ends before committed_end has a record', 'no record');
    from = next_offset;
  }
}

export async function offsetsOfKey(
  t: Context,
  client: Client,
  request: InputOf<'FETCH_KEY'>,
): Promise<number[]> {
  return (await readKey(t, client, request)).map(({ offset }) => Number(offset));
}
