// docs/protocol/origin.md: APPEND_ORIGIN.
import { area } from '../engine/case.ts';
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { batchOf, buildBatch } from '../wire/batch.ts';
import { tlv, u64 } from '../wire/codec.ts';
import { CRITICAL, NONE, U64_MAX } from '../wire/layouts.ts';
import type { InputOf } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { describe, holds, logUid, produce, values } from './help.ts';
import { playFeatureRows } from './vectors.ts';

const define = area('origin', 'origin');
const OP = 'APPEND_ORIGIN';
const origin = 'edge';

type Append = InputOf<typeof OP>;

/** Moves the cursor of `edge`, with the check `at NEXT` and these values. */
function move(log: string, expected: bigint, next: bigint, ...texts: string[]): Append {
  const batch = texts.length === 0 ? Buffer.alloc(0) : batchOf(...texts);
  return { log, origin, expected, next, check: checkOf(next), batch };
}

function checkOf(next: bigint): Buffer {
  return Buffer.from(`at ${next}`);
}

async function cursorIs(
  t: Context,
  client: Client,
  log: string,
  wanted: bigint,
  name = origin,
): Promise<void> {
  const { cursor } = await client.ok(OP, { log, origin: name });
  t.equal(cursor, wanted, `the cursor of ${name}`);
}

async function begin(t: Context): Promise<{ client: Client; log: string }> {
  const client = await featured(t);
  return { client, log: await t.log(client) };
}

const moves = define(
  'moves',
  'Records, cursor and check are stored together, and the answer says where.',
  'ORIG-1 ORIG-5',
  {
    modes: true,
    kills: ['cursor', 'check', 'base_offset', 'next_offset', 'log_uid'].map((name) => `answer:${OP}.${name}`),
  },
  async (t) => {
    const { client, log } = await begin(t);
    const { log_uid } = await describe(client, log);
    await produce(client, log, 'before');
    const steps = [
      [move(log, NONE, 100n, 'a', 'b'), 1n, 3n],
      [move(log, 100n, 500n), 3n, 3n],
      [{ ...move(log, 500n, 500n), check: Buffer.of(0, 0xff) }, 3n, 3n],
      [move(log, 500n, 501n, 'c'), 3n, 4n],
      [{ ...move(log, 501n, U64_MAX), check: Buffer.alloc(0) }, 4n, 4n],
    ] as const;
    for (const [request, base_offset, next_offset] of steps) {
      const { ext: _ext, ...answer } = await client.ok(OP, request);
      t.equal(
        answer,
        { cursor: request.next, check: request.check, base_offset, next_offset, log_uid },
        'the response',
      );
      const { ext: _readExt, ...read } = await client.ok(OP, { log, origin });
      t.equal(read, { ...answer, base_offset: next_offset }, 'a read of the cursor');
    }
    await holds(t, client, log, ['before', 'a', 'b', 'c']);
  },
);

const mismatch = define(
  'mismatch',
  'Another expected cursor is refused with the stored one and its check, and nothing is stored.',
  'ORIG-2 ORIG-3',
  { kills: ['accept:CURSOR_MISMATCH', 'tlv:next_offset', 'tlv:check', 'no-tlv:check', 'srv:cursor-ignored'] },
  async (t) => {
    const { client, log } = await begin(t);
    const { tlvs } = await client.refused(OP, move(log, 0n, 1n, 'x'), 'CURSOR_MISMATCH');
    t.ok(tlvs.next_offset === undefined && tlvs.check === undefined, 'no cursor in the refusal', tlvs);
    await client.ok(OP, move(log, NONE, 2n, 'a', 'b'));
    const stored = { next_offset: 2n, check: checkOf(2n) };
    for (const expected of [NONE, 0n, 1n, 3n]) {
      await client.refused(OP, move(log, expected, 9n, 'x'), 'CURSOR_MISMATCH', stored);
      await client.refused(OP, move(log, expected, 9n), 'CURSOR_MISMATCH', stored);
    }
    const zero = { log, origin: 'zero', next: 0n };
    await client.ok(OP, zero);
    await client.refused(OP, zero, 'CURSOR_MISMATCH', { next_offset: 0n, check: Buffer.alloc(0) });
    await cursorIs(t, client, log, 0n, 'zero');
    await holds(t, client, log, ['a', 'b']);
  },
);

const pipelined = define(
  'pipelined',
  'Requests in one write are judged in order, against what is not committed yet.',
  'ORIG-4',
  { kills: ['status:CURSOR_MISMATCH', 'srv:cursor-ignored', 'srv:cursor-vs-committed'] },
  async (t) => {
    const { client, log } = await begin(t);
    const texts = Array.from({ length: 30 }, (_, i) => `record ${i}`);
    const requests = texts.map((text, i) => move(log, i === 0 ? NONE : BigInt(i), BigInt(i + 1), text));
    const twice = requests.flatMap((request) => [request, request]);
    client.conn.write(
      Buffer.concat(twice.map((request, i) => client.bytesOf(OP, request, { id: 1000 + i }))),
    );
    for (const [i, { next }] of requests.entries()) {
      await client.okAnswer(OP, 1000 + 2 * i);
      await client.refusedAnswer(OP, 1001 + 2 * i, 'CURSOR_MISMATCH', { next_offset: next! });
    }
    await holds(t, client, log, texts);
  },
);

const rivals = define(
  'rivals',
  'Senders that cut one stream differently, and race, store each record once and in order.',
  'ORIG-1 ORIG-2 ORIG-4',
  { kills: ['srv:cursor-ignored'] },
  async (t) => {
    const { client, log } = await begin(t);
    const texts = Array.from({ length: 40 }, (_, i) => `record ${i}`);
    await client.ok(OP, move(log, NONE, 0n));
    const send = async (size: number): Promise<void> => {
      const sender = await featured(t);
      for (let at = 0; at < texts.length;) {
        const some = texts.slice(at, at + size);
        const { error } = await sender.call(OP, move(log, BigInt(at), BigInt(at + some.length), ...some));
        const next = error === null ? at + some.length : Number(error.tlvs.next_offset ?? 0);
        t.ok(next > at, 'OK, or CURSOR_MISMATCH with a later cursor', error);
        at = next;
      }
    };
    await Promise.all([1, 3, 7].map(send));
    await holds(t, client, log, texts);
  },
);

const asks = define(
  'asks',
  'With next NONE the cursor is told and stays; each log and origin has its own.',
  'ORIG-6 ORIG-7',
  { kills: [`answer:${OP}.cursor`, `answer:${OP}.check`, `stale:${OP}`] },
  async (t) => {
    const { client, log } = await begin(t);
    const other = await t.log(client);
    await cursorIs(t, client, log, NONE);
    await client.ok(OP, move(log, NONE, 7n, 'a'));
    const { cursor, check } = await client.ok(OP, { log, origin, expected: 3n, check: Buffer.from('other') });
    t.equal([cursor, check], [7n, checkOf(7n)], 'cursor and check');
    await client.refused(OP, move(log, NONE, 1n), 'CURSOR_MISMATCH', { next_offset: 7n, check: checkOf(7n) });
    await cursorIs(t, client, log, 7n);
    await cursorIs(t, client, log, NONE, 'Edge');
    await cursorIs(t, client, other, NONE);
  },
);

const producerFields = define(
  'producer-fields',
  'The producer fields of the batch are ignored.',
  'ORIG-8',
  { kills: ['srv:origin-checks-producer'] },
  async (t) => {
    const { client, log } = await begin(t);
    const batch = buildBatch({ records: [{ value: 'a' }], producer: { id: 77n, epoch: 3, seq: 9n } });
    await client.ok(OP, { ...move(log, NONE, 1n), batch });
    await client.ok(OP, { ...move(log, 1n, 2n), batch });
    await holds(t, client, log, ['a', 'a']);
  },
);

const order = define(
  'order-of-refusals',
  'Payload, log, log_uid, batch, durability, cursor and fence are judged in this order.',
  'ORIG-9 ORIG-12',
  { kills: ['accept:CORRUPT_BATCH', 'status:LOG_CHANGED', 'strip:log_uid', 'accept:FENCED', 'tlv:field'] },
  async (t) => {
    const { client, log } = await begin(t);
    const soft = await t.log(client, { durability: 2, replication: 1, interval_ms: 1000 });
    const broken = batchOf('x');
    broken[broken.length - 1]! ^= 1;
    const fence = tlv(CRITICAL | 4, u64(5n));
    const wrong = { ...move(log, 3n, 4n), batch: broken, ext: [logUid(Buffer.alloc(16, 1)), fence] };
    await client.refused(OP, { ...wrong, log: t.name(), next: 2n }, 'INVALID_ARGUMENT', { field: 'next' });
    await client.refused(OP, { ...wrong, log: t.name() }, 'LOG_NOT_FOUND');
    await client.refused(OP, wrong, 'LOG_CHANGED');
    await client.refused(OP, { ...wrong, log: soft, ext: [fence] }, 'CORRUPT_BATCH');
    await client.refused(OP, move(soft, 3n, 4n, 'x'), 'INVALID_ARGUMENT', { field: 'log' });
    const inMemory = await t.log(client, { durability: 3 });
    await client.refused(OP, move(inMemory, NONE, 4n), 'INVALID_ARGUMENT', { field: 'log' });
    await client.refused(OP, { ...move(log, 3n, 4n, 'x'), ext: [fence] }, 'CURSOR_MISMATCH');
    await client.refused(OP, { ...move(log, NONE, 4n, 'x'), ext: [fence] }, 'FENCED');
    await cursorIs(t, client, log, NONE);
    await holds(t, client, log, []);
  },
);

const fenced = define(
  'fenced',
  'On a fenced log, a batch needs the current token, and a request without a batch needs none.',
  'ORIG-9',
  { needs: ['feature:conditional'], kills: ['strip:fence', 'accept:FENCED', 'srv:fence-stops-cursor'] },
  async (t) => {
    const { client, log } = await begin(t);
    const token = (value: bigint) => [tlv(CRITICAL | 4, u64(value))];
    await client.ok('FENCE', { log, token: 5n });
    const request = move(log, NONE, 1n, 'a');
    for (const ext of [[], token(4n), token(6n)])
      await client.refused(OP, { ...request, ext }, 'FENCED', { fence: 5n });
    await client.ok(OP, { ...request, ext: token(5n) });
    await client.refused(OP, request, 'CURSOR_MISMATCH');
    await client.ok(OP, move(log, 1n, 2n));
    await cursorIs(t, client, log, 2n);
  },
);

const vectors = define(
  'bad-payloads',
  'Every bad APPEND_ORIGIN of the vectors gets its error and field; the longest origin and check are taken.',
  'ORIG-10 ORIG-11',
  { kills: ['accept:INVALID_ARGUMENT', 'tlv:field'] },
  async (t) => {
    const { client, log } = await begin(t);
    await client.ok(OP, { ...move(log, NONE, 5n), origin: '~'.repeat(256), check: Buffer.alloc(64) });
    await client.refused(OP, move(log, 5n, 4n), 'INVALID_ARGUMENT', { field: 'next' });
    for (const next of [5n, NONE])
      await client.refused(OP, move(log, 5n, next, 'a'), 'INVALID_ARGUMENT', { field: 'next' });
    await client.ok(OP, { ...move(log, NONE, 0n, 'a'), origin: '!$/' });
    for (const name of ['$a', 'a b', 'a\x7f', 'a\n', 'é'])
      await client.refused(OP, { log, origin: name }, 'INVALID_ARGUMENT', { field: 'origin' });
    await playFeatureRows(t, client, 'origin');
  },
);

const trimmed = define(
  'trimmed',
  'A cursor outlives its records.',
  'ORIG-13',
  { kills: ['srv:cursors-trimmed'] },
  async (t) => {
    const { client, log } = await begin(t);
    await client.ok(OP, move(log, NONE, 2n, 'a', 'b'));
    await client.ok('TRIM', { log, offset: 2n });
    await cursorIs(t, client, log, 2n);
  },
);

const many = define(
  'ten-thousand',
  'The 10,000 origins that were moved last are kept.',
  'ORIG-15',
  { slow: true, kills: ['srv:few-origins', 'srv:origins-evicted-by-creation'] },
  async (t) => {
    const { client, log } = await begin(t);
    const first = (n: number): Append => ({ log, origin: `origin-${n}`, next: 1n });
    for (let from = 0; from < 10_000; from += 500) {
      const ids = Array.from({ length: 500 }, (_, i) => client.request(OP, first(from + i)));
      for (const id of ids) await client.okAnswer(OP, id);
    }
    await client.ok(OP, { ...first(0), expected: 1n, next: 2n });
    await client.ok(OP, first(10_000));
    await cursorIs(t, client, log, 2n, 'origin-0');
    await cursorIs(t, client, log, 1n, 'origin-2');
  },
);

const killed = define(
  'killed',
  'After a kill under load the cursor says exactly which records are there, and none that was acked is missing.',
  'ORIG-14',
  { exclusive: true, needs: ['hook:kill', 'hook:start'], kills: ['srv:cursors-in-memory'] },
  async (t) => {
    const { client, log } = await begin(t);
    await client.ok(OP, move(log, NONE, 0n));
    const trimmedLog = await t.log(client);
    const moved = [
      move(trimmedLog, NONE, 7n, 'a'),
      { ...move(trimmedLog, NONE, 9n), origin: 'without-batch' },
    ];
    await client.ok(OP, moved[0]);
    await client.ok('TRIM', { log: trimmedLog, offset: 1n });
    await client.ok(OP, moved[1]);
    const expectKept = async (over: Client): Promise<void> => {
      for (const request of moved)
        await over.refused(OP, request, 'CURSOR_MISMATCH', {
          next_offset: request.next!,
          check: request.check!,
        });
    };
    const ids = Array.from({ length: 400 }, (_, i) =>
      client.request(OP, move(log, BigInt(i), BigInt(i + 1), `${i}`)),
    );
    await client.okAnswer(OP, ids[20]!);
    await t.restart('kill');
    const after = await featured(t);
    const stored = await values(after, log);
    t.ok(stored.length > 20, 'all acked records', `${stored.length} records`);
    t.equal(stored, Array.from(stored.keys(), String), 'the records');
    await cursorIs(t, after, log, BigInt(stored.length));
    await expectKept(after);
    if (!t.target.hooks.has('stop')) return;
    await t.restart('stop');
    await expectKept(await featured(t));
  },
);

export const originCases = [
  moves,
  mismatch,
  pipelined,
  rivals,
  asks,
  producerFields,
  order,
  fenced,
  vectors,
  trimmed,
  many,
  killed,
];
