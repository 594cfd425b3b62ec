import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { crc32c } from '../../../src/kafka-wire/crc32c.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { referenceCrc32c } from '../support/batches.ts';

const test = suite('kafka/records/crc32c');
const prng = new Prng(testSeed('kafka/records/crc32c'));

test('the checksum matches the vectors of RFC 3720 and the usual check value', () => {
  const ascending = Buffer.from(Array.from({ length: 32 }, (_, i) => i));
  const vectors: [Buffer, number][] = [
    [Buffer.alloc(0), 0],
    [Buffer.from('123456789'), 0xe306_9283],
    [Buffer.alloc(32), 0x8a91_36aa],
    [Buffer.alloc(32, 0xff), 0x62a8_ab43],
    [ascending, 0x46dd_794e],
    [Buffer.from(ascending).reverse(), 0x113f_db5c],
  ];
  for (const [bytes, expected] of vectors) {
    assert.is(crc32c(bytes, 0, bytes.length), expected);
    assert.is(referenceCrc32c(bytes), expected);
  }
});

test('the checksum of a range does not depend on its alignment or its surroundings', () => {
  const bytes = prng.bytes(3 * 1024 * 1024).subarray(1);
  const sizes = [...Array(70).keys(), 255, 256, 257, 4095, 4096, 65_535, 65_536, 65_537];
  for (let start = 0; start < 17; start++) {
    for (const size of sizes)
      assert.is(crc32c(bytes, start, start + size), referenceCrc32c(bytes.subarray(start, start + size)));
  }
  assert.is(crc32c(bytes, 21, bytes.length), referenceCrc32c(bytes.subarray(21)));
});

test.run();
