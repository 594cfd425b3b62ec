// docs/protocol/idempotency.md: APPEND_ONCE and SET_KEY_WINDOW.
import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { batchOf, buildBatch } from '../wire/batch.ts';
import { tlv } from '../wire/codec.ts';
import type { InputOf } from '../wire/layouts.ts';
import { CRITICAL, NONE } from '../wire/layouts.ts';
import { RECEIPT_FLAGS } from '../wire/names.ts';
import { expectDuplicate, expectStored } from './appends/checks.ts';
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
  t.equalFlags(RECEIPT_FLAGS, answer.flags, flags, 'the flags');
  t.equal(answer.base_offset, BigInt(offset), 'base_offset');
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
    expectStored(t, first, 1, 'the first request');
    await produce(client, log, 'between');
    const other = await featured(t);
    expectDuplicate(t, await other.ok(OP, request), first, 'the repeat');
    await other.refused(OP, keyed(log, 'k', 'a', 'c'), REUSED);
    expectDuplicate(t, await other.ok(OP, request), first, 'a repeat after a refusal');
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
  'The TLV replaces the default fingerprint, which ignores the producer fields.',
  'KEY-6 KEY-7',
  { kills: [`accept:${REUSED}`, 'strip:fingerprint', 'srv:fingerprint-covers-producer'] },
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
    const ext = [tlv(4, Buffer.alloc(16))];
    const receipt = await client.ok(OP, { ...keyed(log, 'own', 'a'), ext });
    expectDuplicate(
      t,
      await client.ok(OP, { ...keyed(log, 'own', 'b', 'c'), ext }),
      receipt,
      'a longer batch with the same TLV',
    );
    await client.refused(OP, keyed(log, 'own', 'a'), REUSED);
    await client.refused(OP, { ...keyed(log, 'own', 'a'), ext: own(Buffer.alloc(16).fill(1, 15)) }, REUSED);
    await client.refused(OP, { ...first, ext: own(Buffer.alloc(15)) }, 'INVALID_ARGUMENT');
  },
);

const defaultFingerprint = define(
  'default-fingerprint',
  'The default fingerprint covers client_time, key, headers and compression.',
  'KEY-15',
  { kills: ['srv:fingerprint-skips-client-time'] },
  async (t) => {
    const { client, log } = await begin(t);
    const request = keyed(log, 'k', 'a');
    await client.ok(OP, request);
    for (const change of [{ time: 1n }, { key: 'a' }, { headers: [['h', '1']] }] as const) {
      await client.refused(
        OP,
        { ...request, batch: buildBatch({ records: [{ value: 'a', ...change }] }) },
        REUSED,
      );
    }
    await client.refused(
      OP,
      { ...request, batch: buildBatch({ records: [{ value: 'a' }], compression: 1 }) },
      REUSED,
    );
  },
);

const distinctKeys = define(
  'distinct-keys',
  'Equal batches under similar keys are all stored.',
  'KEY-1',
  { kills: ['idempotency-key-as-text'] },
  async (t) => {
    const { client, log } = await begin(t);
    const long = 'k'.repeat(255);
    for (const [i, key] of ['k', 'K', 'k ', 'k\0', '\xfe', '\xff', `${long}1`, `${long}2`].entries()) {
      const request = { log, idempotency_key: Buffer.from(key, 'latin1'), batch: batchOf('a') };
      expectStored(t, await client.ok(OP, request), i, 'a request with a new key');
    }
  },
);

const manyKeys = define(
  'many-keys',
  'A log still remembers a key after 10,500 newer ones.',
  'KEY-11',
  { slow: true, kills: ['srv:few-idempotency-keys'] },
  async (t) => {
    const { client, log } = await begin(t);
    const first = await client.ok(OP, keyed(log, 'oldest', 'a'));
    for (let from = 0; from < 10_500; from += 500) {
      const ids = Array.from({ length: 500 }, (_, i) => client.request(OP, keyed(log, `${from + i}`, 'a')));
      for (const id of ids) await client.okAnswer(OP, id);
    }
    expectDuplicate(
      t,
      await client.ok(OP, keyed(log, 'oldest', 'a')),
      first,
      'a repeat of the oldest request',
    );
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
    await client.refused(OP, { ...first, fence: 5n }, 'FENCED', { fence: 0n });
    await lands(t, client, first, 0, 0);
    await client.ok('FENCE', { log, token: 5n });
    await lands(t, client, first, 0, 1);
    await client.refused(OP, keyed(log, 'first', 'b'), REUSED);
    const second = { ...keyed(log, 'second', 'b'), expected_offset: 0n };
    await client.refused(OP, second, 'FENCED', { fence: 5n });
    await client.refused(OP, { ...second, fence: 6n }, 'FENCED', { fence: 5n });
    await client.refused(OP, { ...second, fence: 5n, expected_offset: 2n }, 'OFFSET_MISMATCH');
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
  'A key outlives its records, and a shorter or longer window applies to existing keys.',
  'KEY-11 KEY-12 KEY-16',
  { slow: true, kills: ['srv:keys-trimmed', 'srv:keys-for-ever', 'srv:window-only-for-new-keys'] },
  async (t) => {
    const { client, log } = await begin(t);
    const request = keyed(log, 'k', 'a');
    await lands(t, client, request, 0, 0);
    await client.ok('TRIM', { log, offset: 1n });
    const extended = await t.log(client);
    await client.ok('SET_KEY_WINDOW', { log: extended, window_ms: 1_000n });
    const startedMs = performance.now();
    await client.ok(OP, keyed(extended, 'k', 'a'));
    await client.ok('SET_KEY_WINDOW', { log: extended, window_ms: 2_592_000_000n });
    const wasExtendedInTime = performance.now() - startedMs < 900;
    await delay(1_100);
    await lands(t, client, request, 0, 1);
    await client.ok('SET_KEY_WINDOW', { log, window_ms: 1_000n });
    await lands(t, client, request, 1, 0);
    if (wasExtendedInTime) await lands(t, client, keyed(extended, 'k', 'a'), 0, 1);
  },
);

const expiry = define(
  'expiry',
  'A key expires on time although it is repeated, and a longer window does not revive it.',
  'KEY-11 KEY-16 KEY-17',
  {
    slow: true,
    kills: [
      'key-window-halved',
      'key-window-rounded-down',
      'srv:repeat-restarts-window',
      'srv:longer-window-revives-keys',
    ],
  },
  async (t) => {
    const { client, log } = await begin(t);
    const idle = await t.log(client);
    const windowMs = 2_900;
    for (const name of [idle, log]) {
      await client.ok('SET_KEY_WINDOW', { log: name, window_ms: BigInt(windowMs) });
      await client.ok(OP, keyed(name, 'older', 'a'));
    }
    const request = keyed(log, 'k', 'a');
    const sentMs = performance.now();
    let receipt = await client.ok(OP, request);
    const deadlineMs = performance.now() + windowMs + t.ms(1_000);
    let repeatedMs = 0;
    do {
      t.ok(repeatedMs < deadlineMs, `the key expires after ${windowMs} ms`, 'DUPLICATE');
      await delay(100);
      repeatedMs = performance.now();
      receipt = await client.ok(OP, request);
    } while (receipt.flags === RECEIPT_FLAGS.duplicate);
    const keptMs = Math.round(performance.now() - sentMs);
    t.ok(keptMs >= windowMs * 0.95, `the key is kept for ${windowMs} ms`, `${keptMs} ms`);
    const repeat = await client.ok(OP, request);
    if (performance.now() - repeatedMs < windowMs * 0.95)
      expectDuplicate(t, repeat, receipt, "a repeat in the key's second window");
    await client.ok(OP, keyed(log, 'older', 'another value'));
    await client.ok('SET_KEY_WINDOW', { log: idle, window_ms: 600_000n });
    expectStored(
      t,
      await client.ok(OP, keyed(idle, 'older', 'a')),
      1,
      'a request whose key expired under the previous window',
    );
  },
);

const killed = define(
  'killed',
  'After a kill under load, repeating every request leaves each record once.',
  'KEY-13',
  { exclusive: true, needs: ['hook:kill', 'hook:start'], kills: ['srv:keys-in-memory'] },
  async (t) => {
    const { client, log } = await begin(t);
    const texts = Array.from({ length: 400 }, (_, i) => `${1000 + i}`);
    const sendAll = (over: Client): number[] => texts.map((text) => over.request(OP, keyed(log, text, text)));
    const trimmed = await t.log(client);
    const request = { ...keyed(trimmed, 'k', 'a', 'b'), ext: [tlv(4, Buffer.alloc(16, 7))] };
    const first = await client.ok(OP, request);
    await client.ok('TRIM', { log: trimmed, offset: 2n });
    const expectRemembered = async (over: Client): Promise<void> => {
      expectDuplicate(t, await over.ok(OP, request), first, 'a repeat after a trim and a restart');
      await over.refused(OP, { ...request, ext: [] }, REUSED);
    };
    await client.okAnswer(OP, sendAll(client)[20]!);
    await t.restart('kill');
    const after = await featured(t);
    for (const id of sendAll(after)) await after.okAnswer(OP, id);
    t.equal((await values(after, log)).sort(), texts, 'the records');
    await expectRemembered(after);
    if (!t.target.hooks.has('stop')) return;
    await t.restart('stop');
    await expectRemembered(await featured(t));
  },
);

const newLeader = clusterCase(
  'idempotency-keys',
  'A key that came through one follower is known at every node after the leader has died.',
  'KEY-14',
  {
    needs: ['feature:idempotency', 'hook:kill', 'hook:start'],
    exclusive: true,
    kills: ['srv:keys-in-memory'],
  },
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
  defaultFingerprint,
  distinctKeys,
  manyKeys,
  order,
  vectors,
  window,
  expiry,
  killed,
  newLeader,
];
