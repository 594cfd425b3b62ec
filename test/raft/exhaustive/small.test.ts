// The model checker within its smallest useful bounds. large.test.ts has the others.
import { suite } from 'uvu';
import { buildChecker, buildCheckerWithBugs } from '../../planted/model-checker-build.ts';
import type { Task } from './check.ts';
import { assertFound, assertSafe } from './expectations.ts';

const test = suite('raft/exhaustive, small bounds');

const TASK: Task = {
  bounds: { terms: 2, proposals: 0, crashes: [1], fullDisks: [], campaigns: [], leaderTicks: false },
  marks: [
    'the leader crashes before it syncs the entry',
    'the leader crashes between the sync and the commit of the entry',
    'the entry is committed',
    'a second attempt is committed after the first was lost',
  ],
  randomRuns: 10,
};

test('no crash of the leader makes the change from one voter to three unsafe', async () => {
  const check = await buildChecker('small');
  assertSafe(TASK, check(TASK));
});

test('without its rule, the change loses a committed entry', async () => {
  const check = await buildCheckerWithBugs('small');
  const bug = 'growth-without-its-rule';
  assertFound(bug, 'leader completeness', check(bug, { bounds: TASK.bounds }));
});

test.run();
