// docs/protocol-idempotency.md: APPEND_ONCE and SET_KEY_WINDOW.
import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { batchOf, buildBatch } from '../wire/batch.ts';
import { tlv } from '../wire/codec.ts';
import type { InputOf } from '../wire/layouts.ts';
import { CRITICAL, NONE } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { holds, produce, values } from './help.ts';
import { clusterCase } from './nodes.ts';
import { playFeatureRows } from './vectors.ts';

const define = area('idempotency', 'idempotency');
const OP = 'APPEND_ONCE';
const REUSED = 'IDEMPOTENCY_KEY_REUSED';
const BATCH_HEADER_SIZE = 72;

type Append = InputOf<typeof OP>;

function keyed(log: string, key: string, ...texts: string[]): Append {
  return { log, idempotency_key: Buffer.from(key), expected_offset: NONE, batch: batchOf(...texts) };
}

async function begin(t: Context): Promise<{ client: Client; log: string }> {
  const client = await featured(t);
  return { client, log: await t.log(client) };
}

async function lands(
  t: Context,
  client: Client,
  request: Append,
  offset: number,
  flags: 0 | 1,
): Promise<void> {
  const answer = await client.ok(OP, request);
  t.equal([answer.base_offset, answer.flags], [BigInt(offset), flags], 'base_offset and flags');
}

const repeats = define(
  'repeats',
  'A repeat on any connection gets the first answer, another request is refused, and each log has its own keys.',
  'KEY-1 KEY-2 KEY-3 KEY-5',
  {
    modes: true,
    kills: [`answer:${OP}.base_offset`, `answer:${OP}.flags`, `accept:${REUSED}`, 'srv:keys-ignored'],
  },
  async (t) => {
    const { client, log } = await begin(t);
    await produce(client, log, 'before');
    const request = keyed(log, 'k', 'a', 'b');
    const first = await client.ok(OP, request);
    t.equal([first.base_offset, first.next_offset, first.flags], [1n, 3n, 0], 'the first answer');
    await produce(client, log, 'between');
    const other = await featured(t);
    const { base_offset, next_offset, append_time, flags } = await other.ok(OP, request);
    t.equal([base_offset, next_offset, append_time, flags], [1n, 3n, first.append_time, 1], 'the repeat');
    await other.refused(OP, keyed(log, 'k', 'a', 'c'), REUSED);
    await holds(t, client, log, ['before', 'a', 'b', 'between']);
    await lands(t, client, keyed(await t.log(client), 'k', 'x'), 0, 0);
  },
);

const together = define(
  'together',
  'Of equal requests in one write, one is stored.',
  'KEY-4',
  { kills: ['srv:keys-ignored', 'srv:keys-vs-committed'] },
  async (t) => {
    const { client, log } = await begin(t);
    const ids = Array.from({ length: 20 }, (_, i) => 1000 + i);
    client.conn.write(Buffer.concat(ids.map((id) => client.bytesOf(OP, keyed(log, 'k', 'a'), { id }))));
    let duplicates = 0;
    for (const id of ids) duplicates += (await client.okAnswer(OP, id)).fields!.flags;
    t.equal(duplicates, ids.length - 1, 'the answers with DUPLICATE');
    await holds(t, client, log, ['a']);
  },
);

const fingerprints = define(
  'fingerprints',
  'The body of the batch tells a repeat, or else the fingerprint that the sender gives.',
  'KEY-6 KEY-7',
  { kills: [`accept:${REUSED}`, 'srv:keys-ignored'] },
  async (t) => {
    const { client, log } = await begin(t);
    const first = keyed(log, 'k', 'a');
    const body = first.batch!.subarray(BATCH_HEADER_SIZE);
    const own = (fingerprint: Buffer) => [tlv(CRITICAL | 4, fingerprint.subarray(0, 16))];
    const batch = buildBatch({
      records: [{ value: Buffer.from('a') }],
      producer: { id: 77n, epoch: 3, seq: 9n },
    });
    await lands(t, client, { ...first, batch }, 0, 0);
    await lands(t, client, first, 0, 1);
    await lands(
      t,
      client,
      { ...keyed(log, 'k', 'b'), ext: own(createHash('sha256').update(body).digest()) },
      0,
      1,
    );
    await client.refused(OP, { ...first, ext: own(Buffer.alloc(16)) }, REUSED);
  },
);

const order = define(
  'order',
  'The key comes before fence and offset, and a refused request leaves no key.',
  'KEY-8',
  { needs: ['feature:conditional'], kills: ['accept:FENCED', 'accept:OFFSET_MISMATCH', 'srv:keys-ignored'] },
  async (t) => {
    const { client, log } = await begin(t);
    const first = { ...keyed(log, 'first', 'a'), expected_offset: 0n };
    await lands(t, client, first, 0, 0);
    await client.ok('FENCE', { log, token: 5n });
    await lands(t, client, first, 0, 1);
    await client.refused(OP, keyed(log, 'first', 'b'), REUSED);
    const second = { ...keyed(log, 'second', 'b'), expected_offset: 0n };
    await client.refused(OP, second, 'FENCED', { fence: 5n });
    await client.refused(OP, { ...second, fence: 5n }, 'OFFSET_MISMATCH', { next_offset: 1n });
    await client.refused(OP, { ...first, batch: first.batch!.subarray(0, -1) }, 'CORRUPT_BATCH');
    await lands(t, client, { ...keyed(log, 'second', 'c'), fence: 5n }, 1, 0);
  },
);

const vectors = define(
  'vectors',
  'Keys and windows outside their ranges are refused with their field.',
  'KEY-9 KEY-10',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field'] },
  async (t) => {
    const { client, log } = await begin(t);
    await lands(t, client, keyed(log, '~'.repeat(256), 'a'), 0, 0);
    await client.ok('SET_KEY_WINDOW', { log, window_ms: 2_592_000_000n });
    await playFeatureRows(t, client, 'idempotency');
  },
);

const window = define(
  'window',
  'A key outlives its records, and goes when its window has passed.',
  'KEY-11 KEY-12',
  { kills: ['srv:keys-ignored', 'srv:keys-for-ever'] },
  async (t) => {
    const { client, log } = await begin(t);
    const request = keyed(log, 'k', 'a');
    await lands(t, client, request, 0, 0);
    await client.ok('TRIM', { log, offset: 1n });
    await delay(1_100);
    await lands(t, client, request, 0, 1);
    await client.ok('SET_KEY_WINDOW', { log, window_ms: 1_000n });
    await lands(t, client, request, 1, 0);
  },
);

const killed = define(
  'killed',
  'After a kill under load, repeating every request leaves each record once.',
  'KEY-13',
  { exclusive: true, needs: ['hook:kill', 'hook:start'], kills: [`swallow:${OP}`, 'srv:keys-ignored'] },
  async (t) => {
    const { client, log } = await begin(t);
    const texts = Array.from({ length: 400 }, (_, i) => `${1000 + i}`);
    const sendAll = (over: Client): number[] => texts.map((text) => over.request(OP, keyed(log, text, text)));
    await client.okAnswer(OP, sendAll(client)[20]!);
    await t.restart('kill');
    const after = await featured(t);
    for (const id of sendAll(after)) await after.okAnswer(OP, id);
    t.equal((await values(after, log)).sort(), texts, 'the records');
  },
);

const newLeader = clusterCase(
  'idempotency-keys',
  'A key that came through one follower is known at every node after the leader has died.',
  'KEY-14',
  { needs: ['feature:idempotency', 'hook:kill', 'hook:start'], exclusive: true, kills: [`swallow:${OP}`] },
  async (t, nodes) => {
    const { log, leader, others } = await nodes.log();
    const request = keyed(log, 'k', 'a');
    await lands(t, await featured(t, { endpoint: others[0]! }), request, 0, 0);
    await nodes.end(leader, 'kill');
    await nodes.led(log);
    for (const endpoint of others) await lands(t, await featured(t, { endpoint }), request, 0, 1);
  },
);

export const idempotencyKeyCases = [
  repeats,
  together,
  fingerprints,
  order,
  vectors,
  window,
  killed,
  newLeader,
];
