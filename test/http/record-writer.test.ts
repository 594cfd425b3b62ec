// The writer of HTTP responses and of `consume --format json` must give the same bytes as JSON.stringify.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ScannedRecord } from '../../src/http/chunk.ts';
import { writeScannedRecord } from '../../src/http/logs/record-writer.ts';
import { formatJsonRecord } from '../../src/http/record-json.ts';
import { Writer } from '../../src/wire/bytes.ts';
import { encodeRecord, type RecordBytes } from '../../src/wire/record.ts';
import { Prng, testSeed } from '../support/prng.ts';

const test = suite('http/record-writer');

const CHARACTERS = [...'av "\\/\n\t\b\0\x1f\x7fé€\u2028\ufeff\ufffd😀'];
/** Half of a surrogate pair, a character that is cut short, and one in more bytes than it needs. */
const NOT_UTF8 = ['eda080', 'e282', 'c0a2'].map((hex) => Buffer.from(hex, 'hex'));

function assertSame(given: RecordBytes, offset = 0): void {
  const stored = new Writer();
  encodeRecord(stored, given);
  const record = new ScannedRecord();
  assert.ok(record.reset(stored.buffer, 0, stored.length).next());
  record.offset = offset;
  record.appendTime = 1_767_225_600_000;
  const { appendTime, clientTime } = record;
  const parts = { key: record.key(), headers: record.headers(), value: record.value() };
  const expected = Buffer.from(formatJsonRecord({ offset, appendTime, clientTime, ...parts }));
  // So small that it grows in the middle of strings.
  const written = new Writer(1);
  writeScannedRecord(written, record);
  assert.is(written.view().toString('latin1'), expected.toString('latin1'));
}

test('every byte, alone and between letters', () => {
  for (let byte = 0; byte < 256; byte++) {
    assertSame({ key: Buffer.of(byte), value: Buffer.of(0x61, byte, 0x62) });
  }
});

test('records with random parts', () => {
  const random = new Prng(testSeed('http/record-writer'));
  const text = (): string => {
    const length = random.next(random.chance(0.1) ? 1500 : 12);
    return Array.from({ length }, () => CHARACTERS[random.next(CHARACTERS.length)]).join('');
  };
  const bytes = (): Buffer => {
    const flaw = random.chance(0.2) ? [NOT_UTF8[random.next(NOT_UTF8.length)]!] : [];
    return Buffer.concat([Buffer.from(text()), ...flaw, Buffer.from(text())]);
  };
  for (let i = 0; i < 1000; i++) {
    const record = {
      value: random.chance(0.1) ? null : bytes(),
      key: random.chance(0.5) ? null : bytes(),
      headers: Array.from({ length: random.next(3) }, () => [text(), bytes()] as const),
      clientTime: random.chance(0.5) ? 0 : random.next32(),
    };
    assertSame(record, Number.MAX_SAFE_INTEGER - i);
  }
});

test('empty parts differ from missing ones', () => {
  assertSame({ key: Buffer.alloc(0), headers: [['', Buffer.alloc(0)]], value: Buffer.alloc(0) });
  assertSame({ value: null });
});

test.run();
