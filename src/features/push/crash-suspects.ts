// Remembers the jobs that got 503 while the application kept working. A 503 can be a proxy's report of a crash, but
// more often it comes from the application itself, and then the job need not run alone. Pure; times are monotonic.

/** Concurrent requests that break within this time of each other are assumed to have one cause. */
export const TOGETHER_MS = 250;
/** A response that arrives sooner after a 503 may have been sent before a crash. */
const IN_TRANSIT_MS = 100;
const UNDECIDED_MS_MAX = 600_000;
const UNDECIDED_MAX = 256;
const CLEARED_MAX = 4_096;

export class CrashSuspects {
  /** The time of each recent 503, by offset. */
  readonly #undecided = new Map<number, number>();
  readonly #cleared = new Set<number>();

  isCleared(offset: number): boolean {
    return this.#cleared.has(offset);
  }

  unavailable(offset: number, nowMs: number): void {
    this.#undecided.set(offset, nowMs);
    if (this.#undecided.size > UNDECIDED_MAX) this.#undecided.delete(this.#undecided.keys().next().value!);
  }

  brokeWithOthers(offset: number): void {
    this.#cleared.delete(offset);
  }

  /** Clears the jobs whose 503 this request has survived. */
  handled(startedMs: number, nowMs: number): void {
    if (this.#undecided.size === 0) return;
    for (const [offset, failedMs] of this.#undecided) {
      const hasSurvived = startedMs < failedMs + TOGETHER_MS && nowMs > failedMs + IN_TRANSIT_MS;
      if (hasSurvived) this.#cleared.add(offset);
      if (hasSurvived || nowMs - failedMs > UNDECIDED_MS_MAX) this.#undecided.delete(offset);
      if (this.#cleared.size > CLEARED_MAX) this.#cleared.delete(this.#cleared.values().next().value!);
    }
  }
}
