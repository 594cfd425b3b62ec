// Decides how many jobs a push may claim, and which claimed jobs it sends. Pure; times are monotonic.
//
// Invariant: a claimed job is either sent immediately or returned without using an attempt. It never waits in
// the push, where the group's timeout would be running.
import type { KeyLimit } from '../../wire/groups/groups.ts';
import { DEFER_MS_MAX, PAUSE_MS_MAX } from './backoff.ts';
import type { Concurrency } from './concurrency.ts';
import { type FailingKey, NO_KEY } from './failing-keys.ts';

export interface Candidate {
  readonly offset: number;
  readonly keyHash?: number;
  readonly attempt: number;
  readonly maxAttempts: number;
  /** True if an earlier request of this job broke together with others, so it may crash the application. */
  readonly wasInterrupted: boolean;
}

/** A number is the delay in milliseconds with which the job is returned to its group. */
export type Verdict = 'send' | number;

export interface KeyPlan {
  readonly limits: KeyLimit[];
  /** How long the keys with a limit of 0 will keep it. This is 0 if the end of a running job can raise one. */
  readonly validMs: number;
}

export class Admission {
  readonly #concurrency: Concurrency;
  #running = 0;
  /** The number of running jobs, by key hash. */
  readonly #runningByKey = new Map<number, number>();
  /** The offset of the running job that must run alone, or null. */
  #isolated: number | null = null;
  /** True if the next job probably must run alone, so that jobs are claimed one at a time. */
  #isDraining = false;
  /** When a job last started, or draining began. */
  #progressMs = 0;

  constructor(concurrency: Concurrency) {
    this.#concurrency = concurrency;
  }

  /** Returns the number of jobs that may start now. */
  room(nowMs: number): number {
    const { backoff, ceiling } = this.#concurrency;
    if (nowMs < backoff.untriedPausedUntilMs) return 0;
    const room = (this.#isDraining || this.#isolated !== null ? 1 : backoff.limit) - this.#running;
    if (room > 0) return room;
    return this.#running < ceiling && this.#isStalled(this.#progressMs, nowMs) ? 1 : 0;
  }

  /** Returns how many jobs of each failing key may start now, or null if no key is failing. */
  planKeys(nowMs: number): KeyPlan | null {
    const { keys } = this.#concurrency;
    if (keys.byHash.size === 0) return null;
    const limits: KeyLimit[] = [];
    let validMs = Infinity;
    for (const [keyHash, key] of keys.byHash) {
      const isRunning = this.#runningByKey.has(keyHash);
      if (!isRunning && keys.forgetIfIdle(keyHash, nowMs)) continue;
      const maxRecords = this.#roomOfKey(keyHash, key, nowMs);
      limits.push({ keyHash, maxRecords });
      if (maxRecords > 0) continue;
      validMs = Math.min(validMs, isRunning ? 0 : Math.ceil(key.backoff.untriedPausedUntilMs - nowMs));
    }
    return { limits, validMs };
  }

  /** After the verdict 'send', call `finished` when the job has ended. */
  admit(candidate: Candidate, nowMs: number): Verdict {
    const { offset, keyHash = NO_KEY, attempt, maxAttempts, wasInterrupted } = candidate;
    const concurrency = this.#concurrency;
    const key = concurrency.keys.byHash.get(keyHash);
    if (this.room(nowMs) === 0 || (key !== undefined && this.#roomOfKey(keyHash, key, nowMs) === 0)) return 0;
    const isLastAttempt = attempt >= maxAttempts;
    const isAtRisk = isLastAttempt && concurrency.wasCrowdedOut(offset);
    if (isAtRisk && nowMs < concurrency.busyUntilMs) {
      return Math.min(DEFER_MS_MAX, Math.ceil(concurrency.busyUntilMs - nowMs));
    }
    // Before the first success, a slow job cannot be told from a hanging one, so a last attempt keeps waiting.
    if (isAtRisk && this.#running > 0 && concurrency.latencyMs === null) return DEFER_MS_MAX;
    const failures = wasInterrupted ? attempt : attempt - 1;
    const delayMs = Math.max(
      concurrency.backoff.defer(offset, failures, nowMs),
      key?.backoff.defer(offset, failures, nowMs) ?? 0,
    );
    if (delayMs > 0) return delayMs;
    const isSuspect = wasInterrupted && (isLastAttempt || !concurrency.suspects.isCleared(offset));
    const mustRunAlone = isSuspect || isAtRisk;
    if (mustRunAlone && this.#isolated !== null) return DEFER_MS_MAX;
    const mustWait = mustRunAlone && this.#running > 0 && !this.#isDraining;
    this.#isDraining = mustRunAlone;
    this.#progressMs = nowMs;
    if (mustWait) return 0;
    if (mustRunAlone) this.#isolated = offset;
    concurrency.backoff.jobStarted();
    if (key !== undefined) {
      key.backoff.jobStarted();
      key.activeMs = nowMs;
    }
    this.#count(keyHash, 1);
    return 'send';
  }

  finished(offset: number, keyHash = NO_KEY): void {
    this.#count(keyHash, -1);
    if (offset === this.#isolated) this.#isolated = null;
  }

  #count(keyHash: number, change: 1 | -1): void {
    this.#running += change;
    if (keyHash === NO_KEY) return;
    const running = (this.#runningByKey.get(keyHash) ?? 0) + change;
    if (running > 0) this.#runningByKey.set(keyHash, running);
    else this.#runningByKey.delete(keyHash);
  }

  #roomOfKey(keyHash: number, { backoff, activeMs }: FailingKey, nowMs: number): number {
    if (nowMs < backoff.untriedPausedUntilMs) return 0;
    const room = backoff.limit - (this.#runningByKey.get(keyHash) ?? 0);
    if (room > 0) return room;
    return this.#isStalled(activeMs, nowMs) ? 1 : 0;
  }

  /** True if the jobs that have been running since `sinceMs` seem to hang. They must not stop the others. */
  #isStalled(sinceMs: number, nowMs: number): boolean {
    return nowMs - sinceMs >= Math.max(PAUSE_MS_MAX, 2 * (this.#concurrency.latencyMs ?? 0));
  }
}
