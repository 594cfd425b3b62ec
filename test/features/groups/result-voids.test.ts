// The list of results to void, at its limit, and the jobs whose results may arrive late.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LateResults } from '../../../src/features/groups/results/late-results.ts';
import { PENDING_VOIDS_MAX, ResultVoids } from '../../../src/replica/modules/groups/result-voids.ts';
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

test('in a cluster, a result may still arrive for each job that an earlier leader has handed out', () => {
  const voids = new ResultVoids(0);
  voids.add({ offset: 2, claim: 2, attempts: 1, isDone: false });
  const rows = [1, 0].map((claim, offset) => ({ offset, claim }));
  const group = { resultsMs: 1_000, voids, rows: () => rows, get: (offset) => rows[offset] };
  const lateIn = (cluster) => new LateResults({ service: { parts: { directory: { cluster } } } }, group);
  const offsetsOf = (late) => [0, 1, 2].filter((offset) => late.has(offset));
  assert.equal(offsetsOf(lateIn(null)), []);
  const late = lateIn({});
  late.prune(0);
  assert.equal(offsetsOf(late), [0, 2]);
  voids.markWritten([{ offset: 2, claim: 2 }]);
  late.prune(60_000);
  assert.equal(offsetsOf(late), [0]);
});

test.run();
