// Finds a real run for something that the search has reached, shortens it, and describes it.
//
// This second search has one state per replica, and the core holds its messages as in production. It is not exhaustive.
// It stays within the histories that lead to the goal, and gives each of them an equal share of its work.
import type { History } from './history.ts';
import type { Action, GroupState, Model } from './model.ts';
import type { Step } from './replica-graph.ts';
import { Violation } from './safety.ts';

/** Decides whether a run ends with this step. `history` is the one before it. */
export type Goal = (step: Step, history: History, violation: Violation | null) => boolean;

export interface Run {
  readonly steps: readonly Step[];
  /** What the last step violates. */
  readonly violation: Violation | null;
}

interface Visit {
  readonly state: GroupState;
  readonly actions: readonly Action[];
}

interface Queue {
  readonly visits: Visit[];
  doneCount: number;
}

const VISITS_MAX = 100_000;

/** Returns null if it finds no run. No single step can be removed from the result. */
export function findRun(model: Model, histories: ReadonlySet<History>, goal: Goal): Run | null {
  const queues = new Map<History, Queue>(
    [...histories].map((history) => [history, { visits: [], doneCount: 0 }]),
  );
  queues.get(model.first.history)!.visits.push({ state: model.first, actions: [] });
  const messageCounts = new Map<string, number>();
  for (let count = 0; count < VISITS_MAX; count++) {
    const visit = takeNext(queues.values());
    if (visit === null) break;
    for (const action of model.actionsOf(visit.state)) {
      const step = model.stepOf(visit.state, action);
      if (step === null) continue;
      const state = attempt(model, visit.state, step);
      const violation = state instanceof Violation ? state : null;
      if (goal(step, visit.state.history, violation))
        return shortened(model, [...visit.actions, action], goal);
      if (state instanceof Violation || !queues.has(state.history) || !isNew(messageCounts, state)) continue;
      queues.get(state.history)!.visits.push({ state, actions: [...visit.actions, action] });
    }
  }
  return null;
}

function takeNext(queues: Iterable<Queue>): Visit | null {
  let next: Queue | null = null;
  for (const queue of queues) {
    if (queue.doneCount < queue.visits.length && queue.doneCount < (next?.doneCount ?? Infinity))
      next = queue;
  }
  return next === null ? null : next.visits[next.doneCount++]!;
}

export function describeRun({ steps, violation }: Run): string {
  const lines = steps.flatMap(({ input, to }, i) => [
    `${String(i + 1).padStart(3)}. replica ${to.replicaId} ${input.text}`,
    `       ${to.status}`,
  ]);
  return [...lines, violation?.message ?? ''].join('\n');
}

function attempt(model: Model, state: GroupState, step: Step): GroupState | Violation {
  try {
    return model.after(state, step);
  } catch (error) {
    if (error instanceof Violation) return error;
    throw error;
  }
}

/** Records the state, unless the same replicas and history were seen with at least as many messages. */
function isNew(messageCounts: Map<string, number>, { replicas, network, history }: GroupState): boolean {
  const key = `${replicas.map(({ id }) => id)} ${history.id}`;
  if ((messageCounts.get(key) ?? -1) >= network.size) return false;
  messageCounts.set(key, network.size);
  return true;
}

function shortened(model: Model, actions: readonly Action[], goal: Goal): Run {
  for (let i = actions.length - 1; i >= 0; i--) {
    const fewer = actions.toSpliced(i, 1);
    if (replay(model, fewer, goal) !== null) return shortened(model, fewer, goal);
  }
  return replay(model, actions, goal)!;
}

/** Returns null unless the actions are possible and reach the goal. */
function replay(model: Model, actions: readonly Action[], goal: Goal): Run | null {
  const steps: Step[] = [];
  let state = model.first;
  for (const action of actions) {
    const { replicaId, input } = action;
    const isPossible = model
      .actionsOf(state)
      .some((one) => one.replicaId === replicaId && one.input === input);
    const step = isPossible ? model.stepOf(state, action) : null;
    if (step === null) return null;
    steps.push(step);
    const next = attempt(model, state, step);
    const violation = next instanceof Violation ? next : null;
    if (goal(step, state.history, violation)) return { steps, violation };
    if (next instanceof Violation) return null;
    state = next;
  }
  return null;
}
