// Decides how many jobs a push may claim, and which claimed jobs it sends. Pure; times are monotonic.
//
// Invariant: a claimed job is either sent immediately or returned without using an attempt. It never waits in
// the push, where the group's timeout would be running.
import { type Concurrency, PAUSE_MS_MAX } from './concurrency.ts';

const DEFER_MS_PER_ATTEMPT = 1_000;
const DEFER_MS_MAX = 5_000;

export interface Candidate {
  readonly offset: number;
  readonly attempt: number;
  readonly maxAttempts: number;
  /** True if an earlier request of this job broke together with others, so it may crash the application. */
  readonly wasInterrupted: boolean;
}

/** A number is the delay in milliseconds with which the job is returned to its group. */
export type Verdict = 'send' | number;

export class Admission {
  readonly #concurrency: Concurrency;
  #running = 0;
  /** The offset of the running job that must run alone, or null. */
  #isolated: number | null = null;
  /** True if the next job probably must run alone, so that jobs are claimed one at a time. */
  #isDraining = false;
  /** When a job last started, or draining began. */
  #progressMs = 0;
  /** The retries that were passed over since a job last started. */
  readonly #deferred = new Set<number>();

  constructor(concurrency: Concurrency) {
    this.#concurrency = concurrency;
  }

  /** Returns the number of jobs that may start now. */
  room(nowMs: number): number {
    const { limit, ceiling, pausedUntilMs } = this.#concurrency;
    if (nowMs < pausedUntilMs) return 0;
    const room = (this.#isDraining || this.#isolated !== null ? 1 : limit) - this.#running;
    if (room > 0) return room;
    return this.#running < ceiling && this.#isStalled(nowMs) ? 1 : 0;
  }

  /** After the verdict 'send', call `finished` when the job has ended. */
  admit({ offset, attempt, maxAttempts, wasInterrupted }: Candidate, nowMs: number): Verdict {
    const concurrency = this.#concurrency;
    if (this.room(nowMs) === 0) return 0;
    const isAtRisk = attempt >= maxAttempts && concurrency.wasCrowdedOut(offset);
    if (isAtRisk && nowMs < concurrency.busyUntilMs) {
      return Math.min(DEFER_MS_MAX, Math.ceil(concurrency.busyUntilMs - nowMs));
    }
    // Before the first success, a slow job cannot be told from a hanging one, so a last attempt keeps waiting.
    if (isAtRisk && this.#running > 0 && concurrency.latencyMs === null) return DEFER_MS_MAX;
    // A backoff tests the application with the job that has used the fewest attempts, which returns first.
    if (concurrency.isBackingOff && attempt > 1 && !this.#deferred.has(offset)) {
      this.#deferred.add(offset);
      return Math.min(DEFER_MS_MAX, (attempt - 1) * DEFER_MS_PER_ATTEMPT);
    }
    const mustRunAlone = wasInterrupted || isAtRisk;
    if (mustRunAlone && this.#isolated !== null) return DEFER_MS_MAX;
    const mustWait = mustRunAlone && this.#running > 0 && !this.#isDraining;
    this.#isDraining = mustRunAlone;
    this.#progressMs = nowMs;
    if (mustWait) return 0;
    if (mustRunAlone) this.#isolated = offset;
    if (this.#deferred.size > 0) this.#deferred.clear();
    this.#running++;
    return 'send';
  }

  finished(offset: number): void {
    this.#running--;
    if (offset === this.#isolated) this.#isolated = null;
  }

  /** True if the running jobs seem to hang. They must not stop the others. */
  #isStalled(nowMs: number): boolean {
    return nowMs - this.#progressMs >= Math.max(PAUSE_MS_MAX, 2 * (this.#concurrency.latencyMs ?? 0));
  }
}
