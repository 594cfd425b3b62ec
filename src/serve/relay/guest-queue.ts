// The appends of other nodes that wait while this node's memory gate holds them. They have been received already, so a
// refusal would make the sender transmit them again.
//
// Invariant: appends are admitted in the order of their arrival, and each after at most one pause of the gate.
import type { ReplicaContext } from '../../replica/context.ts';
import { Latch } from '../../segment/gates.ts';

export class GuestQueue {
  bytes = 0;
  readonly #context: Pick<ReplicaContext, 'memory' | 'yieldTurn'>;
  /** The part of `bytes` from each node. */
  readonly #bytesFrom = new Map<string, number>();
  readonly #changed = new Latch();
  /** The number of times that all waiting appends were admitted. */
  #round = 0;
  #isAdmitting = false;

  constructor(context: Pick<ReplicaContext, 'memory' | 'yieldTurn'>) {
    this.#context = context;
    context.memory.onPeersAdmitted = () => void this.#admit();
  }

  get mustWait(): boolean {
    return this.#changed.isAwaited || this.#context.memory.holdsPeers;
  }

  /**
   * Each node has its own room, or a busy one could cause every append of another to be refused. A sender's own gate
   * bounds what it sends, so mainly one with a larger budget fills its room.
   */
  isFullFor(nodeId: string): boolean {
    return this.mustWait && (this.#bytesFrom.get(nodeId) ?? 0) >= this.#context.memory.limitBytes;
  }

  /** Resolves when the append is admitted, or at the first tick at which it `isRefused` anyway. */
  async wait(nodeId: string, size: number, isRefused: () => boolean): Promise<void> {
    this.#count(nodeId, size);
    for (const round = this.#round; round === this.#round && !isRefused();) await this.#changed.wait();
    this.#count(nodeId, -size);
  }

  #count(nodeId: string, size: number): void {
    this.bytes += size;
    this.#bytesFrom.set(nodeId, (this.#bytesFrom.get(nodeId) ?? 0) + size);
  }

  tick(): void {
    if (!this.#context.memory.holdsPeers) this.#round++;
    this.#changed.release();
  }

  /** Gives the node's own clients one turn first, and then admits all, even if the clients have closed the gate again. */
  async #admit(): Promise<void> {
    if (this.#isAdmitting || this.bytes === 0) return;
    this.#isAdmitting = true;
    await this.#context.yieldTurn();
    this.#isAdmitting = false;
    this.#round++;
    this.#changed.release();
  }
}
