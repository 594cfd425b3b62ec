// Adapts a push's concurrency to its application. Pure; times are monotonic. docs/internals/groups.md gives the
// reasons for these rules.
//
// Invariant: a job halves a limit at most once, so a few bad jobs cannot keep the others slow.
import { Backoff } from './backoff.ts';
import { CrashSuspects } from './crash-suspects.ts';
import { FailingKeys, NO_KEY } from './failing-keys.ts';

/** A response within this share of the timeout leaves enough time to double the concurrency. */
const FAST_SHARE = 1 / 4;
/** Requests that start within this time of each other may reach the application in either order. */
const REORDER_MS = 100;
const FAILED_JOBS_MAX = 4_096;

/** Proxies report an application that has crashed or is down as a bad gateway (nginx) or unavailable (Envoy). */
export type Overload = 'timeout' | 'bad-gateway' | 'unavailable' | 'rejected';

export function mayReportCrash(kind: Overload): boolean {
  return kind === 'bad-gateway' || kind === 'unavailable';
}

export interface EndedRequest {
  readonly offset: number;
  /** The hash of the job's key. With NO_KEY, an overload concerns the whole push. */
  readonly keyHash?: number;
  /** True if the group had marked the job before this request. */
  readonly wasInterrupted?: boolean;
  readonly startedMs: number;
  readonly timeoutMs: number;
  /** True if another request was open when this one started or ended. */
  readonly isConcurrent: boolean;
}

export class Concurrency {
  readonly ceiling: number;
  /** The limit and the pauses of the whole push. */
  readonly backoff: Backoff;
  readonly keys: FailingKeys;
  readonly suspects = new CrashSuspects();
  /** An application that serves one request at a time may be working on timed-out requests until this time. */
  busyUntilMs = 0;
  /** How long the last successful request took; null before the first. */
  latencyMs: number | null = null;
  /** The offsets of the jobs that have lowered a limit, each with the result of `wasCrowdedOut`. */
  readonly #failed = new Map<number, boolean>();
  #respondedMs = 0;
  /** The latest start times of a request that the application has handled, and of one that timed out. */
  #handledStartMs = 0;
  #timedOutStartMs = 0;

  constructor(ceiling: number) {
    this.ceiling = ceiling;
    this.backoff = new Backoff(ceiling);
    this.keys = new FailingKeys(ceiling);
  }

  get limit(): number {
    return this.backoff.limit;
  }

  /** True if the whole push or one of its keys is backing off. */
  get isBackingOff(): boolean {
    return this.backoff.isActive || this.keys.isBackingOff;
  }

  /** True if the job may have failed only because the application was busy with other requests. */
  wasCrowdedOut(offset: number): boolean {
    return this.#failed.get(offset) === true;
  }

  /** Records a response that does not indicate an overload. */
  handled(request: EndedRequest, isSuccess: boolean, nowMs: number): void {
    const { offset, keyHash = NO_KEY, startedMs, timeoutMs } = request;
    const isFast = nowMs - startedMs < timeoutMs * FAST_SHARE;
    this.backoff.end();
    this.keys.handled(keyHash, isSuccess, isFast);
    this.suspects.handled(startedMs, nowMs);
    this.#respondedMs = nowMs;
    this.#handledStartMs = Math.max(this.#handledStartMs, startedMs);
    if (startedMs > this.#timedOutStartMs) this.busyUntilMs = 0;
    if (!isSuccess) return;
    this.#failed.delete(offset);
    this.latencyMs = nowMs - startedMs;
    this.backoff.succeeded(isFast);
  }

  /** Records a timeout, or a status that indicates an overload. Returns true if the request was a probe. */
  overloaded(request: EndedRequest, kind: Overload, nowMs: number): boolean {
    const { offset, keyHash = NO_KEY, wasInterrupted = false, startedMs, timeoutMs, isConcurrent } = request;
    const { backoff, keys } = this;
    const isFirst = !this.#failed.has(offset);
    // If the application has handled a later request, this one was not waiting in a queue.
    const wasOvertaken = this.#handledStartMs > startedMs + REORDER_MS;
    this.#failed.set(offset, !wasOvertaken && (isConcurrent || startedMs < this.busyUntilMs));
    if (this.#failed.size > FAILED_JOBS_MAX) this.#failed.delete(this.#failed.keys().next().value!);
    if (kind === 'timeout' && !wasOvertaken) {
      this.busyUntilMs = Math.max(this.busyUntilMs, startedMs, this.#respondedMs) + timeoutMs;
      this.#timedOutStartMs = Math.max(this.#timedOutStartMs, startedMs);
    }
    if (kind === 'unavailable') this.suspects.unavailable(offset, nowMs);
    const overload = { offset, startedMs, isFirst, isOutage: mayReportCrash(kind) && !isConcurrent };
    // While the whole push is backing off, an overload says nothing new about its key.
    const concernsKey = keyHash !== NO_KEY && (!backoff.isActive || keys.byHash.has(keyHash));
    const mayHaveCrashed = wasInterrupted && mayReportCrash(kind) && !this.suspects.isCleared(offset);
    const probedKey = concernsKey && keys.failed(keyHash, mayHaveCrashed, nowMs).overloaded(overload, nowMs);
    const concernsAll =
      keyHash === NO_KEY || backoff.isActive || keys.isWidespread(keyHash, startedMs, this.#respondedMs);
    const probedAll = concernsAll && backoff.overloaded(overload, nowMs);
    return probedKey || probedAll;
  }

  /** Call this when the group has no unfinished job. */
  endBackoff(): void {
    this.backoff.end();
    for (const { backoff } of this.keys.byHash.values()) backoff.end();
  }
}
