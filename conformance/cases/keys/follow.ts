// docs/protocol/keys.md: a FETCH_KEY that waits.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { tlv, u32 } from '../../wire/codec.ts';
import { FEATURE_BITS, type InputOf, NONE } from '../../wire/layouts.ts';
import { APPEND_OPS } from '../appends/append-ops.ts';
import { featured } from '../featured.ts';
import { FROM, notAnswered, put } from '../help.ts';
import { byKey, indexedLog, keyedBatch } from './indexed-log.ts';

const define = area('follow-key', 'follow-key', ['feature:keys']);
const MAX_WAIT_TLV = 3;
const LONGEST_WAIT_MS = 600_000;
const LAST = 2;

export function following(
  log: string,
  key: string,
  from: bigint,
  waitMs = LONGEST_WAIT_MS,
): InputOf<'FETCH_KEY'> {
  return byKey(log, key, { from, ext: [tlv(MAX_WAIT_TLV, u32(waitMs))] });
}

/** Like `indexedLog`, for the rules that bind only a node with a replica. */
async function localLog(t: Context): Promise<{ client: Client; log: string }> {
  const { client, log } = await indexedLog(t);
  const { replicas } = await client.ok('DESCRIBE_LOG', { log });
  if (!replicas.some(({ node }) => node === client.hello.node)) t.skip('replica', 'the node has no replica');
  return { client, log };
}

/** Sends a request that must wait, and returns its id once a read of the same range has finished. */
export async function startWaiting(
  t: Context,
  client: Client,
  request: InputOf<'FETCH_KEY'>,
): Promise<number> {
  const id = client.request('FETCH_KEY', request);
  await client.ok('FETCH_KEY', { ...request, ext: [] });
  await client.barrier();
  notAnswered(t, client, id, 'a FETCH_KEY for a key without new records');
  return id;
}

async function offsetsOf(client: Client, id: number): Promise<bigint[]> {
  return (await client.okAnswer('FETCH_KEY', id)).fields.records.map(({ offset }) => offset);
}

const wakes = define(
  'wakes',
  'A record of the key ends the wait, and a record of another key does not.',
  'FOLLOW-1 FOLLOW-2',
  { kills: ['drop-tlv:FETCH_KEY.3', 'key-wait-never-wakes'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    const id = await startWaiting(t, client, following(log, 'a', 1n, 0xffff_ffff));
    await client.ok('PRODUCE', put(log, keyedBatch('b')));
    await client.ok('PRODUCE', put(log, keyedBatch('ab', 'a')));
    t.equal(await offsetsOf(client, id), [3n], 'the new record');
    const again = client.request('FETCH_KEY', following(log, 'a', 1n));
    t.equal(await offsetsOf(client, again), [3n], 'a record that is already committed');
  },
);

const everyWaiter = define(
  'every-waiter',
  'An append by any op wakes all requests that wait for its key in its log, within their limits.',
  'FOLLOW-1 FOLLOW-2 INDEX-5',
  { kills: ['key-wait-never-wakes', 'request-zero:FETCH_KEY.max_records'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const other = await indexedLog(t);
    const unrelated = await startWaiting(t, other.client, following(other.log, '', 0n));
    const readers = [client, client, other.client];
    const writer = await featured(t);
    const appends = APPEND_OPS.filter(({ profile }) => t.has(profile)).map(({ op, request }) => ({
      op,
      key: op,
      request: request(log, op),
    }));
    for (const { op, key, request } of [{ op: 'PRODUCE', key: '', request: { log } } as const, ...appends]) {
      const ids: number[] = [];
      for (const reader of readers)
        ids.push(await startWaiting(t, reader, { ...following(log, key, NONE), max_records: 1 }));
      const { base_offset } = await writer.ok(op, { ...request, batch: keyedBatch(key, key) });
      for (const [i, reader] of readers.entries()) {
        const { records, next_offset } = (await reader.okAnswer('FETCH_KEY', ids[i]!)).fields;
        t.equal(
          records.map(({ offset }) => offset),
          [base_offset],
          `the offsets after ${op}`,
        );
        t.equal(next_offset, base_offset + 1n, 'next_offset');
      }
    }
    notAnswered(t, other.client, unrelated, 'a request for the same key in another log');
  },
);

const busyLog = define(
  'busy-log',
  'Records of other keys neither shorten nor extend a wait, and next_offset moves past them.',
  'FOLLOW-2 FOLLOW-3',
  { slow: true, kills: ['drop-tlv:FETCH_KEY.3', 'set-tlv:FETCH_KEY.3.000927c0'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const waitMs = 1_500;
    const startedMs = performance.now();
    const elapsedMs = (): number => Math.round(performance.now() - startedMs);
    const id = client.request('FETCH_KEY', following(log, 'a', 0n, waitMs));
    let earlyEnd = 0n;
    while (!client.unexpected.some((frame) => frame.id === id)) {
      t.inTime(
        elapsedMs() < waitMs + t.ms(3_000),
        startedMs,
        `the wait ends after ${waitMs} ms`,
        `no response after ${elapsedMs()} ms`,
      );
      const { next_offset } = await client.ok('PRODUCE', put(log, keyedBatch('b')));
      if (elapsedMs() < waitMs / 2) earlyEnd = next_offset;
      await t.pause(100);
    }
    t.ok(elapsedMs() >= waitMs * 0.9, `the server waits for ${waitMs} ms`, `${elapsedMs()} ms`);
    const { records, next_offset, committed_end } = (await client.okAnswer('FETCH_KEY', id)).fields;
    t.equal([records, next_offset], [[], committed_end], 'the records and next_offset');
    t.ok(next_offset >= earlyEnd, `next_offset is at least ${earlyEnd}`, next_offset);
  },
);

const shutdown = define(
  'shutdown',
  'A server that stops responds to its waiting requests with OK.',
  'FOLLOW-4',
  { exclusive: true, needs: ['hook:stop', 'hook:start'], kills: ['key-wait-never-wakes'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const id = await startWaiting(t, client, following(log, 'a', 0n));
    await t.restart('stop');
    t.equal(await offsetsOf(client, id), [], 'the records at shutdown');
  },
);

const expires = define(
  'expires',
  'A wait without a record ends after max_wait_ms, at the end of the log.',
  'FOLLOW-2 FOLLOW-3',
  {
    slow: true,
    kills: ['drop-tlv:FETCH_KEY.3', 'set-tlv:FETCH_KEY.3.000927c0', 'answer:FETCH_KEY.next_offset'],
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'b');
    const startedMs = performance.now();
    const id = client.request('FETCH_KEY', following(log, 'a', 0n, 2_000));
    const page = (await client.okAnswer('FETCH_KEY', id, 2_000 + t.ms(5_000))).fields;
    const waitedMs = performance.now() - startedMs;
    t.ok(waitedMs >= 1_940, 'the server waits for 2 s', `${Math.round(waitedMs)} ms`);
    t.equal([page.records, page.next_offset], [[], 1n], 'the records and next_offset');
  },
);

const interrupted = define(
  'interrupted',
  'CANCEL and GOAWAY end a wait.',
  'FOLLOW-4 FOLLOW-5',
  { kills: ['deaf:CANCEL', 'deaf:GOAWAY'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const canceled = await startWaiting(t, client, following(log, 'a', 0n));
    client.request('CANCEL', {}, { id: canceled });
    const { status } = await client.answer('FETCH_KEY', canceled);
    t.ok(status === 'CANCELED' || status === 'OK', 'the status is CANCELED or OK', status);
    const drained = await startWaiting(t, client, following(log, 'a', 0n));
    client.request('GOAWAY', {}, { id: 0 });
    t.equal(await offsetsOf(client, drained), [], 'the records after GOAWAY');
  },
);

const removed = define(
  'removed',
  'A wait fails when its index or its log is removed.',
  'FOLLOW-6',
  { kills: ['accept:NO_KEY_INDEX', 'swallow:DELETE_LOG'] },
  async (t) => {
    const first = await localLog(t);
    const withoutIndex = await startWaiting(t, first.client, following(first.log, 'a', 0n));
    await first.client.ok('SET_KEY_INDEX', { log: first.log, enabled: 0 });
    await first.client.refusedAnswer('FETCH_KEY', withoutIndex, 'NO_KEY_INDEX');
    const { client, log } = await localLog(t);
    const withoutLog = await startWaiting(t, client, following(log, 'a', 0n));
    await client.ok('DELETE_LOG', { log });
    await client.refusedAnswer('FETCH_KEY', withoutLog, ['LOG_NOT_FOUND', 'LOG_CHANGED']);
  },
);

const notFollowing = define(
  'not-following',
  'LAST cannot wait, and neither does a request on a connection without the feature.',
  'FOLLOW-7 FOLLOW-9',
  { kills: ['request-zero:FETCH_KEY.flags', 'always-active:follow-key'] },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a');
    const last = { ...following(log, 'a', 0n), flags: LAST };
    await client.refused('FETCH_KEY', last, 'INVALID_ARGUMENT', { field: 'max_wait_ms' });
    t.equal((await client.ok('FETCH_KEY', following(log, 'b', 0n, 0))).records, [], 'with max_wait_ms 0');
    await client.ok('FETCH_KEY', { ...following(log, 'a', 0n, 0), flags: LAST });
    const older = await t.ready({ hello: { minor: 1, features: FEATURE_BITS.keys } });
    t.equal((await older.ok('FETCH_KEY', following(log, 'b', 0n))).records, [], 'without the feature');
  },
);

const many = define(
  'many',
  '256 requests wait on a connection beside 256 FETCHes, and each gets the record of its own key.',
  'FOLLOW-1 FOLLOW-8',
  { kills: ['key-waits-share-limit'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const keys = Array.from({ length: 256 }, (_, i) => `k${i}`);
    const idle = { log: await t.log(client), from: FROM.next, min_bytes: 1, max_wait_ms: LONGEST_WAIT_MS };
    const fetches = keys.map(() => client.request('FETCH', idle));
    const ids = keys.map((key) => client.request('FETCH_KEY', following(log, key, 0n)));
    await client.barrier();
    await client.ok('PRODUCE', put(log, keyedBatch(...keys)));
    for (const [i, id] of ids.entries()) t.equal(await offsetsOf(client, id), [BigInt(i)], `the key k${i}`);
    notAnswered(t, client, fetches.at(-1)!, 'a FETCH at the end of another log');
  },
);

const trims = define(
  'trims',
  'A trim of other keys does not fail a wait, and a trim of an unread record of the key is reported.',
  'FOLLOW-10 FOLLOW-11',
  { kills: ['key-wait-fails-at-trim', 'srv:key-wait-from-none-fails-at-trim', 'accept:OFFSET_OUT_OF_RANGE'] },
  async (t) => {
    const { client, log } = await localLog(t);
    const ids = [];
    for (const from of [0n, NONE]) ids.push(await startWaiting(t, client, following(log, 'a', from)));
    await client.ok('PRODUCE', put(log, keyedBatch('b')));
    await client.ok('TRIM', { log, offset: 1n });
    await client.ok('PRODUCE', put(log, keyedBatch('a')));
    for (const id of ids) {
      let page = (await client.okAnswer('FETCH_KEY', id)).fields;
      if (page.records.length === 0)
        page = await client.ok('FETCH_KEY', following(log, 'a', page.next_offset));
      t.equal(page.records[0]?.offset, 1n, 'the offset of the record after the trim');
    }
    await client.ok('PRODUCE', put(log, keyedBatch('a')));
    await client.ok('TRIM', { log, offset: 2n });
    for (const from of [NONE, 1n, 4n])
      await client.refused('FETCH_KEY', following(log, 'a', from), 'OFFSET_OUT_OF_RANGE');
  },
);

export const followKeyCases = [
  wakes,
  everyWaiter,
  busyLog,
  shutdown,
  expires,
  interrupted,
  removed,
  notFollowing,
  many,
  trims,
];
