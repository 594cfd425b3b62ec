// The state module that records how far the targets of a log's handoffs had advanced.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { HANDOFFS, HANDOFFS_MAX, type Handoff } from '../../src/replica/modules/handoffs.ts';
import { ModuleStates } from '../../src/replica/modules/states.ts';

const test = suite('replica/handoffs');

function handoff(target: number, end: number): Handoff {
  const logUid = target.toString(16).padStart(32, '0');
  return { log: `target-${target}`, logUid, end, term: 3, clusterId: 'ab'.repeat(16), catalogIndex: 17 };
}

test('a snapshot keeps the highest end of each target, in any order of changes', () => {
  const states = new ModuleStates();
  for (const change of [handoff(1, 5), handoff(2, 1), handoff(1, 9), handoff(1, 7)]) {
    states.of(HANDOFFS).apply(change);
  }
  assert.equal(states.fork().of(HANDOFFS).list(), [handoff(2, 1), handoff(1, 9)]);
});

test('at the limit, the target that was written to least recently is forgotten', () => {
  const table = HANDOFFS.create();
  for (let target = 0; target < HANDOFFS_MAX; target++) table.apply(handoff(target, 1));
  table.apply(handoff(0, 2));
  table.apply(handoff(HANDOFFS_MAX, 1));
  const rows = table.list();
  assert.equal([rows.length, rows[0], rows.at(-2)], [HANDOFFS_MAX, handoff(2, 1), handoff(0, 2)]);
});

test.run();
