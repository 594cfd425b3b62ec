// Shares the event loop among all workers of the process. A handler may block the loop, and while it does, no
// worker can extend a lease or send a settlement. So only one worker starts handlers at a time, and after each
// time slice all workers extend the leases that are due.
import { clearInterval, nextTurn, performance, setInterval } from '../timers.ts';
import { waitAtMost } from './timeout.ts';

const HEARTBEAT_MS = 250;
/** The longest time for which one slow server delays the workers of other servers. */
const RESPONSE_WAIT_MS = 500;

export interface LeaseHolder {
  /** Extends the leases that are due. Returns the extension in flight, which never rejects, or null. */
  extendDue(): Promise<void> | null;
}

class Scheduler {
  /** Time spent in starting handlers since the last `pause`. */
  busyMs = 0;
  readonly #holders = new Set<LeaseHolder>();
  /** Extensions that a pause has already waited for. */
  readonly #awaited = new WeakSet<Promise<void>>();
  readonly #waiting: (() => void)[] = [];
  #isLocked = false;
  #heartbeat: NodeJS.Timeout | undefined;
  #lastBeatMs = 0;
  #previousBeatMs = 0;

  /**
   * The loop has polled its sockets since this time, so a response that is read now arrived later. The last
   * heartbeat does not prove that: a process that was frozen may run its timers before it polls.
   */
  get polledSinceMs(): number {
    return this.#previousBeatMs;
  }

  add(holder: LeaseHolder): void {
    this.#holders.add(holder);
    if (this.#holders.size > 1) return;
    this.#lastBeatMs = performance.now();
    this.#beat();
    this.#heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS).unref();
  }

  remove(holder: LeaseHolder): void {
    this.#holders.delete(holder);
    if (this.#holders.size === 0) clearInterval(this.#heartbeat);
  }

  /**
   * Acquires the lock for starting handlers, in FIFO order. Returns null if the lock was acquired
   * immediately.
   */
  lock(): Promise<void> | null {
    if (this.#isLocked) return new Promise((resolve) => this.#waiting.push(resolve));
    this.#isLocked = true;
    return null;
  }

  unlock(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#isLocked = false;
    else next();
  }

  /** Lets all workers send their settlements and extend their leases. The caller holds the lock. */
  async pause(): Promise<void> {
    // In the first turn the settlements are made, in the second they are written to the socket.
    await nextTurn();
    await nextTurn();
    const extensions = [...this.#holders]
      .flatMap((holder) => holder.extendDue() ?? [])
      .filter((extension) => !this.#awaited.has(extension));
    for (const extension of extensions) this.#awaited.add(extension);
    if (extensions.length > 0) await resolvesSoon(Promise.all(extensions));
    this.busyMs = 0;
  }

  #beat(): void {
    this.#previousBeatMs = this.#lastBeatMs;
    this.#lastBeatMs = performance.now();
  }
}

export const scheduler = new Scheduler();

/** Waits for a response while other workers wait for the lock. False if the response takes too long. */
export function resolvesSoon(response: Promise<unknown>): Promise<boolean> {
  return waitAtMost(response, RESPONSE_WAIT_MS);
}
