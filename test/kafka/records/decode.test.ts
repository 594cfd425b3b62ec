import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { type BatchLimits, convertBatch } from '../../../src/kafka/records/decode.ts';
import { batchCount, buildBatch, checkClientBatch, LINKED_PRODUCER } from '../../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../../src/wire/limits.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import {
  type BatchOptions,
  encodeBatch,
  encodeRecords,
  expectedRecords,
  type RecordInput,
  seal,
  varint,
} from '../support/batches.ts';
import { CODEC_NAMES } from '../support/codecs.ts';
import { APPEND_TIME, assertRefused, assertSame, fetched, LIMITS, randomRecord, stored } from './support.ts';

const test = suite('kafka/records/decode');
const prng = new Prng(testSeed('kafka/records/decode'));

const { INVALID_RECORD, INVALID_TIMESTAMP, MESSAGE_TOO_LARGE } = KafkaCode;
/** The size of a converted record without a key, a value or headers. */
const EMPTY_RECORD_SIZE = 13;

type Records = readonly (RecordInput | string)[];

function convert(
  records: Records,
  options: BatchOptions & Partial<BatchLimits> = {},
): ReturnType<typeof convertBatch> {
  return convertBatch(encodeBatch(records, options), { ...LIMITS, ...options });
}

/** The batch that sidelog's own library builds for the same records. */
function nativeBatch(records: Records, producerId = 0): Buffer {
  const inputs = expectedRecords(records).map(({ key, value, headers, timestamp }) => ({
    key,
    value,
    headers: headers.length === 0 ? undefined : (headers as [string, Buffer][]),
    clientTime: timestamp,
  }));
  return buildBatch(inputs, { producerId });
}

function assertRoundTrip(records: Records, options: BatchOptions & Partial<BatchLimits> = {}): number[] {
  const { parts } = convert(records, options);
  const limits = { maxBatch: options.partSizeMax ?? LIMITS.partSizeMax, compressions: 1 };
  for (const part of parts) assert.is(checkClientBatch(part, 0, part.length, limits), 0);
  assertSame(fetched(stored(parts)), expectedRecords(records));
  return parts.map((part) => batchCount(part, 0));
}

test('null and empty keys, values and headers stay distinct', () => {
  const choices = [null, '', 'x'];
  const headerLists: RecordInput['headers'][] = [
    [],
    [['', '']],
    ['1', '', '1'].map((value) => ['größe', value]),
  ];
  const records = choices.flatMap((key) =>
    choices.flatMap((value) => headerLists.map((headers) => ({ key, value, headers }))),
  ) as RecordInput[];
  assertSame(convert(records).parts, [nativeBatch(records)]);
  assertRoundTrip(records);
});

for (const codec of CODEC_NAMES) {
  test(`${codec}: random batches become the library's batches, and read back however they are split`, () => {
    for (let round = 0; round < 12; round++) {
      const records = Array.from({ length: 1 + prng.next(80) }, () => randomRecord(prng));
      assertSame(convert(records, { codec }).parts, [nativeBatch(records)]);
      assertRoundTrip(records, { codec, partSizeMax: prng.between(2_000, 6_000) });
    }
  });

  test(`${codec}: a converted batch does not change when its input is overwritten or another is converted`, () => {
    const records = ['a'.repeat(5_000), 'b'];
    const batch = encodeBatch(records, { codec });
    const { parts } = convertBatch(batch, LIMITS);
    batch.fill(0);
    convert(['c'.repeat(6_000)], { codec });
    assertSame(parts, [nativeBatch(records)]);
  });

  test(`${codec}: a batch that expands beyond the limit gets error 10`, () => {
    const options = { codec, rawSizeMax: 50_000 };
    assertRefused(
      () => convert(['a'.repeat(50_001)], options),
      MESSAGE_TOO_LARGE,
      /50000 bytes uncompressed/,
    );
  });
}

test('fields read back at each size at which their length needs another byte', () => {
  const sizes = [0, 1, 3, 4, 5, 56, 57, 58, 63, 64, 65, 127, 128, 129, 8_191, 8_192, 65_535];
  for (const bytes of sizes.map((size) => prng.bytes(size))) {
    const name = 'n'.repeat(bytes.length);
    assertRoundTrip([{ value: bytes }, { key: bytes, value: null }, { value: '', headers: [[name, bytes]] }]);
  }
  assertRoundTrip([{ value: Buffer.alloc(2 ** 20, 'abc') }], { partSizeMax: 2 ** 21 });
});

test('extreme timestamps are exact, in any order', () => {
  const times = [1, 63, 64, 2 ** 31 - 1, 2 ** 31, 2 ** 32, 2 ** 52 + 1, Number.MAX_SAFE_INTEGER];
  for (const first of times)
    assertRoundTrip([first, ...times].map((timestamp) => ({ value: '', timestamp })));
});

test('a record with the timestamp −1 is read with its append time, and one with 0 is unchanged', () => {
  const headers = [undefined, [['a', null]], [['a', 'b']]] as const;
  const records = [5, 0, 1].flatMap((timestamp) =>
    headers.map((list) => ({ value: 'v'.repeat(999), timestamp, headers: list })),
  );
  const [unset, ...others] = fetched(
    stored(convert([...records, { value: '', timestamp: -1 }]).parts),
  ).reverse();
  assert.is(unset.timestamp, APPEND_TIME);
  assert.equal(others.reverse(), expectedRecords(records, others[0].offset));
});

test('a timestamp that sidelog cannot store gets error 32', () => {
  for (const timestamp of [-2n, -(2n ** 62n), 2n ** 53n, 2n ** 53n + 1n, 2n ** 63n - 1n]) {
    assertRefused(() => convert([{ value: '', timestamp }]), INVALID_TIMESTAMP);
    assertRefused(() => convert(['first', { value: '', timestamp }]), INVALID_TIMESTAMP);
  }
  assertRefused(() => convert(['a'], { attributes: 0x08 }), INVALID_TIMESTAMP, /LogAppendTime/);
});

test('a part may reach the batch limit, and one more byte starts the next part', () => {
  const partSizeMax = BATCH_HEADER_SIZE + 2 * (EMPTY_RECORD_SIZE + 100);
  const [usual, longer] = ['a'.repeat(100), 'b'.repeat(101)];
  assert.equal(assertRoundTrip([usual, usual, usual], { partSizeMax }), [2, 1]);
  assert.equal(assertRoundTrip([usual, longer, ''], { partSizeMax }), [1, 2]);
});

test('a record may fill a part, and one more byte gets error 10', () => {
  const partSizeMax = 1_000;
  const value = 'a'.repeat(partSizeMax - BATCH_HEADER_SIZE - EMPTY_RECORD_SIZE);
  assert.equal(assertRoundTrip(['', value, ''], { partSizeMax }), [1, 1, 1]);
  assertRefused(
    () => convert(['', `${value}a`], { partSizeMax }),
    MESSAGE_TOO_LARGE,
    /928 bytes.*--max-batch/,
  );
});

test('the converted records may reach the limit for a whole batch, but not exceed it', () => {
  const records = Array<string>(100).fill('');
  const limits = { partSizeMax: BATCH_HEADER_SIZE + 10 * EMPTY_RECORD_SIZE };
  const rawSizeMax = 10 * limits.partSizeMax;
  assert.is(assertRoundTrip(records, { ...limits, rawSizeMax }).length, 10);
  assertRefused(() => convert(records, { ...limits, rawSizeMax: rawSizeMax - 1 }), MESSAGE_TOO_LARGE);
});

test('a part has at most 65,535 records', () => {
  const { parts } = convert(Array<string>(65_536).fill(''));
  assert.equal(
    parts.map((part) => batchCount(part, 0)),
    [65_535, 1],
  );
});

test('a key, a header or a list of headers that sidelog cannot store gets error 87', () => {
  const long = 'a'.repeat(65_536);
  const withHeader = (name: Buffer | string | null, value: string | null): unknown =>
    convert([{ value: '', headers: [[name, value]] }]);
  assertRefused(() => convert([{ key: long, value: '' }]), INVALID_RECORD, /key must have at most 65,535/);
  assertRefused(() => withHeader(long, ''), INVALID_RECORD, /at most 65,535 bytes/);
  assertRefused(() => withHeader('name', long), INVALID_RECORD, /at most 65,535 bytes/);
  assertRefused(() => withHeader(null, ''), INVALID_RECORD, /UTF-8/);
  assertRefused(() => withHeader(Buffer.of(0xc3), ''), INVALID_RECORD, /UTF-8/);
});

/** A batch of one record, whose fields after the attributes are given as numbers or bytes. */
function rawRecord(...fields: (number | Buffer)[]): Buffer {
  const encoded = fields.map((field) => (typeof field === 'number' ? varint(field) : field));
  const record = Buffer.concat([Buffer.of(0), ...encoded]);
  return encodeBatch([''], { body: Buffer.concat([varint(record.length), record]) });
}

test('a record may have 65,535 headers, but not one more', () => {
  const withHeaders = (count: number): Buffer => rawRecord(0, 0, -1, -1, count, Buffer.alloc(2 * count));
  assert.is(fetched(stored(convertBatch(withHeaders(65_535), LIMITS).parts))[0]!.headers.length, 65_535);
  assertRefused(() => convertBatch(withHeaders(65_536), LIMITS), INVALID_RECORD, /65,535 headers/);
});

test('an idempotent batch keeps its producer, and its parts are marked as linked', () => {
  const producer = { producerId: Number.MAX_SAFE_INTEGER, epoch: 32_767, sequence: 2 ** 31 - 1 };
  const { parts, checksum: _, ...rest } = convert(['a', 'b'], producer);
  assert.equal(rest, producer);
  assertSame(parts, [nativeBatch(['a', 'b'], LINKED_PRODUCER)]);
  assert.is(convert(['a'], { producerId: 0 }).producerId, 0);
  assert.is(convert(['a']).producerId, NONE);
});

test("a retry's checksum depends on the records, but not on their times, codec or split", () => {
  const checksumOf = (records: Records, options = {}): number =>
    convert(records, { producerId: 1, ...options }).checksum;
  const records = Array.from({ length: 50 }, () => randomRecord(prng));
  const checksum = checksumOf(records);
  assert.is(checksumOf(records.map((record) => ({ ...record, timestamp: 7 }))), checksum);
  assert.is(checksumOf(records, { partSizeMax: 2_000 }), checksum);
  for (const codec of CODEC_NAMES) assert.is(checksumOf(records, { codec }), checksum);
  const different: Records[] = [
    ['a', 'b'],
    ['b', 'a'],
    ['ab', ''],
    ['ab', { value: null }],
    ['a', { key: '', value: 'b' }],
    ['a', { value: 'b', headers: [['', '']] }],
  ];
  assert.is(new Set(different.map((one) => checksumOf(one))).size, different.length);
});

test('any changed byte under the checksum gets error 2', () => {
  const batch = encodeBatch(['abc']);
  for (let at = 17; at < batch.length; at++) {
    const damaged = Buffer.from(batch);
    damaged[at]! ^= 1 << prng.next(8);
    assertRefused(() => convertBatch(damaged, LIMITS), KafkaCode.CORRUPT_MESSAGE);
  }
});

test('an invalid header gets error 87', () => {
  const cases: [BatchOptions, RegExp][] = [
    [{ magic: 1 }, /magic 2/],
    [{ magic: 3 }, /magic 2/],
    [{ attributes: 0x10 }, /no transactions/],
    [{ attributes: 0x20 }, /no transactions/],
    [{ count: 0, body: Buffer.alloc(0) }, /malformed/],
    [{ count: -1 }, /malformed/],
    [{ count: 1 }, /malformed/],
    [{ count: 3 }, /malformed/],
    [{ count: 2 ** 31 - 1 }, /malformed/],
    [{ lastOffsetDelta: 2 }, /malformed/],
    [{ producerId: 2n ** 53n }, /producer id/],
    [{ producerId: 1, epoch: -1 }, /epoch/],
    [{ producerId: 1, sequence: -1 }, /sequence/],
    ...[1, 2, 3].map((id): [BatchOptions, RegExp] => [{ attributes: id }, /malformed/]),
  ];
  for (const [options, text] of cases)
    assertRefused(() => convert(['a', 'b'], options), INVALID_RECORD, text);
  assertRefused(() => convert(['a'], { attributes: 5 }), KafkaCode.UNSUPPORTED_COMPRESSION_TYPE);
});

test('a partition must have exactly one complete batch', () => {
  const batch = encodeBatch([{ key: 'k', value: 'v', headers: [['n', 'h']] }, 'second']);
  assertRefused(() => convertBatch(Buffer.concat([batch, batch]), LIMITS), INVALID_RECORD, /exactly one/);
  for (let size = 0; size < batch.length; size++) {
    const cut = Buffer.from(batch.subarray(0, size));
    assertRefused(() => convertBatch(cut, LIMITS), INVALID_RECORD);
    if (size >= 21) assertRefused(() => convertBatch(seal(cut), LIMITS), INVALID_RECORD);
  }
});

test('a malformed record gets error 87', () => {
  const endless = Buffer.concat([Buffer.alloc(11, 0x80), Buffer.of(0)]);
  const batches = [
    rawRecord(0, 1, -1, -1, 0),
    rawRecord(0, -1, -1, -1, 0),
    rawRecord(0, 0, 5, -1, 0),
    rawRecord(0, 0, 2 ** 32, -1, 0),
    rawRecord(0, 0, -1, 2 ** 31, 0),
    rawRecord(0, 0, -1, 2 ** 32, 0),
    rawRecord(0, 2 ** 32, -1, -1, 0),
    rawRecord(0, 0, -1, -1, -1),
    rawRecord(0, 0, -1, -1, 1),
    rawRecord(0, 0, -1, -1, 1, 0, 9),
    rawRecord(0, 0, -1, -1, 0, 0),
    rawRecord(0, 0, -1, -1),
    rawRecord(endless, 0, -1, -1, 0),
    encodeBatch([''], { body: varint(-1) }),
    encodeBatch([''], { body: varint(0) }),
    encodeBatch([''], { body: Buffer.concat([encodeRecords(['']), Buffer.of(0)]) }),
  ];
  assert.is(convertBatch(rawRecord(0, 0, -1, -1, 0), LIMITS).parts.length, 1);
  for (const batch of batches) assertRefused(() => convertBatch(batch, LIMITS), INVALID_RECORD, /malformed/);
});

test('a null header value is stored as an empty one with a list, and is fetched as null', () => {
  const LIST = 'sidelog-null-headers';
  const withHeaders = (...headers: [string, string | null][]): RecordInput => ({ value: 'v', headers });
  const record = withHeaders(['a', null], ['b', ''], ['a', null]);
  const native = withHeaders(['a', ''], ['b', ''], ['a', ''], [LIST, '0,2']);
  assertSame(convert([record]).parts, [nativeBatch([native])]);
  const nulls = (count: number): RecordInput => withHeaders(...Array(count).fill(['', null]));
  // A producer may use the reserved name itself.
  const lookalikes = [native, withHeaders([LIST, null]), withHeaders([LIST, '']), withHeaders([LIST, 'x'])];
  assertRoundTrip([record, { value: 'no headers' }, ...lookalikes, withHeaders(['b', '']), nulls(10_000)]);
  assertRefused(() => convert([nulls(10_001)]), INVALID_RECORD, /10,000 with a null value/);
});

test.run();
