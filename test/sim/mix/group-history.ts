// Records what the handlers of one group did, and checks the statuses of its jobs against that record.
import { JobOutcome, ResultKind, resultsLogOf } from '../../../src/wire/groups/job-outcomes.ts';
import type { JobStatusResponse } from '../../../src/wire/groups/job-status.ts';
import { demand } from '../core/failure.ts';
import { JOBS, type Job, type JobLog } from './job-log.ts';
import type { Ack, Mix } from './mix.ts';
import type { Span, Timeline } from './timeline.ts';

/** The server waits 20 s for a result to be stored. The difference allows for clock drift. */
const RESULT_WAIT_MS = 18_000;
const OUTCOME_NAMES = new Map(Object.entries(JobOutcome).map(([name, code]) => [code, name]));

export interface Attempt {
  readonly claim: Span;
  /** Orders the claims of one epoch. */
  readonly fence: number;
  /** Set when the handler has succeeded. */
  success?: { readonly result: string; readonly atMs: number };
  /** Set when the server has accepted the success. */
  ack?: Span;
}

export class GroupHistory {
  readonly #mix: Mix;
  readonly #log: JobLog;
  readonly #group: string;
  /** Null if the group keeps no results. */
  readonly #results: Timeline | null;
  readonly #attempts = new Map<string, Attempt[]>();
  readonly #canceled = new Set<string>();

  constructor(mix: Mix, log: JobLog, group: string, keepsResults: boolean) {
    this.#mix = mix;
    this.#log = log;
    this.#group = group;
    this.#results = keepsResults ? mix.timeline(resultsLogOf(JOBS, group)) : null;
  }

  add(id: string, attempt: Attempt): Attempt {
    this.#attempts.set(id, [...(this.#attempts.get(id) ?? []), attempt]);
    this.#mix.stage.counters.recordsRead++;
    return attempt;
  }

  canceling({ id }: Job): void {
    this.#canceled.add(id);
  }

  /** With `isFinal`, the group has no backlog, and every dead job has been retried. */
  check(job: Job, status: Ack<JobStatusResponse>, isFinal: boolean): void {
    const { timeline } = this.#log;
    if (!timeline.isKept(job.read) || !timeline.isKept(status)) return;
    const { outcome } = status.value;
    const what = `${job.id} of group ${this.#group} is ${OUTCOME_NAMES.get(outcome)}`;
    const attempts = this.#attempts.get(job.id) ?? [];
    const isPossible = new Map<number, boolean>([
      [JobOutcome.DONE, attempts.some(({ success }) => success && timeline.mayBeKept(success.atMs))],
      [JobOutcome.CANCELED, this.#canceled.has(job.id)],
      [JobOutcome.LOST, this.#log.mayBeTrimmed(job)],
    ]);
    demand(isPossible.get(outcome) ?? true, 'false status', () => `${what} without a cause`);
    const mayHaveEnded = outcome === JobOutcome.UNKNOWN && [...isPossible.values()].includes(true);
    // A job that is trimmed before its dead letter is written cannot be retried.
    const mayLackRecord = outcome === JobOutcome.DEAD && this.#log.mayBeTrimmed(job);
    const hasEnded = isPossible.has(outcome) || mayHaveEnded || mayLackRecord;
    demand(hasEnded || !isFinal, 'job lost', () => `${what}, and the group has nothing left to run`);

    if (outcome === JobOutcome.DONE) this.#checkOrigin(what, attempts, status.value);
    if (outcome === JobOutcome.DONE) this.#checkRestoredResult(what, job, attempts, status.value);
    const accepted = attempts.find(({ ack }) => ack && ack.ackedMs < status.sentMs && timeline.isKept(ack));
    if (accepted === undefined) return;
    const isDone = outcome === JobOutcome.DONE || outcome === JobOutcome.UNKNOWN;
    demand(isDone, 'false status', () => `${what} after its success was acknowledged`);
    if (!this.#mustHaveResult(accepted)) return;
    const { resultKind, result } = status.value;
    // A result from before a restore is matched by its job's append time, which a trim removes.
    const isUnprovable = this.#log.mayBeTrimmed(job) && timeline.hasRollbackSince(accepted.claim.sentMs);
    demand(
      outcome === JobOutcome.DONE || isUnprovable,
      'result forgotten',
      () => `${what} within its result's retention`,
    );
    const isDropped = outcome === JobOutcome.DONE && resultKind !== ResultKind.BYTES;
    demand(!isDropped, 'result dropped', () => `${what} without a result: ${result}`);
  }

  /** Only a job's last claim can complete it, so a result must come from that claim. */
  #checkOrigin(what: string, attempts: Attempt[], { resultKind, result }: JobStatusResponse): void {
    if (resultKind !== ResultKind.BYTES) return;
    const { timeline } = this.#log;
    const shown = attempts.find(({ success }) => success?.result === String(result));
    demand(shown !== undefined, 'wrong result', () => `${what} with another job's result "${result}"`);
    const epochOf = ({ claim }: Attempt): number => timeline.epochAt(claim.sentMs);
    const later = attempts.find(
      (other) =>
        timeline.isKept(other.claim) && (epochOf(other) - epochOf(shown) || other.fence - shown.fence) > 0,
    );
    if (later === undefined) return;
    const rule = epochOf(later) === epochOf(shown) ? 'stale result' : 'rolled-back result';
    demand(false, rule, () => `${what} with the result "${result}", but claim ${later.fence} came later`);
  }

  /** A backup may contain a completion that happened while it ran. It must then contain the result too. */
  #checkRestoredResult(what: string, job: Job, attempts: Attempt[], status: JobStatusResponse): void {
    if (this.#results === null || status.resultKind === ResultKind.BYTES || this.#log.mayBeTrimmed(job))
      return;
    const candidates = attempts.filter(
      ({ success }) => success && this.#log.timeline.mayBeKept(success.atMs),
    );
    const wasStored = (attempt: Attempt): boolean =>
      attempt.ack !== undefined &&
      this.#wasPrompt(attempt) &&
      !this.#results!.isReplacedSince(attempt.success!.atMs);
    demand(!candidates.every(wasStored), 'result lost', () => `${what} without a result: ${status.result}`);
  }

  #mustHaveResult(attempt: Attempt): boolean {
    const span = { sentMs: attempt.success!.atMs, ackedMs: attempt.ack!.ackedMs };
    return this.#results?.isKept(span) === true && this.#wasPrompt(attempt);
  }

  /** False if the server may have given up on storing the result. */
  #wasPrompt({ success, ack }: Attempt): boolean {
    const [sentMs, ackedMs] = [success!.atMs, ack!.ackedMs];
    return (
      ackedMs - sentMs < RESULT_WAIT_MS && !this.#mix.shutdownsMs.some((ms) => ms >= sentMs && ms <= ackedMs)
    );
  }
}
