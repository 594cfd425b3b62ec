// Isolates a record that may crash its worker, because a crash fails every record that the process holds.
// Such a record waits for an idle worker. If none becomes idle, one worker is drained for it.
//
// Invariant: only a worker that holds an isolated record, and the worker being drained, are denied other
// records.
import type { Row } from '../../replica/modules/groups/group-rows.ts';
import type { GroupConfig } from '../../wire/groups/group-settings.ts';
import { NONE } from '../../wire/limits.ts';
import { UNKNOWN_WORKER } from './workers.ts';

/** One expired lease can have any cause. After two, the record itself is suspect. */
const ISOLATED_FROM_ATTEMPT = 3;
export const DRAIN_AFTER_MS = 60_000;

/** Whether the row's last lease expired, or one of its attempts failed together with other jobs. */
export function mayCrashWorker({ isSuspect, wasInterrupted }: Row): boolean {
  return isSuspect || wasInterrupted;
}

/** Whether this attempt of a record that may crash its worker must run in isolation. */
export function needsIsolation({ settings, controls }: GroupConfig, attempt: number): boolean {
  return controls.isolation && attempt >= Math.min(ISOLATED_FROM_ATTEMPT, settings.maxAttempts);
}

/** Tracks how many records each worker holds, and whether the worker may receive more. */
export class Holdings {
  readonly #held = new Map<number, { all: number; isolated: number }>();
  /** When a record started waiting for an idle worker, or null if no record is waiting. */
  #waitsSinceMs: number | null = null;
  #isOverdue = false;
  #drained = NONE;
  /** The worker that was drained last, until it takes an ordinary job or loses a lease. */
  #favored = NONE;

  /** True if a record has waited for an idle worker for DRAIN_AFTER_MS. */
  get isOverdue(): boolean {
    return this.#isOverdue;
  }

  /** True while a worker is denied records so that it becomes idle. */
  get isDraining(): boolean {
    return this.#drained !== NONE;
  }

  /**
   * Whether this idle worker gives isolated records priority over the fair order. The last drained worker keeps
   * that priority, because each further record would otherwise need a minute of waiting and a new drain.
   */
  prefersIsolated(worker: number): boolean {
    return this.#isOverdue || worker === this.#favored;
  }

  leaseExpired(worker: number): void {
    if (worker === this.#favored) this.#favored = NONE;
  }

  workers(): IterableIterator<number> {
    return this.#held.keys();
  }

  countOf(worker: number): number {
    return this.#held.get(worker)?.all ?? 0;
  }

  add(worker: number, isIsolated: boolean): void {
    let held = this.#held.get(worker);
    if (held === undefined) {
      held = { all: 0, isolated: 0 };
      this.#held.set(worker, held);
    }
    held.all++;
    if (!isIsolated) {
      if (worker === this.#favored) this.#favored = NONE;
      return;
    }
    held.isolated++;
    this.#endWait();
  }

  remove(worker: number, isIsolated: boolean): void {
    const held = this.#held.get(worker)!;
    if (isIsolated) held.isolated--;
    if (--held.all > 0) return;
    this.#held.delete(worker);
    // The worker that was drained for a job that must run alone is now idle, so its next claim gets that job.
    // If it does not claim, another worker is drained after a minute.
    if (worker !== this.#drained) return;
    this.#endWait();
    this.#favored = worker;
  }

  /** `isWaiting` is true if a record needs an idle worker. */
  tick(isWaiting: boolean, nowMs: number): void {
    if (!isWaiting) {
      this.#favored = NONE;
      this.#endWait();
      return;
    }
    this.#waitsSinceMs ??= nowMs;
    this.#isOverdue = nowMs - this.#waitsSinceMs >= DRAIN_AFTER_MS;
  }

  /** UNKNOWN_WORKER always counts as idle, because each of its claims may come from a different process. */
  isIdle(worker: number): boolean {
    return worker === UNKNOWN_WORKER || !this.#held.has(worker);
  }

  /** Whether a worker may receive records. The first busy worker to ask after DRAIN_AFTER_MS is drained. */
  admits(worker: number): boolean {
    if (this.isIdle(worker)) return true;
    if (this.#held.get(worker)!.isolated > 0) return false;
    if (this.#isOverdue && this.#drained === NONE) this.#drained = worker;
    return worker !== this.#drained;
  }

  #endWait(): void {
    this.#waitsSinceMs = null;
    this.#isOverdue = false;
    this.#drained = NONE;
  }
}
