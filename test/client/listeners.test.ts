// The listeners of a link must keep their order, because waiting requests are sent in that order.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type ListenerEntry, Listeners } from '../../src/client/connection/listeners.ts';
import { Prng, testSeed } from '../support/prng.ts';

const test = suite('client/listeners');

test('the list has the items of a Set in the same order, however they were added', () => {
  const random = new Prng(testSeed('client/listeners'));
  const listeners = new Listeners<number>();
  const entries = new Map<number, ListenerEntry<number>>();
  const model = new Set<number>();
  for (let step = 0; step < 3000; step++) {
    const item = random.next(8);
    const entry = entries.get(item);
    const isAdded = item % 2 === 0 ? random.chance(0.5) : entry === undefined;
    if (item % 2 === 0) {
      if (isAdded) listeners.add(item);
      else listeners.delete(item);
    } else if (entry === undefined) {
      entries.set(item, listeners.addEntry(item));
    } else {
      listeners.deleteEntry(entry);
      entries.delete(item);
    }
    if (isAdded) model.add(item);
    else model.delete(item);
    assert.equal([...listeners], [...model]);
  }
});

test.run();
