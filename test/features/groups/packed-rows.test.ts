// PackedRows against a Map of plain objects.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { PackedRows } from '../../../src/replica/modules/groups/packed-rows.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Prng, testSeed } from '../../support/prng.ts';

const test = suite('groups: packed rows');

function randomFields(prng, offset) {
  return {
    offset,
    key: 2 ** 52 - prng.next(1000),
    letterOffset: NONE,
    state: 1 + prng.next(4),
    attempts: prng.next(65_536),
    claim: Number.MAX_SAFE_INTEGER - prng.next(1000),
    ms: 0xffff_ffff - prng.next(1000),
    isGivenBack: prng.chance(0.5),
    isSuspect: prng.chance(0.5),
    error: `error ${offset}`,
    dueAt: Date.UTC(2027, 0, 1) + prng.next(1000),
    wasInterrupted: prng.chance(0.5),
    ending: prng.next(3),
  };
}

test('rows keep their order, identity and values while others are added and deleted', () => {
  const prng = new Prng(testSeed('packed rows'));
  const packed = new PackedRows();
  const model = new Map();
  const everAdded = [];
  let offset = 2 ** 40;
  for (let round = 0; round < 12; round++) {
    // The first round adds enough rows for both plain and packed ones.
    for (let left = round === 0 ? 10_000 : prng.next(5_000); left > 0; left--) {
      offset += 1 + prng.next(3);
      const fields = randomFields(prng, offset);
      packed.add({ ...fields });
      model.set(offset, packed.get(offset));
      everAdded.push({ row: packed.get(offset), fields });
    }
    const deletedShare = [0.1, 0.9, 1][prng.next(3)];
    const expected = [...model.keys()];
    const visited = [];
    for (const row of packed.values()) {
      visited.push(row.offset);
      if (!prng.chance(deletedShare)) continue;
      packed.delete(row.offset);
      model.delete(row.offset);
    }
    assert.equal(visited, expected);
    assert.is(packed.size, model.size);
    assert.is(packed.first, model.values().next().value);
    for (const { fields } of everAdded) assert.is(packed.get(fields.offset), model.get(fields.offset));
  }
  for (const { row, fields } of everAdded) {
    for (const [name, value] of Object.entries(fields)) assert.is(row[name], value);
  }
});

test.run();
