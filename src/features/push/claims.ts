// The requests of a push's worker. Claims wait for the circuit breaker, the concurrency limit and memory. The
// worker receives only the jobs that may be sent now, and the others go back to the group.
import type { ClientContext } from '../../client/call.ts';
import { GroupAdmin } from '../../client/groups/admin.ts';
import { type ClaimAnswer, type Claimed, GroupRequests } from '../../client/groups/requests.ts';
import type { ClaimOptions, TokenOutcome } from '../../client/groups/types.ts';
import type { LogRecord } from '../../client/types.ts';
import { exponentialDelayMs } from '../../wire/backoff.ts';
import { type KeyLimit, Settle, type Settlement } from '../../wire/groups/groups.ts';
import type { IdSalt } from '../../wire/groups/id-salt.ts';
import { hashOfKey } from '../../wire/groups/key-hash.ts';
import { fenceOf } from '../../wire/groups/tokens.ts';
import { NONE } from '../../wire/limits.ts';
import { Admission } from './admission.ts';
import type { Breaker } from './breaker.ts';
import type { Concurrency } from './concurrency.ts';
import { NO_KEY } from './failing-keys.ts';
import { FairnessCheck } from './fairness-check.ts';
import type { ClaimPlan, JobMemory } from './memory.ts';

/** How often a blocked claim checks whether a pause has ended or memory has become free. */
const POLL_MS = 100;

export interface Gates {
  readonly breaker: Breaker;
  readonly concurrency: Concurrency;
  readonly memory: JobMemory;
  readonly stopping: AbortSignal;
  isPaused(): boolean;
  /** Called when a claim finds that the group has no unfinished job. */
  emptied(): void;
}

interface AdmittedJob {
  readonly offset: number;
  readonly keyHash: number;
  readonly attempt: number;
  readonly size: number;
  /** The group's mark from an earlier attempt. `isInterrupted` concerns this attempt. */
  readonly wasInterrupted: boolean;
  isInterrupted: boolean;
  isRunning: boolean;
}

export class GatedRequests extends GroupRequests {
  /** The group's timeout according to the last claim; 0 = none. */
  timeoutMs = 0;
  keepsResults = false;
  idSalt: IdSalt | undefined;
  readonly fairness: FairnessCheck;
  readonly #gates: Gates;
  readonly #groups: GroupAdmin;
  readonly #admission: Admission;
  /** The jobs that are not settled yet, by fence. */
  readonly #jobs = new Map<number, AdmittedJob>();
  readonly #blocked = new Set<() => void>();
  /** The claims that found no job while a failing key was at its limit. A settlement wakes them. */
  readonly #waitingForKey = new Set<() => void>();
  /** The number of jobs that the claims in flight have asked for. */
  #asked = 0;
  /** Cached, because combining signals costs more than the rest of a claim. */
  #combined: { own: AbortSignal; breaker: AbortSignal; either: AbortSignal } | null = null;

  constructor(context: ClientContext, log: string, group: string, workerName: string, gates: Gates) {
    super(context, log, group, workerName);
    this.#gates = gates;
    this.#groups = new GroupAdmin(context);
    this.fairness = new FairnessCheck(this.#groups, log, group);
    this.#admission = new Admission(gates.concurrency);
  }

  /** Resolves with null if the worker's signal or the breaker has ended the wait. */
  override async claim(options: ClaimOptions): Promise<ClaimAnswer | null> {
    const { signal, limit = 1 } = options;
    const { breaker, stopping } = this.#gates;
    while (!signal?.aborted && !stopping.aborted) {
      const plan = this.#plan(limit);
      if (plan === null) {
        // A claim in flight wakes this one when it ends, so an idle push needs no timer.
        if (breaker.untilTripped === null) await breaker.reset(signal);
        else await waitIn(this.#blocked, this.#asked === 0);
        continue;
      }
      const answer = await this.#claimOnce(options, plan);
      if (answer === null || answer.claimed.length > 0 || !answer.mayRepeat) return answer;
    }
    return null;
  }

  /** The job must not be settled yet. */
  factsOf(fence: number): Pick<AdmittedJob, 'keyHash' | 'wasInterrupted'> {
    return this.#jobs.get(fence) ?? { keyHash: NO_KEY, wasInterrupted: false };
  }

  /** Makes the job's failure ask the group to mark the job and to give its attempt back. */
  markInterrupted(fence: number): void {
    const job = this.#jobs.get(fence);
    if (job !== undefined) job.isInterrupted = true;
  }

  override async settle(all: readonly Settlement[]): Promise<TokenOutcome[]> {
    for (const { token } of all) this.#finish(fenceOf(token));
    this.#wake();
    for (const done of this.#waitingForKey) done();
    const settlements = all.some(hasOwnDelay) ? await this.#withLongerDelays(all) : all;
    const outcomes = await this.#settleByKind(settlements);
    for (const { token } of all) this.#forget(fenceOf(token));
    this.#wake();
    return outcomes;
  }

  /** Frees the memory of the jobs that the worker could not settle. */
  close(): void {
    for (const fence of this.#jobs.keys()) this.#forget(fence);
  }

  #plan(limit: number): ClaimPlan | null {
    const { breaker, memory, isPaused } = this.#gates;
    if (breaker.untilTripped === null || isPaused()) return null;
    const room = this.#admission.room(performance.now()) - this.#asked;
    return room > 0 ? memory.reserve(Math.min(limit, room)) : null;
  }

  /** `mayRepeat` is true if the group may have further jobs, or the claim has not waited for any. */
  async #claimOnce(
    options: ClaimOptions,
    { limit, maxBytes, reservedBytes }: ClaimPlan,
  ): Promise<(ClaimAnswer & { mayRepeat: boolean }) | null> {
    const { breaker, memory, emptied } = this.#gates;
    const signal = this.#either(options.signal, breaker.untilTripped!);
    const keys = this.#admission.planKeys(performance.now());
    const maxWaitMs = reservedBytes > 0 ? 0 : Math.min(options.maxWaitMs ?? 0, keys?.validMs ?? Infinity);
    let answer: ClaimAnswer | null;
    this.#asked += limit;
    try {
      answer = await super.claim(
        { limit, maxBytes, maxWaitMs, signal },
        { keyLimits: keys?.limits, wantsIdSalt: true },
      );
    } finally {
      this.#asked -= limit;
      memory.release(reservedBytes);
      this.#wake();
    }
    if (answer === null) return null;
    this.timeoutMs = answer.timeoutMs;
    this.keepsResults = answer.keepsResults;
    // Responses can arrive out of order, so an earlier one without a salt must not remove it.
    this.idSalt = answer.idSalt ?? this.idSalt;
    if (answer.backlog === 0 && answer.claimed.length === 0) emptied();
    if (keys !== null) this.#checkKeyLimits(answer, keys.limits);
    const { claimed, returned } = this.#admit(answer);
    if (returned.length > 0) {
      const returning = this.#giveBack(returned);
      if (claimed.length === 0) await returning;
    }
    if (keys?.validMs === 0 && answer.claimed.length === 0) await waitIn(this.#waitingForKey, true);
    const isCutShort = reservedBytes > 0 || (keys !== null && keys.validMs !== Infinity);
    return { mayRepeat: returned.length > 0 || isCutShort, ...answer, claimed };
  }

  /** If the leader ignores the limits, the push would claim and release the same jobs in a loop. */
  #checkKeyLimits({ claimed }: ClaimAnswer, limits: readonly KeyLimit[]): void {
    const hashes = claimed.map(({ record }) => keyHashOf(record));
    if (!limits.some(({ keyHash, maxRecords }) => maxRecords === 0 && hashes.includes(keyHash))) return;
    this.fairness.limitsWereIgnored(performance.now());
    this.#gates.concurrency.keys.byHash.clear();
  }

  #admit({ claimed: all, maxAttempts }: ClaimAnswer): { claimed: Claimed[]; returned: Settlement[] } {
    const { memory } = this.#gates;
    const nowMs = performance.now();
    const claimed: Claimed[] = [];
    const returned: Settlement[] = [];
    for (const job of memory.received(all, this.keepsResults)) {
      const { token, attempt, wasInterrupted } = job;
      const { offset } = job.record;
      const keyHash = keyHashOf(job.record);
      const size = memory.sizeOf(job);
      const fits = memory.take(size);
      const verdict = fits
        ? this.#admission.admit({ offset, keyHash, attempt, maxAttempts, wasInterrupted }, nowMs)
        : 0;
      if (verdict === 'send') {
        this.#jobs.set(fenceOf(token), {
          offset,
          keyHash,
          attempt,
          size,
          wasInterrupted,
          isInterrupted: false,
          isRunning: true,
        });
        claimed.push(job);
      } else {
        if (fits) memory.release(size);
        returned.push(returnOf(token, verdict));
      }
    }
    return { claimed, returned };
  }

  /** Never rejects. If the request still fails after its retries, the jobs return when their leases end. */
  async #giveBack(settlements: readonly Settlement[]): Promise<void> {
    await super.settle(settlements).catch(() => undefined);
  }

  #finish(fence: number): void {
    const job = this.#jobs.get(fence);
    if (!job?.isRunning) return;
    job.isRunning = false;
    this.#admission.finished(job.offset, job.keyHash);
  }

  /** Interrupted attempts need a request of their own. */
  async #settleByKind(all: readonly Settlement[]): Promise<TokenOutcome[]> {
    const marks = all.map(
      ({ action, token }) =>
        action === Settle.AGAIN && this.#jobs.get(fenceOf(token))?.isInterrupted === true,
    );
    if (!marks.includes(true)) return super.settle(all);
    const [interrupted, others] = await Promise.all([
      this.settleInterrupted(all.filter((_, i) => marks[i])),
      super.settle(all.filter((_, i) => !marks[i])),
    ]);
    return marks.map((isMarked) => (isMarked ? interrupted : others).shift()!);
  }

  /** A `Retry-After` may only lengthen the group's backoff, or a short one would use up attempts sooner. */
  async #withLongerDelays(all: readonly Settlement[]): Promise<Settlement[]> {
    const { delayMs, maxDelayMs } = await this.#groups.describe(this.log, this.group);
    return all.map((settlement) => {
      const attempt = this.#jobs.get(fenceOf(settlement.token))?.attempt ?? 1;
      const isShorter = settlement.delayMs < exponentialDelayMs(delayMs, maxDelayMs, attempt - 1);
      return hasOwnDelay(settlement) && isShorter ? { ...settlement, delayMs: NONE } : settlement;
    });
  }

  #forget(fence: number): void {
    this.#gates.memory.release(this.#jobs.get(fence)?.size ?? 0);
    this.#jobs.delete(fence);
  }

  #wake(): void {
    for (const done of this.#blocked) done();
  }

  #either(own: AbortSignal | undefined, breaker: AbortSignal): AbortSignal {
    if (own === undefined) return breaker;
    if (this.#combined?.own !== own || this.#combined.breaker !== breaker) {
      this.#combined = { own, breaker, either: AbortSignal.any([own, breaker]) };
    }
    return this.#combined.either;
  }
}

/** Resolves when the callback that it adds to `waiters` is called or, with `polls`, after POLL_MS. */
function waitIn(waiters: Set<() => void>, polls: boolean): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      waiters.delete(done);
      resolve();
    };
    const timer = polls ? setTimeout(done, POLL_MS) : undefined;
    waiters.add(done);
  });
}

function keyHashOf({ key }: LogRecord): number {
  return key === null ? NO_KEY : hashOfKey(key, 0, key.length);
}

function hasOwnDelay({ action, delayMs }: Settlement): boolean {
  return action === Settle.AGAIN && delayMs !== NONE;
}

function returnOf(token: Buffer, delayMs: number): Settlement {
  return delayMs === 0
    ? { token, action: Settle.RELEASE, delayMs: NONE, error: '' }
    : { token, action: Settle.SNOOZE, delayMs, error: '' };
}
