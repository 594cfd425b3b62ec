// A TransientSet must behave as a Set does, also across the moments at which it replaces its own.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TransientSet } from '../../src/wire/transient-set.ts';
import { Prng, testSeed } from '../support/prng.ts';

const test = suite('wire/transient-set');

test('it has the items of a Set, in the same order', () => {
  const random = new Prng(testSeed('wire/transient-set'));
  const set = new TransientSet<number>();
  const model = new Set<number>();
  for (let step = 1; step <= 5000; step++) {
    const item = random.next(200);
    if (step % 2000 === 0) for (const each of [set, model]) each.clear();
    else if (random.chance(0.5)) for (const each of [set, model]) each.add(item);
    else assert.is(set.delete(item), model.delete(item));
    assert.is(set.size, model.size);
    assert.is([...set].join(), [...model].join());
  }
});

test('a loop does not visit what was deleted during it', () => {
  const set = new TransientSet<number>();
  for (let item = 0; item < 1000; item++) set.add(item);
  const visited: number[] = [];
  for (const item of set) {
    visited.push(item);
    for (let next = item; next < item + 250; next++) set.delete(next);
  }
  assert.equal(visited, [0, 250, 500, 750]);
});

test.run();
