// The concurrency limit and the pauses of a push, or of one key in a fair push. Pure; times are monotonic.
import { exponentialDelayMs } from '../../wire/backoff.ts';

const JOBS_BEFORE_BACKOFF = 5;
const PAUSE_MS_FIRST = 1_000;
export const PAUSE_MS_MAX = 30_000;
/** A job that has had no attempt waits at most this long, because the failures may concern only other jobs. */
const UNTRIED_PAUSE_MS_MAX = 5_000;
/** The limit rises by one after this many successes at most. */
const SUCCESSES_PER_STEP_MAX = 8;
const DEFER_MS_PER_FAILURE = 1_000;
export const DEFER_MS_MAX = 5_000;

export interface OverloadedRequest {
  readonly offset: number;
  readonly startedMs: number;
  /** True for the job's first overload, which halves the limit. */
  readonly isFirst: boolean;
  /** True if the application seems to be down, so that the backoff begins immediately. */
  readonly isOutage: boolean;
}

export class Backoff {
  /** No retry may start before this time. */
  pausedUntilMs = 0;
  /** No job may start before this time. */
  untriedPausedUntilMs = 0;
  readonly #ceiling: number;
  #limit: number;
  #failedInARow = 0;
  #pauses = 0;
  /** The offset of the job that caused the last pause of this backoff. */
  #pausedBy: number | null = null;
  /** True from the end of a backoff until the next overload. */
  #isRecovering = false;
  /** The retries that were passed over since a job last started. */
  readonly #deferred = new Set<number>();

  constructor(ceiling: number) {
    this.#ceiling = ceiling;
    this.#limit = ceiling;
  }

  get limit(): number {
    return Math.floor(this.#limit);
  }

  /** True while single jobs are sent, with pauses between them. */
  get isActive(): boolean {
    return this.#failedInARow >= JOBS_BEFORE_BACKOFF;
  }

  /**
   * Returns the delay with which a claimed job must go back to its group, or 0 if it may start. A backoff tests the
   * application with the job that has failed least often, which returns first.
   */
  defer(offset: number, failures: number, nowMs: number): number {
    if (!this.isActive || failures === 0) return 0;
    const leftMs = Math.max(0, Math.ceil(this.pausedUntilMs - nowMs));
    if (this.#deferred.has(offset)) {
      if (leftMs === 0) return 0;
      // The job has returned early, as it does if the group cannot snooze. Wait, or the push would spin.
      this.#pauseUntried(nowMs);
    }
    this.#deferred.add(offset);
    return leftMs + Math.min(DEFER_MS_MAX, failures * DEFER_MS_PER_FAILURE);
  }

  jobStarted(): void {
    if (this.#deferred.size > 0) this.#deferred.clear();
  }

  /** `isFast` is true if the response left enough time to double the concurrency. */
  succeeded(isFast: boolean): void {
    const step = this.#isRecovering && isFast ? 1 : 1 / Math.min(this.limit + 1, SUCCESSES_PER_STEP_MAX);
    this.#limit = Math.min(this.#ceiling, this.#limit + step);
  }

  /** Returns true if the request was a probe, which means that it was sent after a pause. */
  overloaded({ offset, startedMs, isFirst, isOutage }: OverloadedRequest, nowMs: number): boolean {
    if (isFirst) {
      this.#failedInARow++;
      this.#isRecovering = false;
      this.#limit = this.isActive ? 1 : Math.max(1, Math.floor(this.#limit / 2));
    } else if (isOutage) {
      this.#failedInARow = JOBS_BEFORE_BACKOFF;
      this.#limit = 1;
    }
    // Requests that were already open when a pause began do not lengthen it.
    if (!this.isActive || startedMs < this.untriedPausedUntilMs) return false;
    const wasProbe = this.#pauses > 0;
    if (offset !== this.#pausedBy) this.#pauses++;
    this.#pausedBy = offset;
    const pauseMs = exponentialDelayMs(PAUSE_MS_FIRST, PAUSE_MS_MAX, this.#pauses - 1);
    this.pausedUntilMs = Math.min(nowMs + pauseMs, Math.max(nowMs, startedMs + PAUSE_MS_MAX));
    this.#pauseUntried(nowMs);
    return wasProbe;
  }

  end(): void {
    this.#isRecovering ||= this.isActive;
    this.#failedInARow = 0;
    this.#pauses = 0;
    this.#pausedBy = null;
    this.pausedUntilMs = 0;
    this.untriedPausedUntilMs = 0;
  }

  #pauseUntried(nowMs: number): void {
    this.untriedPausedUntilMs = Math.min(this.pausedUntilMs, nowMs + UNTRIED_PAUSE_MS_MAX);
  }
}
