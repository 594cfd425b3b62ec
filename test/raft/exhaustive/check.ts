// The entry point of planted/model-checker-build.ts: runs one search, and reports its result as plain data.
import type { Bounds } from './bounds.ts';
import { Histories, type History } from './history.ts';
import { MARKS, type Mark } from './marks.ts';
import { Model } from './model.ts';
import type { Partition } from './partition.ts';
import { checkRandomRuns } from './random-runs.ts';
import type { Property } from './safety.ts';
import { type Finding, Search } from './search.ts';
import { describeRun, findRun } from './trace.ts';

export interface Task {
  readonly bounds: Bounds;
  /** The situations that the search must reach. */
  readonly marks?: readonly Mark[];
  /** The number of random runs that check the search. */
  readonly randomRuns?: number;
}

export interface Counterexample {
  readonly property: Property;
  /** Null if no real run was found. The violation may then be in a combination that no run reaches. */
  readonly stepCount: number | null;
  readonly trace: string;
}

export interface Report {
  /** The search is complete only if this is null. */
  readonly counterexample: Counterexample | null;
  readonly historyCount: number;
  /** The states of single replicas that the real core produced, including those just beyond the highest term. */
  readonly replicaStateCount: number;
  /** The states of the group that the partitions stand for. */
  readonly combinationCount: number;
  /** The marks for which no real run was found. */
  readonly missingMarks: readonly Mark[];
  readonly randomHistoryCount: number;
}

export function check({ bounds, marks = [], randomRuns = 0 }: Task): Report {
  const model = new Model(bounds, new Histories(bounds), 'votes');
  const partitions = new Map<History, Partition>();
  const reached = new Map<Mark, History>();
  let unreached = marks;
  const search = new Search(model, {
    step(step, history) {
      for (const mark of unreached) {
        if (!MARKS[mark](step, history)) continue;
        reached.set(mark, history);
        unreached = marks.filter((one) => !reached.has(one));
      }
    },
    completed: (partition) => void partitions.set(partition.history, partition),
  });
  const finding = search.run();
  const exact = new Model(bounds, model.histories, 'all');
  const hasRun = (mark: Mark): boolean =>
    reached.has(mark) && findRun(exact, search.ancestorsOf(reached.get(mark)!), MARKS[mark]) !== null;
  return {
    counterexample: finding === null ? null : confirm(finding, search, exact),
    historyCount: partitions.size,
    replicaStateCount: model.graphs.reduce((sum, graph) => sum + graph.stateCount, 0),
    combinationCount: [...partitions.values()].reduce(
      (sum, partition) => sum + partition.combinationCount,
      0,
    ),
    missingMarks: marks.filter((mark) => !hasRun(mark)),
    randomHistoryCount: finding === null ? checkRandomRuns(model, partitions, randomRuns) : 0,
  };
}

function confirm({ violation, history }: Finding, search: Search, exact: Model): Counterexample {
  const { property, message } = violation;
  const run = findRun(
    exact,
    search.ancestorsOf(history),
    (_step, _history, found) => found?.property === property,
  );
  if (run !== null) return { property, stepCount: run.steps.length, trace: describeRun(run) };
  const trace = `${message}\nNo real run was found; see pledges.ts. The history is ${JSON.stringify(history)}`;
  return { property, stepCount: null, trace };
}
