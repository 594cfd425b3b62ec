// The jobs of one group that were claimed and ended without a stored result of their last claim. The results log
// may have a result of such a job that must not count, so the job is listed here until a record voids that result.
//
// Invariant: if a finished job has a result that must not count, the job is listed, or its result is voided in the
// results log, or its offset is inside the span that `isDoneResultValid` or `provesSuccess` checks.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { bool, list, struct, u16, u64, type Values } from '../../../wire/layout.ts';

export const PENDING_VOIDS_MAX = 10_000;

export type PendingVoid = Values<typeof pendingVoid>;
const pendingVoid = struct({ offset: u64, claim: u64, attempts: u16, isDone: bool });

/** The offsets from `start` to before `end`. */
type Span = Values<typeof span>;
const span = struct({ start: u64, end: u64 });

const snapshot = struct({
  trackedBelow: u64,
  written: u64,
  unlistedDone: span,
  unlistedFailed: span,
  pending: list(pendingVoid),
});

export class ResultVoids {
  /** Jobs below this offset were reached before results were switched off, so they may have results. */
  trackedBelow = 0;
  /** The number of voids that have been written to the results log. */
  written = 0;
  readonly #pending = new Map<number, PendingVoid>();
  /** Covers the successful jobs that did not fit the list. */
  #unlistedDone: Span = { start: 0, end: 0 };
  /** Covers the unsuccessful jobs that did not fit the list, and the jobs that are older than the list. */
  #unlistedFailed: Span;

  /** Jobs below `next` may have ended before the list existed. */
  constructor(next: number) {
    this.#unlistedFailed = { start: 0, end: next };
  }

  get size(): number {
    return this.#pending.size;
  }

  get(offset: number): PendingVoid | undefined {
    return this.#pending.get(offset);
  }

  oldest(count: number): PendingVoid[] {
    const jobs: PendingVoid[] = [];
    for (const job of this.#pending.values()) if (jobs.push(job) === count) break;
    return jobs;
  }

  /** False if the stored result of this done job may belong to an earlier attempt. */
  isDoneResultValid(offset: number): boolean {
    return !contains(this.#unlistedDone, offset);
  }

  /** Whether a result that was not voided proves that this finished job succeeded. */
  provesSuccess(offset: number): boolean {
    return !contains(this.#unlistedFailed, offset);
  }

  add(job: PendingVoid): void {
    if (this.size < PENDING_VOIDS_MAX || this.#pending.has(job.offset)) this.#pending.set(job.offset, job);
    else if (job.isDone) this.#unlistedDone = widened(this.#unlistedDone, job.offset);
    else this.#unlistedFailed = widened(this.#unlistedFailed, job.offset);
  }

  /** Called when a job ends with a stored result, which outranks all earlier records of the job. */
  supersede(offset: number): void {
    this.#pending.delete(offset);
  }

  /** Removes the jobs whose voids were written. A job stays if it was retried and has ended again meanwhile. */
  markWritten(jobs: readonly Pick<PendingVoid, 'offset' | 'claim'>[]): void {
    for (const { offset, claim } of jobs) if (this.get(offset)?.claim === claim) this.#pending.delete(offset);
    this.written += jobs.length;
  }

  write(w: Writer): void {
    snapshot.write(w, {
      trackedBelow: this.trackedBelow,
      written: this.written,
      unlistedDone: this.#unlistedDone,
      unlistedFailed: this.#unlistedFailed,
      pending: [...this.#pending.values()],
    });
  }

  static read(r: Reader): ResultVoids {
    const stored = snapshot.read(r);
    const voids = new ResultVoids(0);
    voids.trackedBelow = stored.trackedBelow;
    voids.written = stored.written;
    voids.#unlistedDone = stored.unlistedDone;
    voids.#unlistedFailed = stored.unlistedFailed;
    for (const job of stored.pending) voids.add(job);
    return voids;
  }
}

function contains({ start, end }: Span, offset: number): boolean {
  return start <= offset && offset < end;
}

function widened({ start, end }: Span, offset: number): Span {
  return { start: start === end ? offset : Math.min(start, offset), end: Math.max(end, offset + 1) };
}
