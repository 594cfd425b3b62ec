// Detects forwarding loops, in which records would return to the log that they came from and be copied
// forever.
import { ORIGINS } from '../../replica/modules/forwards/origins.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ForwardError } from './retries.ts';

export class LoopGuard {
  readonly #replica: LogReplica;
  #targetUid = '';
  /**
   * The value of `#received()` when the target was identified. Only growth indicates a loop, because a cursor
   * may be left over from when records flowed the other way.
   */
  #receivedAtFirst = 0;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** Records the target's log_uid. Throws ForwardError if the target is this log or a clone of it. */
  identified(targetUid: string): void {
    const { name, descriptor } = this.#replica;
    if (targetUid === descriptor.uid) {
      throw new ForwardError('held', `the target is ${name} itself, or a clone of it: name another log`);
    }
    if (targetUid === this.#targetUid) return;
    this.#targetUid = targetUid;
    this.#receivedAtFirst = this.#received();
  }

  /** Throws ForwardError if the target has sent to this log since it was identified. */
  check(): void {
    if (this.#received() <= this.#receivedAtFirst) return;
    const problem = `the target is forwarded to ${this.#replica.name}, so records would circulate forever`;
    throw new ForwardError('held', `${problem}: remove this forward, or give one of the two another target`);
  }

  /** The sum of the cursors that the target's forwards have in this log. */
  #received(): number {
    let sum = 0;
    for (const { origin, next } of this.#replica.state.modules.of(ORIGINS).clients()) {
      if (origin.startsWith(this.#targetUid)) sum += next;
    }
    return sum;
  }
}
