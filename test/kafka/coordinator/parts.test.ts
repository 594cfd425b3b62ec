// A group's record in parts, against a model of a compacted log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { assembleGroups, NO_SLOTS, PART_SIZE_MAX, planWrite } from '../../../src/kafka/coordinator/parts.ts';
import { Prng, testSeed } from '../../support/prng.ts';

const test = suite('kafka/coordinator/parts');
const HEAD = Buffer.of(0);

function apply(values, records) {
  for (const { key, value } of records) {
    if (value === null) values.delete(key);
    else values.set(key, value);
  }
  return assembleGroups(values).get('g') ?? { record: null, slots: NO_SLOTS };
}

test('an interrupted write leaves the previous record until its list is stored, and a deletion leaves no key', () => {
  const prng = new Prng(testSeed('parts'));
  const members = [10, 3_000, 3_000, 3_000, 2 * PART_SIZE_MAX + 1].map((size) => prng.bytes(size));
  const values = new Map();
  let [expected, slots] = [null, NO_SLOTS];
  for (let step = 0; step < 300; step++) {
    const chosen = Array.from({ length: prng.next(5) }, () => prng.pick(members));
    const sections = chosen.length === 0 ? null : [HEAD, ...chosen];
    const plan = planWrite('g', sections, slots);
    const isInterrupted = prng.chance(0.4);
    const records = plan.records.slice(0, isInterrupted ? prng.next(plan.records.length) : undefined);
    if (records.some(({ key }) => key === 'g')) expected = sections && Buffer.concat(sections);
    const stored = apply(values, records);
    assert.ok(expected === null ? stored.record === null : stored.record?.equals(expected), `step ${step}`);
    slots = isInterrupted ? stored.slots : plan.slots;
    assert.ok(slots.count <= 16 && records.every(({ value }) => (value?.length ?? 0) <= PART_SIZE_MAX));
  }
  apply(values, planWrite('g', null, slots).records);
  assert.is(values.size, 0);
});

test('a group with a missing or outdated part is dropped', () => {
  const { records } = planWrite('g', [HEAD, Buffer.alloc(5_000)], NO_SLOTS);
  for (const value of [null, Buffer.alloc(5_000, 1)])
    assert.is(apply(new Map(), [...records, { key: records[1].key, value }]).record, null);
});

test.run();
