// The claimed records whose handlers have not begun. A handler may block the event loop, and while it does no
// lease is extended. So the loop gets a turn between such handlers, and an extension that is due comes first.
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Lease } from './leases.ts';

/** Handlers begin one after the other for so long, or for this share of a lease, before the loop turns. */
const SLICE_MS_MAX = 100;
const SLICES_PER_LEASE = 10;

export interface StartPorts {
  /** Resolves when the server has been asked whether the lease still holds. Never rejects. */
  confirm(lease: Lease): Promise<void>;
  /** True if the handler has ended already. */
  start(lease: Lease): boolean;
  /** None is left to begin. */
  emptied(): void;
}

export class StartQueue {
  readonly #ports: StartPorts;
  #leases: Lease[] = [];
  /** The place of the next one in `#leases`. */
  #next = 0;
  #isStarting = false;

  constructor(ports: StartPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#leases.length - this.#next;
  }

  add(leases: readonly Lease[]): void {
    this.#leases = this.takeAll().concat(leases);
    if (!this.#isStarting) void this.#startAll();
  }

  /** Those that have not begun, and now never will. */
  takeAll(): Lease[] {
    const rest = this.#leases.slice(this.#next);
    this.#leases = [];
    this.#next = 0;
    return rest;
  }

  async #startAll(): Promise<void> {
    this.#isStarting = true;
    let turnedMs = performance.now();
    // All answers that were read together get their leases first. Then the workers take turns, each with its own.
    await nextTurn();
    while (this.size > 0) {
      const lease = this.#leases[this.#next]!;
      let nowMs = performance.now();
      if (nowMs - turnedMs > Math.min(SLICE_MS_MAX, lease.leaseMs / SLICES_PER_LEASE)) {
        // In the first turn the settlements are made, in the second they are written to the socket.
        await nextTurn();
        await nextTurn();
        nowMs = performance.now();
        turnedMs = nowMs;
      }
      if (nowMs >= lease.extendAtMs) await this.#ports.confirm(lease);
      if (this.#leases[this.#next] !== lease) continue;
      this.#next += 1;
      const hasEnded = this.#ports.start(lease);
      if (!hasEnded) await promisesSettled();
    }
    this.takeAll();
    this.#isStarting = false;
    this.#ports.emptied();
  }
}

/** Waits out the microtasks, so that a handler which blocks after an `await` is seen to have done so. */
function promisesSettled(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}
