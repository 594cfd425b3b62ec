// All states of the group that have one history: a set of states for each replica, and a set of messages. The partition
// stands for every combination of one state from each set, with a network that has all the messages.
import type { History } from './history.ts';
import type { Delivery, Input } from './inputs.ts';
import type { ReplicaState, Step } from './replica-graph.ts';

export class Partition {
  readonly history: History;
  /** Replica 1 comes first. */
  readonly replicas: readonly Set<ReplicaState>[] = [new Set(), new Set(), new Set()];
  readonly network = new Set<Delivery>();
  readonly #inboxes: readonly Delivery[][] = [[], [], []];

  constructor(history: History) {
    this.history = history;
  }

  get combinationCount(): number {
    return this.replicas.reduce((product, states) => product * states.size, 1);
  }

  addResultOf({ to, sent }: Step): void {
    this.replicas[to.replicaId - 1]!.add(to);
    for (const delivery of sent) this.#addMessage(delivery);
  }

  /** Adds what a step of that replica leaves unchanged: the messages, and the states of the other two replicas. */
  addBystanders(source: Partition, replicaId: number): void {
    for (const delivery of source.network) this.#addMessage(delivery);
    for (const [i, states] of source.replicas.entries()) {
      if (i === replicaId - 1) continue;
      for (const state of states) this.replicas[i]!.add(state);
    }
  }

  /** Visits each state with each of its inputs once, including the states and messages that `visit` adds. */
  forEachInput(visit: (state: ReplicaState, input: Input) => void): void {
    const deliveredCounts = new Map<ReplicaState, number>();
    let messageCount: number;
    do {
      messageCount = this.network.size;
      for (const [i, states] of this.replicas.entries()) {
        const inbox = this.#inboxes[i]!;
        for (const state of states) {
          if (!deliveredCounts.has(state)) for (const input of state.enabled) visit(state, input);
          for (let at = deliveredCounts.get(state) ?? 0; at < inbox.length; at++) visit(state, inbox[at]!);
          deliveredCounts.set(state, inbox.length);
        }
      }
    } while (this.network.size > messageCount);
  }

  /** Whether every combination has the entry on some disk. */
  isOnDisk(at: number, entry: string): boolean {
    return this.replicas.some((states) => [...states].every(({ disk }) => disk[at] === entry));
  }

  #addMessage(delivery: Delivery): void {
    if (this.network.has(delivery)) return;
    this.network.add(delivery);
    this.#inboxes[delivery.message.to - 1]!.push(delivery);
  }
}
