// docs/protocol/keys.md: APPEND_IF and its retries.
import { area } from '../../engine/case.ts';
import { buildBatch } from '../../wire/batch.ts';
import { FEATURE_BITS, U64_MAX } from '../../wire/layouts.ts';
import { expectDuplicate, expectStored } from '../appends/checks.ts';
import { featured } from '../featured.ts';
import { committedEnd, initProducer, put, readAll } from '../help.ts';
import { appendIf, indexedLog, keyedBatch } from './indexed-log.ts';

const define = area('keys', 'keys');
const defineIdCheck = area('append-id-check', 'append-id-check', ['feature:keys']);
const OP = 'APPEND_IF';
const CONDITIONAL_PRODUCER = 2n ** 53n - 3n;

const conditions = define(
  'conditions',
  'A batch is stored only if no key has changed, and a refusal names the earliest conflict.',
  'INDEX-9 INDEX-10',
  {
    kills: [
      'accept:KEY_CHANGED',
      'tlv:conflict',
      'only-first-condition',
      'srv:since-exclusive',
      'srv:conflict-of-first-condition',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'a', 'b');
    await client.ok('PRODUCE', put(log, keyedBatch('c', 'a', 'a', 'c')));
    const conflicts: [since: Record<string, number>, condition: number, offset: bigint][] = [
      [{ a: 0 }, 0, 0n],
      [{ a: 1 }, 0, 3n],
      [{ a: 4 }, 0, 4n],
      [{ a: 1, b: 0 }, 1, 1n],
      [{ b: 0, a: 1 }, 0, 1n],
      [{ unused: 0, a: 6, c: 3 }, 2, 5n],
    ];
    for (const [since, condition, offset] of conflicts) {
      await client.refused(OP, appendIf(log, since, 7), 'KEY_CHANGED', { conflict: { condition, offset } });
    }
    expectStored(
      t,
      await client.ok(OP, appendIf(log, { a: 5, b: 2, unused: 0 }, 7)),
      6,
      'an append whose conditions hold',
    );
    expectStored(
      t,
      await client.ok(OP, appendIf(log, { unused: 0 })),
      7,
      'an append to a key that had only a condition',
    );
  },
);

const race = define(
  'race',
  'Of concurrent appends with the same condition, exactly one is stored.',
  'INDEX-9',
  { kills: ['srv:conditions-vs-committed'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const clients = [client, await featured(t)];
    for (let round = 0; round < 5; round++) {
      const responses = clients.flatMap((sender, i) => {
        const ids = [1, 2, 3].map((n) => 1_000 * (round + 1) + 10 * i + n);
        sender.conn.write(
          Buffer.concat(ids.map((id) => sender.bytesOf(OP, appendIf(log, { a: round }, id), { id }))),
        );
        return ids.map((id) => sender.answer(OP, id));
      });
      const statuses = (await Promise.all(responses)).map(({ status }) => status);
      t.equal(
        statuses.sort(),
        [...Array(5).fill('KEY_CHANGED'), 'OK'],
        'the results of six competing appends',
      );
    }
    t.equal(await committedEnd(client, log), 5n, 'committed_end');
  },
);

const withoutId = define(
  'without-id',
  'A conflicting append with append_id 0 is refused, even if it repeats an earlier one.',
  'INDEX-10 INDEX-11',
  { kills: ['srv:append-id-zero-is-an-id'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    await client.ok(OP, appendIf(log, { a: 0 }));
    await client.ok(OP, appendIf(log, { b: 0 }, 7));
    for (const sender of [client, await t.ready({ hello: { minor: 1, features: FEATURE_BITS.keys } })]) {
      await sender.refused(OP, appendIf(log, { a: 0 }), 'KEY_CHANGED');
      await sender.refused(OP, appendIf(log, { a: 0 }, 7), 'KEY_CHANGED');
      await sender.refused(OP, appendIf(log, { b: 0 }), 'KEY_CHANGED');
    }
    t.equal(await committedEnd(client, log), 2n, 'committed_end');
  },
);

const retries = define(
  'retries',
  'A retry gets the first receipt, and only the earliest conflict decides what is a retry.',
  'INDEX-11 INDEX-28',
  {
    kills: [
      'answer:APPEND_IF.flags',
      'srv:retry-offset-of-record',
      'srv:any-seq-is-an-append-id',
      'append-id-32-bits',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t, 'c');
    const request = { ...appendIf(log, { a: 0, b: 0 }, 7), batch: keyedBatch(null, 'b', 'a') };
    const first = await client.ok(OP, request);
    expectStored(t, first, 1, 'the first attempt');
    await client.ok(OP, appendIf(log, { a: 4 }, 8));
    for (const id of [8, 2 ** 32 + 7]) await client.refused(OP, appendIf(log, { a: 0 }, id), 'KEY_CHANGED');
    await client.refused(OP, appendIf(log, { a: 0, c: 0 }, 7), 'KEY_CHANGED');
    expectStored(
      t,
      await client.ok(OP, appendIf(log, { a: 5 }, 7)),
      5,
      'an append with a used id whose condition holds',
    );
    // These appends would evict the id from a cache like a producer's window.
    await Promise.all(
      Array.from({ length: 150 }, (_, i) => client.ok(OP, appendIf(log, { [`k${i}`]: 0 }, 100 + i))),
    );
    expectDuplicate(t, await (await featured(t)).ok(OP, request), first, 'the retry');
    t.equal(await committedEnd(client, log), 156n, 'committed_end');
    const id = t.has('idempotence') ? (await initProducer(client, log)).producer_id : 0n;
    for (const seq of [0n, 1n]) {
      await client.ok(
        'PRODUCE',
        put(log, buildBatch({ records: [{ key: `seq${seq}` }], producer: { id, epoch: 0, seq } })),
      );
    }
    await client.refused(OP, appendIf(log, { seq1: 0 }, 1), 'KEY_CHANGED');
  },
);

const producerFields = define(
  'producer-fields',
  'The stored batch has the reserved producer_id, and the append_id as its seq.',
  'INDEX-29',
  { kills: ['srv:append-id-not-stored'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const batch = buildBatch({ records: [{ key: 'a' }], producer: { id: 77n, epoch: 3, seq: 9n } });
    const ids = [U64_MAX, 0n];
    for (const [a, append_id] of ids.entries())
      await client.ok(OP, { ...appendIf(log, { a }), append_id, batch });
    const stored = (await readAll(client, log)).map(({ producer }) => [producer.id, producer.seq]);
    t.equal(
      stored,
      ids.map((id) => [CONDITIONAL_PRODUCER, id]),
      'the producer_id and seq of each batch',
    );
  },
);

const coverage = define(
  'covered-keys',
  'Each key of the batch needs exactly one of at most 100 conditions.',
  'INDEX-13',
  { kills: ['srv:uncovered-key-accepted', 'srv:keyless-batch-accepted'] },
  async (t) => {
    const { client, log } = await indexedLog(t);
    for (const keys of [[null], ['b'], ['a', 'b'], ['a', ''], ['a', 'A', 'a']]) {
      await client.refused(
        OP,
        { ...appendIf(log, { a: 0 }), batch: keyedBatch(...keys) },
        'INVALID_ARGUMENT',
      );
    }
    const hundred = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`k${i}`, 0]));
    const request = { ...appendIf(log, hundred), batch: keyedBatch('k99', null, 'k99') };
    expectStored(t, await client.ok(OP, request), 0, 'an append with 100 conditions');
    await client.refused(OP, request, 'KEY_CHANGED', { conflict: { condition: 99, offset: 0n } });
    const repeated = ['a', 'b', 'c', 'b'].map((key, i) => ({ key: Buffer.from(key), since: BigInt(i) }));
    await client.refused(OP, { log, conditions: repeated, batch: keyedBatch('a') }, 'INVALID_ARGUMENT');
  },
);

const order = define(
  'order-of-refusals',
  'The batch, the index, the range, the conditions and the fence are checked in this order.',
  'INDEX-14 INDEX-31',
  {
    needs: ['feature:conditional'],
    kills: [
      'srv:fence-before-conditions',
      'srv:index-before-batch',
      'request-zero:APPEND_IF.fence',
      'accept:FENCED',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const plain = appendIf(await t.log(client), { a: 9 });
    await client.refused(OP, { ...plain, batch: keyedBatch('a').subarray(0, -1) }, 'CORRUPT_BATCH');
    await client.refused(OP, { ...plain, batch: keyedBatch('b') }, 'INVALID_ARGUMENT');
    await client.refused(OP, plain, 'NO_KEY_INDEX');
    const request = appendIf(log, { a: 0 }, 7);
    await client.refused(OP, { ...request, fence: 5n }, 'FENCED', { fence: 0n });
    const first = await client.ok(OP, request);
    await client.ok('FENCE', { log, token: 5n });
    expectDuplicate(t, await client.ok(OP, request), first, 'a retry on a fenced log');
    await client.refused(OP, appendIf(log, { a: 0, b: 9 }), 'OFFSET_OUT_OF_RANGE');
    await client.refused(OP, appendIf(log, { a: 0 }, 8), 'KEY_CHANGED');
    const next = appendIf(log, { a: 1 }, 9);
    for (const fence of [0n, 4n, 6n]) await client.refused(OP, { ...next, fence }, 'FENCED', { fence: 5n });
    expectStored(t, await client.ok(OP, { ...next, fence: 5n }), 1, 'an append with the current fence');
  },
);

const reusedId = defineIdCheck(
  'reused',
  'With the feature bit, a reused append_id is a retry only if the keys match at each position.',
  'REUSE-1 REUSE-2 INDEX-11',
  {
    kills: [
      'accept:IDEMPOTENCY_KEY_REUSED',
      'always-active:append-id-check',
      'srv:retry-compares-count',
      'srv:retry-compares-values',
    ],
  },
  async (t) => {
    const { client, log } = await indexedLog(t);
    const request = { ...appendIf(log, { a: 0, b: 0, '': 0 }, 7), batch: keyedBatch('a', 'b', null) };
    const first = await client.ok(OP, request);
    const older = await t.ready({ hello: { minor: 1, features: FEATURE_BITS.keys } });
    for (const keys of [
      ['a', 'b'],
      ['a', 'b', null, null],
      ['b', 'a', null],
      ['a', 'a', null],
      ['a', null, 'b'],
      ['a', 'b', ''],
    ]) {
      const different = { ...request, batch: keyedBatch(...keys) };
      await client.refused(OP, different, 'IDEMPOTENCY_KEY_REUSED');
      expectDuplicate(t, await older.ok(OP, different), first, 'a retry without the feature bit');
    }
    const batch = buildBatch({
      records: [{ key: 'a', value: 'another value' }, { key: 'b', time: 5n }, { headers: [['trace', '2']] }],
    });
    expectDuplicate(
      t,
      await client.ok(OP, { ...request, batch }),
      first,
      'a retry with other values, times and headers',
    );
    t.equal(await committedEnd(client, log), 3n, 'committed_end');
  },
);

export const conditionCases = [
  conditions,
  race,
  withoutId,
  retries,
  producerFields,
  coverage,
  order,
  reusedId,
];
