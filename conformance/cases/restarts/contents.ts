// Random batches, with contents that a server may mistake for something else when it scans its files.
import type { Prng } from '../../engine/prng.ts';
import { batchOf, buildBatch, editBatch, type RecordInput } from '../../wire/batch.ts';
import { U64_MAX } from '../../wire/layouts.ts';

/** Unset, ancient, plausible and far ahead. None of them may affect retention or the search by time. */
const CLIENT_TIMES = [0n, 1n, 1_000_000_000_000n, 4_000_000_000_000n, U64_MAX];
const KEY_FLAG = 1;

const RECORDS: readonly ((random: Prng) => RecordInput)[] = [
  (random) => ({ value: random.bytes(random.between(1, 300)) }),
  (random) => ({ key: `key ${random.below(3)}`, value: random.bytes(20) }),
  (random) => ({ key: `key ${random.below(3)}`, value: null }),
  (random) => ({
    key: '',
    headers: [
      ['h', random.bytes(9)],
      ['h', ''],
    ],
    value: 'one\ntwo\r\n',
  }),
  () => ({ value: '' }),
  // This looks like preallocated space.
  (random) => ({ value: Buffer.alloc(random.between(1, 5_000), random.pick([0, 0xff])) }),
  // This looks like the next batch.
  () => ({ value: batchOf('a batch inside a value') }),
  // The key is missing, which only a reader may check (SL-REC-5).
  () => ({ flags: KEY_FLAG, value: '' }),
];

export function smallBatch(random: Prng, compression: 0 | 1 | 2 = 0): Buffer {
  const record = (): RecordInput => ({ ...random.pick(RECORDS)(random), time: random.pick(CLIENT_TIMES) });
  return buildBatch({ records: Array.from({ length: random.pick([1, 1, 2, 3, 7]) }, record), compression });
}

/** One batch for each kind of record. */
export function batchesOfEveryKind(random: Prng): Buffer[] {
  return RECORDS.map((record) => buildBatch({ records: [record(random)] }));
}

/** An uncompressed batch of exactly `size` bytes. */
export function largeBatch(random: Prng, size: number, count = 1): Buffer {
  const time = random.pick(CLIENT_TIMES);
  const records: RecordInput[] = Array.from({ length: count }, () => ({ value: '', time }));
  records[0] = { value: Buffer.alloc(size - buildBatch({ records }).length, random.bytes(61)), time };
  return buildBatch({ records });
}

/** A server cannot count the records of a compressed batch (SL-BATCH-18), so a small one can use many offsets. */
export function batchCounting(random: Prng, count: number): Buffer {
  return editBatch(smallBatch(random, 1), (batch) => batch.writeUInt32BE(count, 48));
}

export function withProducer(batch: Buffer, id: bigint, epoch: number, seq: number): Buffer {
  return editBatch(batch, (copy) => {
    copy.writeUInt16BE(epoch, 54);
    copy.writeBigUInt64BE(id, 56);
    copy.writeBigUInt64BE(BigInt(seq), 64);
  });
}
