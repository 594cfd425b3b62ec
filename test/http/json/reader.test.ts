import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { partsOf, readJson } from '../../../src/text/json.ts';
import { writeDecimal } from '../../../src/text/write.ts';
import { decodeName, Writer } from '../../../src/wire/bytes.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { compareWithJsonParse } from './agreement.ts';

const test = suite('http/json/reader');

test('the reader agrees with JSON.parse on 10,000 inputs', () => {
  const valid = compareWithJsonParse(new Prng(testSeed('http/json/reader')), 10_000);
  assert.ok(valid > 3000 && valid < 7000, `${valid} inputs were valid`);
});

test('an array has the right items, also if they are more than the scanner remembers', () => {
  const items = Array.from({ length: 5000 }, (_, i) => JSON.stringify([`${i}`.padEnd(300 + (i % 7), ']')]));
  const parts = partsOf(readJson(Buffer.from(`[${items}]`)), Infinity);
  assert.equal(
    parts.map(({ bytes, start, end }) => bytes.toString('utf8', start, end)),
    items,
  );
});

test('names that share a slot of the cache stay distinct', () => {
  for (const name of ['aXb', 'aYb', 'aXb', 'aéb', 'aÃ©b', 'aéb', '', 'a'.repeat(41)]) {
    const bytes = Buffer.from(`<${name}>`);
    assert.is(decodeName(bytes, 1, bytes.length - 1), name);
  }
});

test('integers are written as String writes them', () => {
  const powers = Array.from({ length: 16 }, (_, i) => 10 ** i);
  for (const value of [...powers.flatMap((power) => [power - 1, power, power + 1]), 2 ** 31, 2 ** 53 - 1]) {
    const w = new Writer(1);
    writeDecimal(w, value);
    assert.is(`${w.view()}`, String(value));
  }
});

test.run();
