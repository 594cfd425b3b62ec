// Ways to wait: Latch, for one event that many wait for; SyncGate, which limits the disk syncs that run at once;
// and SharedSync, which lets one sync serve many callers.
import { isShortage } from '../index/disk.ts';

export class Latch {
  #waiting: Array<() => void> = [];

  get isAwaited(): boolean {
    return this.#waiting.length > 0;
  }

  wait(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Resolves all that wait now. */
  release(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}

/**
 * Lets at most N disk syncs run at once. The thread pool also serves cold reads and compression, and a sync may hold its
 * thread for milliseconds; with N = pool − 2, two threads stay free for the rest. It is fair between logs: each has one
 * sync outstanding, and they run in the order in which they came.
 */
export class SyncGate {
  readonly limit: number;
  #active = 0;
  readonly #waiting: Array<() => void> = [];

  /** `limit` syncs at once, at least 1. */
  constructor(limit: number) {
    this.limit = Math.max(1, limit);
  }

  /** The syncs that are running or waiting. */
  get load(): number {
    return this.#active + this.#waiting.length;
  }

  /** Null when the caller may sync at once, else a promise of its turn. Call `leave` after either. */
  enter(): Promise<void> | null {
    if (this.#active < this.limit) {
      this.#active++;
      return null;
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  leave(): void {
    const next = this.#waiting.shift();
    // The place is passed on directly, so that no later caller can take it.
    if (next !== undefined) next();
    else this.#active--;
  }

  /** Runs one sync under the gate. */
  async run(sync: () => Promise<void>): Promise<void> {
    const turn = this.enter();
    if (turn !== null) await turn;
    try {
      await sync();
    } finally {
      this.leave();
    }
  }
}

/** Group commit for one folder or file. A sync that is under way may miss a change, so its callers get the next one. */
export class SharedSync {
  readonly #sync: () => Promise<void>;
  /** The end of the last sync that was asked for. Never rejects. */
  #last: Promise<void> = Promise.resolve();
  /** The sync that has not begun yet. */
  #next: Promise<void> | null = null;

  constructor(sync: () => Promise<void>) {
    this.#sync = sync;
  }

  /** Ends as a sync does that began after this call. */
  run(): Promise<void> {
    if (this.#next !== null) return this.#next;
    const next = this.#last.then(() => {
      this.#next = null;
      return this.#sync();
    });
    this.#next = next;
    this.#last = next.catch(() => {});
    return next;
  }
}

/**
 * Waits for all before it throws, so that no work is in progress after a failure. A shortage, which passes, hides no
 * other error.
 */
export async function allOrThrow(work: readonly Promise<void>[]): Promise<void> {
  const results = await Promise.allSettled(work);
  const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as unknown] : []));
  if (errors.length > 0) throw errors.find((error) => !isShortage(error)) ?? errors[0];
}
