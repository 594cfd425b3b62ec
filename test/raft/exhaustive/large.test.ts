// The model checker within its large bounds, and against its planted bugs. One search cannot afford all kinds of
// events together, so each widens other bounds. docs/internals/testing.md lists them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { growthBugs } from '../../planted/growth-bugs.ts';
import { namesIn } from '../../planted/plant.ts';
import { type Bounds, describeBounds } from './bounds.ts';
import { buildChecker, buildCheckerWithBugs } from '../../planted/model-checker-build.ts';
import type { Task } from './check.ts';
import { assertFound, assertSafe } from './expectations.ts';
import { MARKS } from './marks.ts';
import type { Property } from './safety.ts';

const test = suite('raft/exhaustive, large bounds');

const RANDOM_RUNS = 200;
const ALL = [1, 2, 3];
const BASE: Bounds = {
  terms: 2,
  proposals: 0,
  crashes: [],
  fullDisks: [],
  campaigns: [],
  leaderTicks: false,
};

const SEARCHES: readonly Task[] = [
  {
    bounds: { ...BASE, crashes: ALL, fullDisks: ALL, campaigns: ALL },
    marks: [
      'the leader crashes before it syncs the entry',
      'the leader crashes between the sync and the commit of the entry',
      'a full disk truncates the entry on the leader',
      'a new voter loses the entry in a crash',
      'a full disk truncates the entry on a new voter',
      'a second attempt is committed after the first was lost',
      'the former sole voter is elected by three voters',
      'a new voter is elected before it has synced the entry',
      'a replica votes while it regards itself as a learner',
      'a new voter commits the entry as the leader',
    ],
  },
  {
    bounds: { ...BASE, proposals: 1, crashes: ALL, campaigns: [2] },
    marks: [
      'the leader commits alone while the entry is unsynced',
      'the new voters commit an entry that the leader has not synced',
      'a later leader overwrites an entry',
    ],
  },
  {
    bounds: { ...BASE, terms: 3, crashes: [1], campaigns: [2] },
    marks: ['a third term has a leader of three voters', 'a later leader overwrites an entry'],
  },
  {
    bounds: { ...BASE, terms: 1, proposals: 2, crashes: ALL, fullDisks: ALL },
    marks: ['the entry is committed', 'the leader commits alone while the entry is unsynced'],
  },
  {
    bounds: { ...BASE, campaigns: [2], leaderTicks: true },
    marks: ['a leader steps down without a quorum', 'a new voter commits the entry as the leader'],
  },
];

const BUGS: Readonly<Record<string, readonly [Property, Bounds]>> = {
  'growth-without-its-rule': ['leader completeness', { ...BASE, crashes: [1] }],
  'growth-sent-before-sync': ['election safety', { ...BASE, crashes: [1], campaigns: [2] }],
  'commits-alone-after-growth': ['leader completeness', { ...BASE, proposals: 1, campaigns: [2] }],
  'elected-alone-after-growth': ['election safety', { ...BASE, crashes: [1], campaigns: [1, 2] }],
  'truncated-growth-stays': ['assertion', { ...BASE, terms: 1, fullDisks: ALL }],
};

test('every mark has a search, and every planted bug a test', () => {
  const required = new Set(SEARCHES.flatMap(({ marks = [] }) => marks));
  assert.equal([...required].sort(), Object.keys(MARKS).sort());
  assert.equal(Object.keys(BUGS), growthBugs.flatMap(namesIn));
});

for (const [bug, [property, bounds]] of Object.entries(BUGS)) {
  test(`the search finds ${bug}, but nothing while the bug is off`, async () => {
    const check = await buildCheckerWithBugs('large');
    assertFound(bug, property, check(bug, { bounds }));
    assert.is(check('none', { bounds }).counterexample, null);
  });
}

for (const task of SEARCHES) {
  test(`no run is unsafe with ${describeBounds(task.bounds)}`, async () => {
    const check = await buildChecker('large');
    assertSafe(task, check({ ...task, randomRuns: RANDOM_RUNS }));
  });
}

test.run();
