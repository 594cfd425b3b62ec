// A group of three replicas within bounds: its first state, and what one input does to a state.
//
// The network is the set of all messages that were ever sent, and may deliver any of them at any time. That covers loss,
// duplication, reordering and delay, also across restarts.
import type { Bounds } from './bounds.ts';
import type { Holding } from './execution.ts';
import type { Histories, History } from './history.ts';
import {
  Deliveries,
  type Delivery,
  type Input,
  localInputsOf,
  PROPOSE,
  SYNC_HARD_STATE,
  SYNC_WRITE,
} from './inputs.ts';
import { ReplicaGraph, type ReplicaState, type Step } from './replica-graph.ts';
import { checkDurability } from './safety.ts';

export interface GroupState {
  /** Replica 1 comes first. */
  readonly replicas: readonly ReplicaState[];
  readonly network: ReadonlySet<Delivery>;
  readonly history: History;
}

export interface Action {
  readonly replicaId: number;
  readonly input: Input;
}

export class Model {
  readonly bounds: Bounds;
  readonly histories: Histories;
  readonly graphs: readonly ReplicaGraph[];
  /** Replica 1 leads term 1 as the sole voter, and the learners 2 and 3 have acknowledged its committed no-op. */
  readonly first: GroupState;

  constructor(bounds: Bounds, histories: Histories, holding: Holding) {
    const deliveries = new Deliveries();
    this.bounds = bounds;
    this.histories = histories;
    this.graphs = [1, 2, 3].map((id) => new ReplicaGraph(id, localInputsOf(id, bounds), deliveries, holding));
    this.first = this.#settled();
  }

  /** Returns null if the step would exceed a bound. */
  step(from: ReplicaState, input: Input, history: History): Step | null {
    if (input === PROPOSE && history.proposalCount >= this.bounds.proposals) return null;
    const step = this.graphs[from.replicaId - 1]!.step(from, input);
    return step.to.term > this.bounds.terms ? null : step;
  }

  actionsOf({ replicas, network }: GroupState): Action[] {
    return [
      ...replicas.flatMap(({ replicaId, enabled }) => enabled.map((input) => ({ replicaId, input }))),
      ...Array.from(network, (input) => ({ replicaId: input.message.to, input })),
    ];
  }

  stepOf({ replicas, history }: GroupState, { replicaId, input }: Action): Step | null {
    return this.step(replicas[replicaId - 1]!, input, history);
  }

  /** Throws a Violation if the step breaks a safety property. */
  after(state: GroupState, step: Step): GroupState {
    const history = this.histories.after(state.history, step);
    const replicas = state.replicas.with(step.to.replicaId - 1, step.to);
    checkDurability(history.commits, (at, entry) => replicas.some(({ disk }) => disk[at] === entry));
    const isKnown = step.sent.every((delivery) => state.network.has(delivery));
    return {
      replicas,
      network: isKnown ? state.network : new Set([...state.network, ...step.sent]),
      history,
    };
  }

  /** Starts the replicas, and then syncs every write and delivers every message once. */
  #settled(): GroupState {
    const replicas = this.graphs.map(({ first }) => first);
    let state: GroupState = { replicas, network: new Set(), history: this.histories.empty };
    const delivered = new Set<Input>();
    const isDue = ({ input }: Action): boolean =>
      input === SYNC_HARD_STATE || input === SYNC_WRITE || ('message' in input && !delivered.has(input));
    for (;;) {
      const action = this.actionsOf(state).find(isDue);
      if (action === undefined) return { ...state, network: new Set() };
      delivered.add(action.input);
      state = this.after(state, this.stepOf(state, action)!);
    }
  }
}
