// The exhaustive search. It ends only when no state is left, or at a violation; it has no limit on depth or time.
//
// Listing the states of the group one by one is too slow even for two terms. The search therefore groups them by their
// history (partition.ts), and gives every input to every replica state of a partition. A step that changes the history
// adds its result to another partition. By induction, every state of every run is a combination in the partition of its
// history. The reverse need not hold, so trace.ts confirms each finding with a real run.
import type { History } from './history.ts';
import type { Model } from './model.ts';
import { Partition } from './partition.ts';
import type { Step } from './replica-graph.ts';
import { checkDurability, Violation } from './safety.ts';

export interface Observer {
  /** `history` is the one before the step. */
  step(step: Step, history: History): void;
  completed(partition: Partition): void;
}

export interface Finding {
  readonly violation: Violation;
  readonly history: History;
}

export class Search {
  readonly #model: Model;
  readonly #observer: Observer;
  readonly #pending = new Map<History, Partition>();
  /** The pending partitions by rank. A partition is complete once all those of lower ranks have been explored. */
  readonly #byRank: (Partition[] | undefined)[] = [];
  readonly #predecessors = new Map<History, History[]>();

  constructor(model: Model, observer: Observer) {
    this.#model = model;
    this.#observer = observer;
  }

  /** Returns null if no state within the bounds violates a property. */
  run(): Finding | null {
    const { replicas, history } = this.#model.first;
    const first = this.#partitionOf(history);
    for (const [i, state] of replicas.entries()) first.replicas[i]!.add(state);
    for (const partitions of this.#byRank) {
      for (const partition of partitions?.splice(0) ?? []) {
        try {
          this.#explore(partition);
        } catch (error) {
          if (!(error instanceof Violation)) throw error;
          return { violation: error, history: partition.history };
        }
      }
    }
    if (this.#pending.size > 0) throw new Error('the rank of a history must rise with every change');
    return null;
  }

  /** Returns the history and all those from which the search has reached it. */
  ancestorsOf(history: History): Set<History> {
    const ancestors = new Set([history]);
    // The loop also visits the histories that it adds.
    for (const one of ancestors) {
      for (const predecessor of this.#predecessors.get(one)!) ancestors.add(predecessor);
    }
    return ancestors;
  }

  #explore(partition: Partition): void {
    const { history } = partition;
    this.#pending.delete(history);
    // The replicas whose steps lead to each later partition.
    const exits = new Map<Partition, Set<number>>();
    partition.forEachInput((state, input) => {
      const step = this.#model.step(state, input, history);
      if (step === null || (step.to === state && step.sent.length === 0 && step.failure === null)) return;
      const next = this.#model.histories.after(history, step);
      this.#observer.step(step, history);
      const target = next === history ? partition : this.#partitionOf(next);
      target.addResultOf(step);
      if (target !== partition)
        exits.set(target, (exits.get(target) ?? new Set<number>()).add(state.replicaId));
    });
    checkDurability(history.commits, (at, entry) => partition.isOnDisk(at, entry));
    for (const [target, replicaIds] of exits) {
      this.#predecessors.get(target.history)!.push(history);
      for (const replicaId of replicaIds) target.addBystanders(partition, replicaId);
    }
    this.#observer.completed(partition);
  }

  #partitionOf(history: History): Partition {
    let partition = this.#pending.get(history);
    if (partition === undefined) {
      partition = new Partition(history);
      this.#pending.set(history, partition);
      this.#predecessors.set(history, []);
      this.#byRank[history.rank] ??= [];
      this.#byRank[history.rank]!.push(partition);
    }
    return partition;
  }
}
