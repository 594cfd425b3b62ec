// The timeouts of a client's requests. Requests that start in the same millisecond with the same timeout share a
// timer, because a timer for each took a tenth of the CPU time of an append.
//
// Invariant: a timer exists only while one of its requests is open, so it never keeps an idle process alive.
import { clearTimeout, performance, setTimeout } from './timers.ts';

export interface Expiring {
  /** Must not throw. */
  expire(): void;
}

/** One timer, which expires its requests in the order in which they were added. */
export class Deadline {
  readonly #startMs: number;
  readonly #timeoutMs: number;
  readonly #timer: NodeJS.Timeout;
  readonly #requests: (Expiring | null)[] = [];
  #openCount = 0;
  #isOver = false;

  constructor(startMs: number, timeoutMs: number) {
    this.#startMs = startMs;
    this.#timeoutMs = timeoutMs;
    this.#timer = setTimeout(() => this.#expire(), timeoutMs);
  }

  accepts(startMs: number, timeoutMs: number): boolean {
    return !this.#isOver && startMs === this.#startMs && timeoutMs === this.#timeoutMs;
  }

  /** Returns 0 once the timer has fired, which can be slightly early. */
  remainingMs(nowMs: number): number {
    return this.#isOver ? 0 : this.#startMs + this.#timeoutMs - nowMs;
  }

  /** Returns the slot to pass to `remove`. */
  add(request: Expiring): number {
    this.#openCount++;
    return this.#requests.push(request) - 1;
  }

  /** Must be called once for each request, also for one that has expired. */
  remove(slot: number): void {
    this.#requests[slot] = null;
    if (--this.#openCount > 0) return;
    this.#isOver = true;
    clearTimeout(this.#timer);
  }

  #expire(): void {
    this.#isOver = true;
    for (const request of this.#requests) request?.expire();
  }
}

export class Deadlines {
  readonly #nowMs: () => number;
  #newest: Deadline | null = null;

  constructor(nowMs = (): number => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** Returns a deadline `timeoutMs` from now. The caller must add its request immediately. */
  after(timeoutMs: number): Deadline {
    const startMs = Math.floor(this.#nowMs());
    if (!this.#newest?.accepts(startMs, timeoutMs)) this.#newest = new Deadline(startMs, timeoutMs);
    return this.#newest;
  }
}
