// A short look with the fuzzer: everything that once failed, and a few new inputs (test/fuzz/main.ts does more).
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { testSeed } from '../support/prng.ts';
import { Fuzzer, TARGETS } from './fuzzer.ts';

const test = suite('fuzz/fuzz');
const seed = testSeed('fuzz/fuzz');

for (const target of TARGETS) {
  test(`${target.name}: whatever comes is taken, or refused with a reason`, async () => {
    const fuzzer = new Fuzzer(target, seed);
    await fuzzer.replayKept();
    await fuzzer.run(target.inputsInTest ?? 300);
    assert.is(fuzzer.failures.join('\n'), '');
  });
}

test.run();
