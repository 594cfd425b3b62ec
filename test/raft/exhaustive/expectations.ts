// What the tests assert about the report of a search.
import * as assert from 'uvu/assert';
import { describeBounds } from './bounds.ts';
import type { Report, Task } from './check.ts';
import type { Property } from './safety.ts';

/** Also prints the size of the search. */
export function assertSafe({ bounds }: Task, report: Report): void {
  const { counterexample, historyCount, replicaStateCount, combinationCount, randomHistoryCount } = report;
  if (counterexample !== null) assert.unreachable(`the search found a violation:\n${counterexample.trace}`);
  assert.equal(report.missingMarks, [], 'the search must reach these situations in a real run');
  assert.ok(
    randomHistoryCount > 10,
    `the random runs must reach more than 10 histories, not ${randomHistoryCount}`,
  );
  console.log(
    `${describeBounds(bounds)}: complete with ${historyCount} histories, ${replicaStateCount} replica states and ` +
      `${combinationCount} group states; random runs reached ${randomHistoryCount} of the histories`,
  );
}

/** Also prints the run. */
export function assertFound(bug: string, property: Property, { counterexample }: Report): void {
  assert.ok(counterexample, `the search must find ${bug}`);
  assert.is(counterexample.property, property, counterexample.trace);
  assert.is.not(counterexample.stepCount, null, counterexample.trace);
  console.log(`${bug}:\n${counterexample.trace}`);
}
