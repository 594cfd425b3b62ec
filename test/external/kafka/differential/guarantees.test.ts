// The checks of the differential test notice each kind of wrong reading.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { keepsDeletedKey, type Reading, violationsOf } from './guarantees.ts';

const test = suite('kafka/differential/guarantees');
const written = ['a=1', 'b=1', 'a=2', 'b'].map((text, offset) => {
  const [key, value = null] = text.split('=');
  return { offset, key: key!, value, timestamp: 1, headers: [] };
});

function reading(offsets: readonly number[], changes: Partial<Reading> = {}): Reading {
  return {
    error: 0,
    start: 0,
    end: 4,
    from: 0,
    reached: 4,
    records: offsets.map((at) => written[at]!),
    ...changes,
  };
}

test('only compaction may remove replaced values, and a tombstone must outlast its value', () => {
  for (const offsets of [
    [1, 2, 3],
    [2, 3],
  ]) {
    assert.equal(violationsOf(reading(offsets), written, true), []);
    assert.equal(violationsOf(reading(offsets), written, false), ['only compaction removes records']);
  }
  assert.not(keepsDeletedKey('b', reading([1, 2, 3]), reading([2, 3])));
  assert.ok(keepsDeletedKey('b', reading([1, 2, 3]), reading([2])));
});

test('a lost, revived, repeated or moved record is a violation', () => {
  const cases: [Reading, string][] = [
    [reading([0, 3]), 'each key ends with its latest value'],
    [reading([2]), 'the last record stays'],
    [reading([2, 2, 3]), 'offsets ascend'],
    [
      reading([], { records: [{ ...written[2]!, offset: 1 }, written[3]!] }),
      'a record keeps its offset and contents',
    ],
    [reading([2, 3], { reached: 3 }), 'a reader reaches the end'],
  ];
  for (const [wrong, rule] of cases) assert.equal(violationsOf(wrong, written, true), [rule]);
  assert.ok(violationsOf(reading([1, 2]), written, true).includes('each key ends with its latest value'));
});

test.run();
