// The states of one replica, and the steps between them. The real core computes each step once.
//
// A core cannot be copied, so a state keeps the inputs that first led to it, and a new core replays them.
import { HELD_MAX } from '../../../src/raft/send.ts';
import type { Message, Role } from '../../../src/raft/types.ts';
import { InvariantError } from '../../../src/wire/assert.ts';
import { describeStatus } from '../support/describe.ts';
import type { Entry, Replica } from '../support/replica.ts';
import { Execution, type Holding } from './execution.ts';
import { fingerprintOf, nameOf } from './fingerprint.ts';
import type { Deliveries, Delivery, Input, LocalInput } from './inputs.ts';

export interface ReplicaState {
  /** Unique within its graph. */
  readonly id: number;
  readonly replicaId: number;
  readonly role: Role;
  readonly term: number;
  readonly lastTerm: number;
  readonly commitIndex: number;
  /** The names of the entries in memory, and of those on disk. Equal lists of a graph are the same object. */
  readonly log: readonly string[];
  readonly disk: readonly string[];
  /** The index of the entry that makes one voter three, or 0 if the log in memory lacks it. */
  readonly growthIndex: number;
  readonly status: string;
  readonly enabled: readonly Input[];
  /** The step that first reached this state. */
  readonly origin: { readonly from: ReplicaState; readonly input: Input } | null;
  /** The steps computed so far, by the id of their input. */
  readonly steps: Map<number, Step>;
}

export interface Step {
  readonly from: ReplicaState;
  readonly input: Input;
  readonly to: ReplicaState;
  readonly sent: readonly Delivery[];
  /** The assertion that failed during the step, which then has no other result. */
  readonly failure: string | null;
}

export class ReplicaGraph {
  readonly first: ReplicaState;
  readonly #inputs: readonly LocalInput[];
  readonly #deliveries: Deliveries;
  readonly #holding: Holding;
  readonly #states = new Map<string, ReplicaState>();
  readonly #logs = new Map<string, readonly string[]>();
  /** Most steps change nothing, so the next step can often use the same core. */
  #last: { readonly execution: Execution; readonly state: ReplicaState } | null = null;

  constructor(replicaId: number, inputs: readonly LocalInput[], deliveries: Deliveries, holding: Holding) {
    this.#inputs = inputs;
    this.#deliveries = deliveries;
    this.#holding = holding;
    this.first = this.#stateOf(new Execution(replicaId, holding).replica, null);
  }

  get stateCount(): number {
    return this.#states.size;
  }

  step(from: ReplicaState, input: Input): Step {
    let step = from.steps.get(input.id);
    if (step === undefined) {
      const isReusable = this.#last?.state === from && this.#last.execution.heldCount < HELD_MAX / 2;
      const execution = isReusable ? this.#last!.execution : this.replay(from);
      step = this.execute(execution, from, input);
      this.#last = step.failure === null ? { execution, state: step.to } : null;
      from.steps.set(input.id, step);
    }
    return step;
  }

  /** Returns a new core in that state. */
  replay(state: ReplicaState): Execution {
    const inputs: Input[] = [];
    for (let at = state; at.origin !== null; at = at.origin.from) inputs.push(at.origin.input);
    const execution = new Execution(state.replicaId, this.#holding);
    for (const input of inputs.reverse()) execution.apply(input);
    return execution;
  }

  /** The execution must be in the state `from`. */
  execute(execution: Execution, from: ReplicaState, input: Input): Step {
    let messages: Message[];
    try {
      messages = execution.apply(input);
    } catch (error) {
      if (!(error instanceof InvariantError)) throw error;
      return { from, input, to: from, sent: [], failure: error.message };
    }
    const to = this.#stateOf(execution.replica, { from, input });
    return { from, input, to, sent: messages.map((message) => this.#deliveries.of(message)), failure: null };
  }

  #stateOf(replica: Replica, origin: ReplicaState['origin']): ReplicaState {
    const fingerprint = fingerprintOf(replica);
    const known = this.#states.get(fingerprint);
    if (known !== undefined) return known;
    const { role, term, lastTerm, commitIndex } = replica.running();
    const state: ReplicaState = {
      id: this.#states.size,
      replicaId: replica.id,
      role,
      term,
      lastTerm,
      commitIndex,
      log: this.#namesOf(replica.entries),
      disk: this.#namesOf(replica.disk.entries),
      growthIndex: replica.entries.findIndex(({ kind }) => kind === 'config') + 1,
      status: describeStatus(replica),
      enabled: this.#inputs.filter((input) => input.isEnabled(replica)),
      origin,
      steps: new Map(),
    };
    this.#states.set(fingerprint, state);
    return state;
  }

  #namesOf(entries: readonly Entry[]): readonly string[] {
    const names = entries.map(nameOf);
    const content = names.join();
    if (!this.#logs.has(content)) this.#logs.set(content, names);
    return this.#logs.get(content)!;
  }
}
