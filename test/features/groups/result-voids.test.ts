// The list of results to void, at its limit.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { PENDING_VOIDS_MAX, ResultVoids } from '../../../src/replica/modules/result-voids.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';

const test = suite('groups/result-voids');

test('an overflow affects only the span of the jobs that did not fit, also after a snapshot', () => {
  const full = new ResultVoids(0);
  const add = (offset, isDone) => full.add({ offset, claim: 1, attempts: 1, isDone });
  for (let i = 0; i < PENDING_VOIDS_MAX; i++) add(100 + i, true);
  for (const offset of [3, 1]) add(offset, true);
  add(5, false);
  const w = new Writer();
  full.write(w);
  const voids = ResultVoids.read(new Reader(w.copy()));
  const failing = (check) => [0, 1, 2, 3, 4, 5, 6].filter((offset) => !voids[check](offset));
  assert.is(voids.size, PENDING_VOIDS_MAX);
  assert.equal([failing('isDoneResultValid'), failing('provesSuccess')], [[1, 2, 3], [5]]);
});

test('a result from before the upgrade does not prove success', () => {
  const voids = new ResultVoids(2);
  assert.equal(
    [voids.provesSuccess(1), voids.provesSuccess(2), voids.isDoneResultValid(1)],
    [false, true, true],
  );
});

test.run();
