// Adapts a push's concurrency to its application. Pure; times are monotonic. docs/internals/groups.md gives the
// reasons for these rules.
//
// Invariant: a job halves the limit at most once, so a few bad jobs cannot keep the others slow.
import { exponentialDelayMs } from '../../wire/backoff.ts';

const JOBS_BEFORE_BACKOFF = 5;
const PAUSE_MS_FIRST = 1_000;
export const PAUSE_MS_MAX = 30_000;
/** The limit rises by one after this many successes at most. */
const SUCCESSES_PER_STEP_MAX = 8;
/** A response within this share of the timeout leaves enough time to double the concurrency. */
const FAST_SHARE = 1 / 4;
/** Requests that start within this time of each other may reach the application in either order. */
const REORDER_MS = 100;
const FAILED_JOBS_MAX = 4_096;

/** Proxies report an application that has crashed or is down as a bad gateway (nginx) or unavailable (Envoy). */
export type Overload = 'timeout' | 'bad-gateway' | 'unavailable' | 'rejected';

export interface EndedRequest {
  readonly offset: number;
  readonly startedMs: number;
  readonly timeoutMs: number;
  /** True if another request was open when this one started or ended. */
  readonly isConcurrent: boolean;
}

export class Concurrency {
  readonly ceiling: number;
  /** During a backoff, no job may start before this time. */
  pausedUntilMs = 0;
  /** An application that serves one request at a time may be working on timed-out requests until this time. */
  busyUntilMs = 0;
  /** How long the last successful request took; null before the first. */
  latencyMs: number | null = null;
  #limit: number;
  /** The offsets of the jobs that have lowered the limit, each with the result of `wasCrowdedOut`. */
  readonly #failed = new Map<number, boolean>();
  #failedInARow = 0;
  #pauses = 0;
  /** The offset of the job that caused the last pause of this backoff. */
  #pausedBy: number | null = null;
  /** True from the end of a backoff until the next overload. */
  #isRecovering = false;
  #respondedMs = 0;
  /** The latest start times of a request that the application has handled, and of one that timed out. */
  #handledStartMs = 0;
  #timedOutStartMs = 0;

  constructor(ceiling: number) {
    this.ceiling = ceiling;
    this.#limit = ceiling;
  }

  get limit(): number {
    return Math.floor(this.#limit);
  }

  get isBackingOff(): boolean {
    return this.#failedInARow >= JOBS_BEFORE_BACKOFF;
  }

  /** True if the job may have failed only because the application was busy with other requests. */
  wasCrowdedOut(offset: number): boolean {
    return this.#failed.get(offset) === true;
  }

  /** Records a response that does not indicate an overload. */
  handled({ offset, startedMs, timeoutMs }: EndedRequest, isSuccess: boolean, nowMs: number): void {
    this.endBackoff();
    this.#respondedMs = nowMs;
    this.#handledStartMs = Math.max(this.#handledStartMs, startedMs);
    if (startedMs > this.#timedOutStartMs) this.busyUntilMs = 0;
    if (!isSuccess) return;
    this.#failed.delete(offset);
    this.latencyMs = nowMs - startedMs;
    const isFast = this.#isRecovering && this.latencyMs < timeoutMs * FAST_SHARE;
    const step = isFast ? 1 : 1 / Math.min(this.limit + 1, SUCCESSES_PER_STEP_MAX);
    this.#limit = Math.min(this.ceiling, this.#limit + step);
  }

  /** Records a timeout, or a status that indicates an overload. */
  overloaded(request: EndedRequest, kind: Overload, nowMs: number): void {
    const { offset, startedMs, timeoutMs, isConcurrent } = request;
    // If the application has handled a later request, this one was not waiting in a queue.
    const wasOvertaken = this.#handledStartMs > startedMs + REORDER_MS;
    if (!this.#failed.has(offset)) this.#lower();
    else if ((kind === 'bad-gateway' || kind === 'unavailable') && !isConcurrent) this.#beginBackoff();
    this.#failed.set(offset, !wasOvertaken && (isConcurrent || startedMs < this.busyUntilMs));
    if (this.#failed.size > FAILED_JOBS_MAX) this.#failed.delete(this.#failed.keys().next().value!);
    if (kind === 'timeout' && !wasOvertaken) {
      this.busyUntilMs = Math.max(this.busyUntilMs, startedMs, this.#respondedMs) + timeoutMs;
      this.#timedOutStartMs = Math.max(this.#timedOutStartMs, startedMs);
    }
    // Requests that were already open when a pause began do not lengthen it.
    if (!this.isBackingOff || startedMs < this.pausedUntilMs) return;
    if (offset !== this.#pausedBy) this.#pauses++;
    this.#pausedBy = offset;
    const pauseMs = exponentialDelayMs(PAUSE_MS_FIRST, PAUSE_MS_MAX, this.#pauses - 1);
    this.pausedUntilMs = Math.min(nowMs + pauseMs, Math.max(nowMs, startedMs + PAUSE_MS_MAX));
  }

  endBackoff(): void {
    this.#isRecovering ||= this.isBackingOff;
    this.#failedInARow = 0;
    this.#pauses = 0;
    this.#pausedBy = null;
    this.pausedUntilMs = 0;
  }

  #beginBackoff(): void {
    this.#failedInARow = JOBS_BEFORE_BACKOFF;
    this.#limit = 1;
  }

  #lower(): void {
    this.#failedInARow++;
    this.#isRecovering = false;
    this.#limit = this.isBackingOff ? 1 : Math.max(1, Math.floor(this.#limit / 2));
  }
}
