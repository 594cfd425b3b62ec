// One connection's share of one of the node's three budgets for Kafka (front.ts).
import type { MemoryGate } from '../../memory-gate/gate.ts';
import { type Holder, Ticket } from '../../memory-gate/ticket.ts';

const STALLED = 'a connection stalled in a request or a response while other clients waited for its memory';

export interface MemoryUser {
  /** Unique among the connections of the node. */
  readonly name: string;
  readonly isClosed: boolean;
  /** Closes the connection, and logs the reason. */
  evict(reason: string): void;
}

/** The state of the transfer for which a connection holds memory. */
export type Progress = Pick<Holder, 'isWaitingForPeer' | 'bytesMoved'>;

/** For memory that is held while the node works, so that the client cannot delay its release. */
export const NEVER_STALLS: Progress = { isWaitingForPeer: false, bytesMoved: 0 };

export class MemoryShare extends Ticket {
  readonly #user: MemoryUser;

  constructor(gate: MemoryGate, user: MemoryUser, progress: Progress) {
    super(gate, {
      source: user.name,
      get isClosed(): boolean {
        return user.isClosed;
      },
      get isWaitingForPeer(): boolean {
        return progress.isWaitingForPeer;
      },
      get bytesMoved(): number {
        return progress.bytesMoved;
      },
      evict: (): void => user.evict(STALLED),
    });
    this.#user = user;
  }

  /** Waits after `reserve` or `take` has failed. Resolves with false if the connection was closed. */
  async waitForRoom(): Promise<boolean> {
    while (!this.#user.isClosed) if (await this.wait()) break;
    return !this.#user.isClosed;
  }

  /** Bytes that were charged stay charged until their holder releases them. */
  close(): void {
    this.unwatch();
    this.cancel();
  }
}
