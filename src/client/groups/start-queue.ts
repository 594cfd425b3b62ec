// The claimed records whose handlers have not started. Handlers start in time slices, which the scheduler hands
// to the workers of the process in turn. A lease whose extension is due is confirmed before its handler starts.
import type { Lease } from './leases.ts';
import { resolvesSoon, scheduler } from './scheduler.ts';
import { nextTick, nextTurn, performance } from '../timers.ts';

/**
 * Handlers start back to back for at most this long, or a tenth of a lease, before the worker yields to the
 * event loop.
 */
const SLICE_MS_MAX = 100;
const SLICES_PER_LEASE = 10;

export interface StartPorts {
  /** Resolves when the server has been asked whether the lease still holds. Never rejects. */
  confirm(lease: Lease): Promise<void>;
  /** Starts the handler. Returns true if it finished synchronously. */
  start(lease: Lease): boolean;
  /** Called when no handlers are left to start. */
  emptied(): void;
}

export class StartQueue {
  readonly #ports: StartPorts;
  #leases: Lease[] = [];
  /** The index in `#leases` of the next lease to start. */
  #next = 0;
  #isStarting = false;
  /**
   * The lease that was last checked with the server. Its handler may start without another check, because on
   * a slow network the next extension is already due when the response arrives.
   */
  #confirmed: Lease | null = null;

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

  /** Removes and returns the leases whose handlers have not started. */
  takeAll(): Lease[] {
    const rest = this.#leases.slice(this.#next);
    this.#leases = [];
    this.#next = 0;
    return rest;
  }

  async #startAll(): Promise<void> {
    this.#isStarting = true;
    // Wait until all responses that were read together have their leases. Then the workers take turns
    // starting their handlers.
    await nextTurn();
    await scheduler.lock();
    if (this.size > 0 && scheduler.busyMs > sliceMs(this.#leases[this.#next]!)) await scheduler.pause();
    let nowMs = performance.now();
    while (this.size > 0) {
      const lease = this.#leases[this.#next]!;
      if (scheduler.busyMs > sliceMs(lease)) {
        await this.#waitForNextSlice();
        nowMs = performance.now();
      } else if (nowMs >= lease.extendAtMs && !this.#isConfirmed(lease, nowMs)) {
        await this.#confirm(lease);
        nowMs = performance.now();
      } else {
        this.#next += 1;
        const hasEnded = this.#ports.start(lease);
        if (!hasEnded) await promisesSettled();
        const startedMs = nowMs;
        nowMs = performance.now();
        scheduler.busyMs += nowMs - startedMs;
      }
    }
    this.takeAll();
    this.#confirmed = null;
    this.#isStarting = false;
    this.#ports.emptied();
    scheduler.unlock();
  }

  async #waitForNextSlice(): Promise<void> {
    await scheduler.pause();
    scheduler.unlock();
    await scheduler.lock();
    // If another worker ran handlers meanwhile, yield to the event loop again. Keep the lock, so that this
    // worker runs next.
    if (scheduler.busyMs > 0) await scheduler.pause();
  }

  #isConfirmed(lease: Lease, nowMs: number): boolean {
    return lease.loss !== null || (lease === this.#confirmed && nowMs < lease.endsAtMs);
  }

  async #confirm(lease: Lease): Promise<void> {
    const confirmation = this.#ports.confirm(lease);
    this.#confirmed = lease;
    if (await resolvesSoon(confirmation)) return;
    scheduler.unlock();
    await confirmation;
    await scheduler.lock();
  }
}

function sliceMs({ leaseMs }: Lease): number {
  return Math.min(SLICE_MS_MAX, leaseMs / SLICES_PER_LEASE);
}

/**
 * Waits for pending microtasks, so that the time for which a handler blocks after an `await` is measured too.
 */
function promisesSettled(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}
