import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { encodeBatches } from '../../../src/kafka/records/encode.ts';
import { BatchBuilder, buildBatch, COPY_BATCH, stampBodyCrc } from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { Compression } from '../../../src/wire/ops.ts';
import type { RecordInput as NativeRecord } from '../../../src/wire/record.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { type DecodedRecord, decodeBatches, encodeBatch, expectedRecords } from '../support/batches.ts';
import { APPEND_TIME, assertRefused, assertSame, fetched, randomRecord, stored } from './support.ts';

const test = suite('kafka/records/encode');
const prng = new Prng(testSeed('kafka/records/encode'));

const valuesOf = (records: readonly DecodedRecord[]): string[] => records.map(({ value }) => String(value));
const batchOf = (...values: string[]): Buffer => buildBatch(values.map((value) => ({ value })));

function toNative({ key, value, headers, timestamp }: DecodedRecord): NativeRecord {
  return { key, value, headers: headers as [string, Buffer][], clientTime: timestamp };
}

function gzipped(records: readonly NativeRecord[], pack: (raw: Buffer) => Buffer = gzipSync): Buffer {
  const builder = new BatchBuilder();
  for (const record of records) builder.add(record);
  const raw = builder.records();
  return builder.finish({}, { compression: Compression.GZIP, rawLen: raw.length, packed: pack(raw) });
}

test('the result is, byte for byte, the batch that a plain producer sends', () => {
  const records = Array.from({ length: 200 }, () => randomRecord(prng));
  const batches = stored([buildBatch(expectedRecords(records).map(toNative))]);
  assertSame(encodeBatches(batches, 0, 100_000), encodeBatch(records));
});

test('plain and compressed batches are read from every offset, also beyond 2^32', () => {
  const first = 2 ** 40 + 5;
  const records = expectedRecords(
    Array.from({ length: 40 }, () => randomRecord(prng)),
    first,
  );
  const groups = [0, 10, 20, 30].map((start) => records.slice(start, start + 10).map(toNative));
  const batches = stored(
    groups.map((group, i) => (i % 2 === 0 ? buildBatch(group) : gzipped(group))),
    first,
  );
  for (let skipped = 0; skipped <= records.length; skipped++)
    assertSame(fetched(batches.slice(Math.floor(skipped / 10)), first + skipped), records.slice(skipped));
});

test('the expected size is only a hint, and an earlier result stays unchanged', () => {
  const records = expectedRecords(Array.from({ length: 100 }, () => randomRecord(prng)));
  const batches = stored([buildBatch(records.map(toNative))]);
  const results = [0, 1, 1_000, 1_000_000].map((size) => encodeBatches(batches, 0, size));
  encodeBatches(stored([batchOf('x'.repeat(50_000))]), 0, 50_000);
  for (const result of results) assertSame(decodeBatches(result), records);
});

test('a batch in which every record grows is encoded completely', () => {
  const headers = Array.from({ length: 30 }, (): [string, string] => ['n'.repeat(8_192), '']);
  const native = [1, Number.MAX_SAFE_INTEGER].map((clientTime) => ({ value: '', headers, clientTime }));
  const copies = buildBatch(
    [...native, ...Array(2_000).fill({ value: null, clientTime: 2 ** 52 })],
    COPY_BATCH,
  );
  assert.is(fetched(stored([copies])).length, 2_002);
});

test('no records give no bytes', () => {
  assert.is(encodeBatches([], 7, 0).length, 0);
  assert.is(encodeBatches(stored([batchOf('a')]), 1, 100).length, 0);
});

test('a record without a client time has its append time', () => {
  const batch = buildBatch([{ value: 'a' }, { value: 'b', clientTime: 5 }]);
  const times = fetched(stored([batch])).map(({ timestamp }) => timestamp);
  assert.equal(times, [APPEND_TIME, 5]);
});

test("only compaction's copies get the header sidelog-copy, after their own headers", () => {
  const records: NativeRecord[] = [{ value: 'a' }, { value: 'b', headers: [['own', 'x']] }];
  const batches = stored([buildBatch(records, COPY_BATCH), buildBatch(records)]);
  const headers = fetched(batches).map((record) => record.headers.join(' '));
  assert.equal(headers, ['sidelog-copy,1', 'own,x sidelog-copy,1', '', 'own,x']);
});

test('a malformed record ends the batch, gets error 2 when it is first, and can be skipped', () => {
  const batch = buildBatch([{ value: 'a' }, { key: 'k', value: 'b' }, { value: 'c' }]);
  const secondKeySizeAt = BATCH_HEADER_SIZE + 14 + 13;
  batch.writeUInt16BE(500, secondKeySizeAt);
  stampBodyCrc(batch, 0);
  const batches = stored([batch, batchOf('d')]);
  assert.equal(valuesOf(fetched(batches, 0)), ['a']);
  assertRefused(() => fetched(batches, 1), KafkaCode.CORRUPT_MESSAGE, /offset 1 .* move the consumer to 2$/);
  assert.equal(valuesOf(fetched(batches, 2)), ['c', 'd']);
});

test('a batch that cannot be decompressed ends the result, and its error names the next offset', () => {
  const broken = gzipped([{ value: 'b' }, { value: 'c' }], () => Buffer.from('not gzip'));
  const batches = stored([batchOf('a'), broken, batchOf('d')]);
  assert.equal(valuesOf(fetched(batches, 0)), ['a']);
  for (const offset of [1, 2])
    assertRefused(() => fetched(batches.slice(1), offset), KafkaCode.CORRUPT_MESSAGE, /consumer to 3$/);
});

test.run();
