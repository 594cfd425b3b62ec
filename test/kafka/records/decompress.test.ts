import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { decompress } from '../../../src/kafka/records/decompress.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import {
  CODEC_NAMES,
  CODECS,
  HAS_ZSTD,
  littleEndian,
  lz4Frame,
  SNAPPY_JAVA_HEADER,
  snappyBlock,
  snappyFramed,
} from '../support/codecs.ts';
import { assertRefused, assertSame, compressible } from './support.ts';

const test = suite('kafka/records/decompress');
const prng = new Prng(testSeed('kafka/records/decompress'));

const SIZE_MAX = 1024 * 1024;
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
const unsnappy = (packed: Buffer): Buffer => decompress(CODECS.snappy.id, packed, SIZE_MAX);
const unlz4 = (packed: Buffer): Buffer => decompress(CODECS.lz4.id, packed, SIZE_MAX);

/** An LZ4 frame with these compressed blocks. Each block may refer to the earlier ones. */
function lz4Of(...blocks: string[]): Buffer {
  const sized = blocks.map(hex).flatMap((block) => [littleEndian(block.length, 4), block]);
  return Buffer.concat([hex('04224d18 40 40 c0'), ...sized, Buffer.alloc(4)]);
}

for (const name of CODEC_NAMES) {
  const { id, pack } = CODECS[name];

  test(`${name}: random data of many sizes is restored`, () => {
    for (const size of [1, 2, 15, 16, 17, 60, 61, 129, 257, 5_000, 65_536, 65_537, 150_000]) {
      for (const raw of [compressible(prng, size), prng.bytes(Math.min(size, 66_000))]) {
        const unaligned = Buffer.concat([Buffer.alloc(1), pack(raw), Buffer.alloc(9, 0xff)]).subarray(1, -9);
        assertSame(decompress(id, unaligned, SIZE_MAX), raw, `${size} bytes`);
      }
    }
  });

  test(`${name}: the output may reach the limit, but not exceed it by one byte`, () => {
    for (const raw of [Buffer.alloc(100_000, 'ab'), prng.bytes(1_000)]) {
      assertSame(decompress(id, pack(raw), raw.length), raw);
      assertRefused(() => decompress(id, pack(raw), raw.length - 1), KafkaCode.MESSAGE_TOO_LARGE, /at most/);
    }
  });
}

test('a match may overlap its own output, at every short distance and length', () => {
  for (let period = 1; period <= 20; period++) {
    for (const size of [...Array(40).keys(), 63, 64, 65, 127, 128, 129, 273, 274, 275, 529, 3_000]) {
      const raw = Buffer.concat([Buffer.alloc(period + size, prng.bytes(period)), prng.bytes(12)]);
      assertSame(unsnappy(snappyBlock(raw)), raw, `snappy, period ${period}, size ${size}`);
      assertSame(unlz4(lz4Frame(raw)), raw, `lz4, period ${period}, size ${size}`);
    }
  }
});

test('snappy: each kind of element is decoded', () => {
  const cases = {
    '00': '',
    '02 04 6162': 'ab',
    '02 f0 01 6162': 'ab',
    '02 f4 0100 6162': 'ab',
    '02 f8 010000 6162': 'ab',
    '02 fc 01000000 6162': 'ab',
    '07 04 6162 05 02': 'abababa',
    '03 04 6162 02 0200': 'aba',
    '05 04 6162 0b 01000000': 'abbbb',
  };
  for (const [packed, raw] of Object.entries(cases)) assert.is(String(unsnappy(hex(packed))), raw, packed);
});

test('snappy: a match with a four-byte distance reaches beyond 64 KiB', () => {
  const literal = prng.bytes(70_000);
  const packed = [hex('f4a204 f8'), littleEndian(69_999, 3), literal, hex('0f'), littleEndian(70_000, 4)];
  assertSame(unsnappy(Buffer.concat(packed)), Buffer.concat([literal, literal.subarray(0, 4)]));
});

test("snappy: Java's framing is decoded with any block size", () => {
  const raw = compressible(prng, 3_000);
  for (const blockSize of [1, 100, 3_000]) assertSame(unsnappy(snappyFramed(raw, blockSize)), raw);
  assert.is(unsnappy(SNAPPY_JAVA_HEADER).length, 0);
});

test('snappy: malformed blocks are refused', () => {
  const blocks = [
    '',
    '80',
    '808080808000',
    '03 04 6162',
    '01 04 6162',
    '03 08 6162',
    '02 f4 01',
    '02 fc ffffffff 6162',
    '06 04 6162 01 00',
    '06 04 6162 01 03',
    '06 04 6162 01',
    '03 04 6162 02 02',
    '03 04 6162 03 020000',
    '03 04 6162 03 ffffffff',
    '03 04 6162 fe 0100',
  ];
  for (const block of blocks) assertRefused(() => unsnappy(hex(block)), 'malformed');
  for (const rest of ['0000', '00000005 02046162', 'ffffffff 02046162', '00000000', '00000003 02046162'])
    assertRefused(() => unsnappy(Buffer.concat([SNAPPY_JAVA_HEADER, hex(rest)])), 'malformed');
  assertRefused(() => unsnappy(SNAPPY_JAVA_HEADER.subarray(0, 12)), 'malformed');
});

test('snappy: a declared size above the limit is refused before the block is read', () => {
  assertRefused(() => unsnappy(hex('ffffffff0f 00 61')), KafkaCode.MESSAGE_TOO_LARGE);
});

test('lz4: every option of the frame is understood', () => {
  const raw = Buffer.concat([compressible(prng, 2_000), prng.bytes(1_000)]);
  for (const hasContentSize of [false, true]) {
    for (const hasChecksums of [false, true])
      assertSame(unlz4(lz4Frame(raw, { blockSize: 500, hasContentSize, hasChecksums })), raw);
  }
  assertSame(unlz4(Buffer.concat([lz4Frame(raw), lz4Frame(raw)])), Buffer.concat([raw, raw]));
  assert.is(unlz4(lz4Of()).length, 0);
});

test('lz4: a linked block may repeat the output of the previous block', () => {
  assert.is(String(unlz4(lz4Of('40 61626364', '00 0400 10 65'))), 'abcdabcde');
});

test('lz4: long lengths continue in the following bytes', () => {
  assert.is(String(unlz4(lz4Of(`f0 00 ${'61'.repeat(15)}`))), 'a'.repeat(15));
  assert.is(String(unlz4(lz4Of(`f0 ff00 ${'61'.repeat(270)}`))), 'a'.repeat(270));
  assert.is(String(unlz4(lz4Of('1f 61 0100 ff01 10 62'))), `${'a'.repeat(276)}b`);
});

test('lz4: malformed blocks and frames are refused', () => {
  for (const block of [
    '30 6162',
    'f0',
    'f0 ff',
    '10 61 01',
    '10 61 0000 00',
    '10 61 0200 00',
    '1f 61 0100 ff',
  ])
    assertRefused(() => unlz4(lz4Of(block)), 'malformed');
  for (const frame of [
    '02214c18 60 40 82 00000000',
    '04224d18 20 40 82 00000000',
    '04224d18 61 40 82 00000000',
  ])
    assertRefused(() => unlz4(hex(frame)), 'malformed');
  assertRefused(() => unlz4(Buffer.concat([lz4Of('10 61'), hex('00')])), 'malformed');
});

test('every truncation of compressed data is refused', () => {
  const raw = compressible(prng, 400);
  const inputs = [
    [CODECS.gzip.id, CODECS.gzip.pack(raw)],
    [CODECS.snappy.id, snappyBlock(raw)],
    [CODECS.lz4.id, lz4Frame(raw, { blockSize: 150, hasContentSize: true, hasChecksums: true })],
  ] as const;
  for (const [id, packed] of inputs) {
    for (let size = 1; size < packed.length; size++)
      assertRefused(() => decompress(id, packed.subarray(0, size), SIZE_MAX), 'malformed');
  }
});

test('a compression type that this runtime lacks gets error 76', () => {
  for (const id of HAS_ZSTD ? [5, 6, 7] : [4, 5, 6, 7]) {
    const text = id === 4 ? /Node.js 22.15/ : /unknown/;
    assertRefused(() => decompress(id, hex('00'), SIZE_MAX), KafkaCode.UNSUPPORTED_COMPRESSION_TYPE, text);
  }
});

test.run();
