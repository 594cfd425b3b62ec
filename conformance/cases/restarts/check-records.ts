// Compares the records of a log with its model, through every way to find a record.
import type { Context } from '../../engine/context.ts';
import type { Batch } from '../../wire/batch.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { CRITICAL } from '../../wire/layouts.ts';
import { fetch, FROM, readAll } from '../help.ts';
import { sizeOf, type StoredBatch } from './model.ts';
import type { TrackedLog } from './tracked-log.ts';

/** Bytes from here on stay as the client sent them (SL-BATCH-20). */
export const CLIENT_BYTES_FROM = 40;
const PREV_TERM_TLV = CRITICAL | 3;
/** This many bytes fit into any response. */
const MIN_BYTES_MAX = 4_096;

export async function checkRecords(log: TrackedLog): Promise<void> {
  const { kept } = log.model;
  await checkAllBatches(log);
  await checkBounds(log);
  if (kept.length === 0) return;
  const sampleCount = Math.min(12, Math.ceil(kept.length / 8));
  const samples = Array.from({ length: sampleCount }, () => log.random.pick(kept));
  for (const batch of new Set([kept[0]!, ...samples, kept.at(-1)!])) await checkLookups(log, batch);
}

export function expectBatch(
  t: Context,
  actual: Batch | undefined,
  expected: StoredBatch,
  what: string,
): void {
  const stamp = ({ baseOffset, nextOffset, appendTime, term }: Batch | StoredBatch): object => ({
    base_offset: baseOffset,
    next_offset: nextOffset,
    append_time: appendTime,
    term,
  });
  t.equal(actual && stamp(actual), stamp(expected), what);
  const got = actual!.bytes.subarray(CLIENT_BYTES_FROM);
  const wanted = expected.bytes.subarray(CLIENT_BYTES_FROM);
  if (!got.equals(wanted)) t.equal(got, wanted, `the bytes of ${what}`);
}

async function checkAllBatches({ t, server, name, model }: TrackedLog): Promise<void> {
  const { kept } = model;
  const read = await readAll(server.client, name);
  let lastIndex =
    model.batches.findLast((batch) => batch.baseOffset < model.start && batch.index)?.index ?? 0n;
  for (const [i, batch] of kept.entries()) {
    expectBatch(t, read[i], batch, `the batch at offset ${batch.baseOffset}`);
    const { index } = read[i]!;
    t.ok(index > lastIndex, `an index above ${lastIndex} at offset ${batch.baseOffset}`, index);
    batch.index = lastIndex = index;
  }
  t.equal(read.length, kept.length, 'the number of batches');
}

async function checkBounds({ t, server: { client }, name: log, model }: TrackedLog): Promise<void> {
  const range = { log_start: model.start, committed_end: model.end };
  const { fields, batches } = await fetch(client, { log, value: model.end });
  t.equal(
    [fields.log_start, fields.committed_end, batches.length],
    [model.start, model.end, 0],
    'log_start, committed_end and the number of batches in a FETCH at the end',
  );
  if (model.start > 0n)
    await client.refused('FETCH', { log, value: model.start - 1n }, 'OFFSET_OUT_OF_RANGE', { range });
  t.equal(
    (await client.ok('FIND_OFFSET', { log, time: 0n })).offset,
    model.start,
    'FIND_OFFSET of the time 0',
  );
}

/** A server rebuilds or reloads its indexes at startup, and a read from the start may use none of them. */
async function checkLookups(
  { t, server: { client }, name: log, model, random }: TrackedLog,
  batch: StoredBatch,
): Promise<void> {
  const value = batch.baseOffset + BigInt(random.below(Number(batch.nextOffset - batch.baseOffset)));
  // The server must not wait, because it has enough bytes (SL-READ-19).
  const min_bytes = Math.min(
    MIN_BYTES_MAX,
    sizeOf(model.kept.filter(({ nextOffset }) => nextOffset > value)),
  );
  const read = await fetch(client, { log, value, min_bytes, max_bytes: MIN_BYTES_MAX, max_wait_ms: 600_000 });
  expectBatch(t, read.batches[0], batch, `the first batch of a FETCH from offset ${value}`);

  const time = batch.appendTime + BigInt(random.below(2));
  const { offset } = await client.ok('FIND_OFFSET', { log, time });
  t.equal(offset, model.offsetAt(time), `FIND_OFFSET of the time ${time}`);
  if (batch !== model.batches.at(-1)) return;
  const { fields } = await fetch(client, { log, from: FROM.time, value: time, max_bytes: 1 });
  t.equal(fields.start_offset, offset, `start_offset of a FETCH from the time ${time}`);

  const next = { log, value: batch.nextOffset };
  await client.ok('FETCH', { ...next, ext: [tlv(PREV_TERM_TLV, u64(batch.term))] });
  await client.refused('FETCH', { ...next, ext: [tlv(PREV_TERM_TLV, u64(batch.term + 1n))] }, 'LOG_CHANGED');
}
