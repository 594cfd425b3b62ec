import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { formatCheckpoint, parseCheckpoint } from '../../src/client/compaction/checkpoint.ts';
import { formatOffset, prevTermOf } from '../../src/http/streams/stream-offset.ts';
import { jumpedTerm } from '../../src/raft/term-jump.ts';

const test = suite('raft/term-jump');

const largest = (bound: number): number => bound - 1;

test('a step is between 1 and 2^29', () => {
  assert.equal([jumpedTerm(7, () => 0), jumpedTerm(7, largest)], [8, 7 + 2 ** 29]);
});

test('after thirty million startups with the largest step, the term still rises and fits every format', () => {
  let term = 0;
  for (let i = 0; i < 30_000_000; i++) term = jumpedTerm(term, largest);
  assert.ok(jumpedTerm(term, () => 0) > term);
  const uid = Buffer.alloc(16, 1);
  assert.is(prevTermOf(formatOffset(uid, 1, term)), term);
  assert.is(parseCheckpoint(formatCheckpoint(uid.toString('hex'), 1, term)).prevTerm, term);
});

test.run();
