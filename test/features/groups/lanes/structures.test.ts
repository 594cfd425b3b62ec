// The data structures of lanes and skipped jobs, mostly against sorted arrays.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DELAYED_PER_KEY_MAX, Lanes, offsetOf } from '../../../../src/features/groups/lanes/lanes.ts';
import { OffsetRanges } from '../../../../src/features/groups/lanes/offset-ranges.ts';
import { OffsetList } from '../../../../src/replica/modules/groups/offset-list.ts';
import { PAGE_JOBS, SkippedJobs } from '../../../../src/replica/modules/groups/skipped-jobs.ts';
import { Reader, Writer } from '../../../../src/wire/bytes.ts';
import { IN_FLIGHT_PER_GROUP_MAX } from '../../../../src/wire/groups/groups.ts';
import { Prng, testSeed } from '../../../support/prng.ts';

const test = suite('groups/lanes/structures');
const BASE = 2 ** 40;

const range = (start, end) => Array.from({ length: end - start }, (_, at) => start + at);

test('an offset list stays sorted when items are added in any order', () => {
  const prng = new Prng(testSeed('offset list'));
  const list = new OffsetList();
  const model = new Set();
  for (let round = 0; round < 60; round++) {
    const addedShare = [0, 0.5, 1][prng.next(3)];
    for (let left = prng.next(2_000); left > 0; left--) {
      const offset = BASE + 5 * round + prng.next(400);
      assert.is(list.has(offset), model.has(offset));
      list.delete(offset);
      model.delete(offset);
      if (!prng.chance(addedShare)) continue;
      list.add({ offset });
      model.add(offset);
    }
    const sorted = [...model].sort((a, b) => a - b);
    const from = BASE + prng.next(700);
    assert.equal(
      Array.from(list.values(), ({ offset }) => offset),
      sorted,
    );
    assert.is(list.first?.offset, sorted[0]);
    assert.is(
      list.firstFrom(from)?.offset,
      sorted.find((offset) => offset >= from),
    );
  }
});

test('skipped jobs match a sorted array across pages and snapshots', () => {
  const prng = new Prng(testSeed('skipped jobs'));
  let skipped = new SkippedJobs();
  let model = [];
  for (let round = 0, end = BASE; round < 60; round++) {
    const start = end + prng.next(prng.chance(0.2) ? 3 * PAGE_JOBS : 3);
    end = start + 1 + prng.next(prng.chance(0.2) ? 3 * PAGE_JOBS : 70);
    skipped.add(start, end);
    model.push(...range(start, end));
    const w = new Writer();
    skipped.write(w);
    skipped = new SkippedJobs();
    skipped.read(new Reader(w.view()));
    for (let left = 10; left > 0; left--) {
      const offset = end - prng.next(200);
      assert.is(skipped.firstFrom(offset), model.find((other) => other >= offset) ?? Infinity);
      assert.is(skipped.delete(offset), model.includes(offset));
      model = model.filter((other) => other !== offset);
    }
    const below = end - prng.next(3 * PAGE_JOBS);
    const deleted = [];
    const count = skipped.deleteBelow(below, (from, to) => deleted.push(...range(from, to)));
    assert.equal(
      deleted,
      model.filter((offset) => offset < below),
    );
    model.splice(0, count);
    assert.is(skipped.size, model.length);
  }
});

test('offset ranges match a sorted array, and refuse an offset beyond 32 bits from the first', () => {
  const prng = new Prng(testSeed('offset ranges'));
  const ranges = new OffsetRanges(BASE);
  const model = [BASE];
  for (let round = 0; round < 300; round++) {
    for (let left = prng.next(60); left > 0; left--) {
      const offset = model.at(-1) + (prng.chance(0.03) ? 2 ** 30 : 1 + prng.next(2));
      const fits = offset - model[0] < 2 ** 32 - 1;
      assert.is(ranges.push(offset), fits);
      if (fits) model.push(offset);
    }
    for (let left = model.length >> 2; left > 0; left--)
      ranges.delete(model.splice(prng.next(model.length), 1)[0]);
    model.splice(0, prng.next(model.length));
    ranges.deleteBelow(model[0]);
    const visited = [];
    const from = model[prng.next(model.length)] - prng.next(2);
    ranges.visitFrom(from, (offset) => visited.push(offset) > 0);
    assert.equal([visited, ranges.size], [model.filter((offset) => offset >= from), model.length]);
  }
});

/** Fair lanes in which key 1 has the unopened job 10, and key 2 has job 20. */
function twoLanes() {
  const fairness = { fair: true, maxHeldPerKey: 0 };
  const group = { fairness, settings: {}, size: 0, next: 0, skipped: new SkippedJobs() };
  const lanes = new Lanes(group);
  lanes.add(10, 1);
  lanes.add(20, 2);
  return { group, lanes };
}

test('a key with many delayed jobs opens no more while half of the rows are used', () => {
  const { group, lanes } = twoLanes();
  lanes.count(1, DELAYED_PER_KEY_MAX, 0);
  assert.is(offsetOf(lanes.next(Infinity)), 10);
  group.size = IN_FLIGHT_PER_GROUP_MAX / 2;
  lanes.take(lanes.next(Infinity));
  assert.is(lanes.next(Infinity), undefined);
  group.size--;
  lanes.resume(0);
  assert.is(offsetOf(lanes.next(Infinity)), 10);
});

test('a lane whose job cannot be read lets other lanes go first, and is retried', () => {
  const { lanes } = twoLanes();
  lanes.postpone(1, 2_000);
  lanes.resume(1_999);
  lanes.take(lanes.next(Infinity));
  assert.is(lanes.next(Infinity), undefined);
  lanes.resume(2_000);
  assert.is(offsetOf(lanes.next(Infinity)), 10);
});

test('a claim with an upper bound gets a job below it, whichever lane has the turn', () => {
  const { lanes } = twoLanes();
  lanes.endTurn(1);
  assert.equal([lanes.next(21).key, lanes.next(20).key, lanes.next(10)], [2, 1, undefined]);
});

test.run();
