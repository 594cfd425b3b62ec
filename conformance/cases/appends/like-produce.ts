// What APPEND_ORIGIN, APPEND_ONCE and APPEND_IF have in common with PRODUCE. Each case exists once per op.
import { area, type Case } from '../../engine/case.ts';
import { BATCH_HEADER_SIZE, buildBatch, editBatch, type RecordInput } from '../../wire/batch.ts';
import { NONE } from '../../wire/layouts.ts';
import { featured } from '../featured.ts';
import { committedEnd, describe, FROM, logUid, produce, readAll, waitingFetch } from '../help.ts';
import { byKey, keyedBatch } from '../keys/indexed-log.ts';
import { APPEND_OPS, type AppendOp, expectRecognized, logFor } from './append-ops.ts';
import { logUidIn } from './checks.ts';

const COUNT_POSITION = 48;
const SYNC_MS = 400;
const RECORDS: readonly RecordInput[] = [
  { key: 'a', time: 1_234n, headers: [['h', '1']], value: 'v' },
  { value: null },
];

function stored({ op, profile, rules, request }: AppendOp): Case {
  const fields =
    op === 'APPEND_ORIGIN' ? ['next_offset'] : ['next_offset', 'append_time', 'term', 'durability', 'copies'];
  return area(profile, profile)(
    'stored',
    `${op} stores its records unchanged, wakes readers, and returns an accurate receipt.`,
    rules.store,
    { kills: fields.map((field) => `answer:${op}.${field}`) },
    async (t) => {
      const client = await featured(t);
      const log = await logFor(t, client, op);
      const { durability } = await produce(client, log, 'before');
      const waiting = await waitingFetch(t, client, log, { from: FROM.offset, value: 1n });
      const batch = buildBatch({ records: RECORDS });
      const receipt = await client.ok(op, { ...request(log, 'a'), batch });
      t.equal([receipt.base_offset, receipt.next_offset], [1n, 3n], 'base_offset and next_offset');
      await client.okAnswer('FETCH', waiting);
      const [, found] = await readAll(client, log);
      t.equal(
        found?.bytes.subarray(BATCH_HEADER_SIZE),
        batch.subarray(BATCH_HEADER_SIZE),
        'the stored records',
      );
      if (op !== 'APPEND_IF') {
        const other = await t.log(client);
        const gzip = buildBatch({ records: RECORDS, compression: 1 });
        await client.ok(op, { ...request(other, 'a'), batch: gzip });
        const [copy] = await readAll(client, other);
        t.equal(
          [copy?.attributes, copy?.bytes.subarray(BATCH_HEADER_SIZE)],
          [1, gzip.subarray(BATCH_HEADER_SIZE)],
          'a stored gzip batch',
        );
      }
      if (op === 'APPEND_ORIGIN') return;
      const { log_uid, replicas } = await describe(client, log);
      t.equal([receipt.append_time, receipt.term], [found!.appendTime, found!.term], 'append_time and term');
      t.equal(receipt.durability, durability, 'the durability, compared with that of PRODUCE');
      t.ok(
        receipt.copies >= 1 && receipt.copies <= replicas.length,
        'copies is between 1 and the number of replicas',
        receipt.copies,
      );
      t.equal(logUidIn(receipt.ext), log_uid, 'the TLV log_uid');
      const pinned = await client.ok(op, { ...request(log, 'b'), ext: [logUid(log_uid)] });
      t.equal(logUidIn(pinned.ext), undefined, 'the TLV log_uid, if the request has it');
    },
  );
}

function badBatches({ op, profile, rules, request }: AppendOp): Case {
  return area(profile, profile)(
    'bad-batches',
    `${op} checks its batch as PRODUCE does, before it looks for an earlier request.`,
    rules.order,
    { kills: ['accept:CORRUPT_BATCH', 'accept:BATCH_TOO_LARGE', 'accept:UNSUPPORTED_COMPRESSION'] },
    async (t) => {
      const client = await featured(t);
      const log = await logFor(t, client, op);
      const flipped = keyedBatch('a');
      flipped[flipped.length - 1]! ^= 1;
      const refusals = [
        [flipped, 'CORRUPT_BATCH'],
        [editBatch(keyedBatch('a'), (batch) => batch.writeUInt32BE(2, COUNT_POSITION)), 'CORRUPT_BATCH'],
        [
          buildBatch({ records: [{ key: 'a', value: Buffer.alloc(client.hello.max_batch) }] }),
          'BATCH_TOO_LARGE',
        ],
        [buildBatch({ records: RECORDS, compression: 1 }), 'UNSUPPORTED_COMPRESSION'],
      ] as const;
      for (const [batch, error] of refusals) await client.refused(op, { ...request(log, 'a'), batch }, error);
      await client.ok(op, request(log, 'a'));
      await client.refused(op, { ...request(log, 'a'), batch: flipped }, 'CORRUPT_BATCH');
      t.equal(await committedEnd(client, log), 1n, 'committed_end');
    },
  );
}

function recreated({ op, profile, rules, request }: AppendOp): Case {
  return area(profile, profile)(
    'recreated-log',
    `An ${op} affects neither another log nor a new log with the same name.`,
    `${rules.store} LOG-27`,
    { kills: ['appends-outlive-log'] },
    async (t) => {
      const client = await featured(t);
      const names = [t.name(), t.name()];
      for (let round = 0; round < 2; round++) {
        for (const log of names) {
          await logFor(t, client, op, log);
          await client.ok(op, request(log, 'a'));
          t.equal(await committedEnd(client, log), 1n, "committed_end after a new log's first append");
        }
        for (const log of names) await client.ok('DELETE_LOG', { log });
      }
    },
  );
}

function committed({ op, profile, rules, request }: AppendOp): Case {
  return area(profile, profile)(
    'waits-for-commit',
    `No response reveals an ${op} before it is committed.`,
    rules.commit,
    {
      exclusive: true,
      needs: ['hook:slowsync'],
      kills: [`srv:${profile}-ack-before-commit`, `srv:${profile}-refusal-before-commit`],
    },
    async (t) => {
      const client = await featured(t);
      const log = await logFor(t, client, op);
      const first = request(log, 'a');
      const conflicting = { ...first, append_id: 8n, batch: keyedBatch('a', 'a') };
      await t.hook('slowsync', { ms: SYNC_MS });
      const startedMs = performance.now();
      const expectSynced = (what: string): void => {
        const elapsedMs = Math.round(performance.now() - startedMs);
        t.ok(
          elapsedMs >= SYNC_MS * 0.9,
          `${what} waits for a sync of ${SYNC_MS} ms`,
          `a response after ${elapsedMs} ms`,
        );
      };
      const read = async (): Promise<void> => {
        await t.pause(SYNC_MS / 8);
        if (op === 'APPEND_IF' && (await client.ok('FETCH_KEY', byKey(log, 'a'))).records.length > 0)
          expectSynced('a read of the record');
        if (op === 'APPEND_ORIGIN' && (await client.ok(op, { log, origin: 'a' })).cursor !== NONE)
          expectSynced('a read of the cursor');
      };
      // Whichever request is stored, the other responses depend on it.
      const appends = [first, first, conflicting].map(async (sent) =>
        expectSynced((await client.call(op, sent)).status),
      );
      await Promise.all([...appends, read()]);
      t.equal((await readAll(client, log)).length, 1, 'the number of stored batches');
    },
  );
}

function storageFull({ op, profile, rules, request }: AppendOp): Case {
  return area(profile, profile)(
    'storage-full',
    `A full log recognizes a repeated ${op}, and refuses a new one without recording it.`,
    `${rules.order} BUDGET-3 BUDGET-9`,
    { needs: ['feature:budget'], kills: ['accept:STORAGE_FULL', `srv:${profile}-space-first`] },
    async (t) => {
      const client = await featured(t);
      const log = await logFor(t, client, op);
      await client.ok(op, request(log, 'a'));
      await Promise.all(Array.from({ length: 18 }, () => produce(client, log, 'x'.repeat(60_000))));
      await client.ok('SET_BUDGET', { log, budget_bytes: 1n << 20n });
      await client.refused(op, request(log, 'b'), 'STORAGE_FULL');
      await expectRecognized(t, client, op, request(log, 'a'));
      await client.ok('SET_BUDGET', { log, budget_bytes: 0n });
      await client.ok(op, request(log, 'b'));
      t.equal(await committedEnd(client, log), 20n, 'committed_end');
    },
  );
}

export const likeProduceCases = APPEND_OPS.flatMap((op) =>
  [stored, badBatches, recreated, committed, storageFull].map((make) => make(op)),
);
