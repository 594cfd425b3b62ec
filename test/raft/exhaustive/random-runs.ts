// Checks the search itself. Random runs use one live core per replica, without merging or replay. Every step must
// equal the one that the search used, and every state must be in the partition of its history.
import { prng } from '../support/prng.ts';
import type { History } from './history.ts';
import type { GroupState, Model } from './model.ts';
import type { Partition } from './partition.ts';
import type { Step } from './replica-graph.ts';

const ACTIONS_PER_RUN = 300;

/** Returns the number of histories that the runs reached. Throws if the search has missed a state. */
export function checkRandomRuns(
  model: Model,
  partitions: ReadonlyMap<History, Partition>,
  runCount: number,
): number {
  const reached = new Set<History>();
  for (let seed = 1; seed <= runCount; seed++) {
    const random = prng(seed);
    const executions = model.graphs.map((graph, i) => graph.replay(model.first.replicas[i]!));
    let state = model.first;
    for (let count = 0; count < ACTIONS_PER_RUN; count++) {
      const actions = model.actionsOf(state);
      const action = actions[random(actions.length)]!;
      const expected = model.stepOf(state, action);
      if (expected === null) continue;
      const at = action.replicaId - 1;
      const step = model.graphs[at]!.execute(executions[at]!, expected.from, action.input);
      const place = `run ${seed}, where replica ${action.replicaId} ${action.input.text}`;
      if (!isSame(step, expected)) throw new Error(`two replicas with one fingerprint differ in ${place}`);
      state = model.after(state, step);
      if (!contains(partitions.get(state.history), state))
        throw new Error(`the search missed the state in ${place}`);
      reached.add(state.history);
    }
  }
  return reached.size;
}

function isSame(one: Step, other: Step): boolean {
  const messagesOf = ({ sent }: Step): string => [...new Set(sent.map(({ id }) => id))].sort().join();
  return one.to === other.to && one.failure === other.failure && messagesOf(one) === messagesOf(other);
}

function contains(partition: Partition | undefined, { replicas, network }: GroupState): boolean {
  return (
    partition !== undefined &&
    replicas.every((state, i) => partition.replicas[i]!.has(state)) &&
    [...network].every((delivery) => partition.network.has(delivery))
  );
}
