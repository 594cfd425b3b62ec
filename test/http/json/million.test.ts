import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Prng, testSeed } from '../../support/prng.ts';
import { compareWithJsonParse } from './agreement.ts';

const test = suite('http/json/million');

test('the reader agrees with JSON.parse on a million inputs', () => {
  const valid = compareWithJsonParse(new Prng(testSeed('http/json/million')), 1_000_000);
  assert.ok(valid > 300_000 && valid < 700_000, `${valid} inputs were valid`);
});

test.run();
