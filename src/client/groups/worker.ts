// `client.work`: claims records for the handlers that are free, runs them, and settles what they did.
//
// Everything is decided in `#step`, once a turn, so the settlements of a turn and the next claim leave in one
// write and share one sync on the server.
// Invariant: each record that arrives is settled exactly once, by its handler's result or as not begun.
import { ACTIONS, OUTCOME_SENTENCES, shortError } from '../../wire/described-groups.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { CLAIM_RECORDS_MAX, Settle } from '../../wire/groups.ts';
import type { Settlement } from '../../wire/groups.ts';
import { NONE } from '../../wire/limits.ts';
import { callBack, LocalCode, LocalError } from '../errors.ts';
import type { Link, LinkListener } from '../link.ts';
import { JobError } from './job-error.ts';
import { Lease, Leases } from './leases.ts';
import type { ClaimAnswer, Claimed, GroupRequests } from './requests.ts';
import type { JobHandler, WorkOptions } from './types.ts';

/** Claims under way. With one, a handler that becomes free would wait for the sync of another's claim. */
const CLAIMS_MAX = 4;
const WAIT_MS = 20_000;
/** With `untilEmpty`. Only the answer to a claim tells that other workers have finished the rest. */
const SHORT_WAIT_MS = 100;
/** Before a request is repeated that has failed, or that a stopping server has answered without waiting. */
const PAUSE_MS = 50;
/** A server that is away for so long is reported. A failover or a quick restart is not. */
const ABSENCE_MS = 2_000;
/**
 * From this attempt on, a record whose lease has run out is run with nothing beside it, so that a record which
 * kills the process uses up no attempts but its own. Not from the second: the records of any worker that
 * crashed once would make the other workers run one job at a time.
 */
const ISOLATED_FROM_ATTEMPT = 3;

export class Worker {
  /** Resolves once the worker has stopped and all is settled; rejects with what has ended it. */
  readonly ended: Promise<void>;
  readonly #link: Link;
  readonly #requests: GroupRequests;
  readonly #handler: JobHandler;
  readonly #options: WorkOptions;
  readonly #leases: Leases;
  #resolve!: () => void;
  #reject!: (error: Error) => void;

  #running = 0;
  /** Claims under way, and the records that they ask for. */
  #claims = 0;
  #asked = 0;
  #cancelClaims = new AbortController();
  /** Not sent yet, each beside its lease. */
  #settlements: Settlement[] = [];
  #settled: Lease[] = [];
  #settling = 0;
  /** One record at a time, from a suspect until a claim for one record brings none. */
  #isIsolating = false;
  /** It is held until nothing else is. */
  #suspect: Lease | null = null;
  #absence: NodeJS.Timeout | undefined;
  #isStepDue = false;
  #isStopping = false;
  #hasEnded = false;
  #failure: Error | null = null;

  constructor(link: Link, requests: GroupRequests, handler: JobHandler, options: WorkOptions) {
    this.#link = link;
    this.#requests = requests;
    this.#handler = handler;
    this.#options = options;
    this.#leases = new Leases(requests, {
      lost: (lease) => this.#report(lease.loss, lease),
      failed: (error) => {
        if (!this.#survives(error)) this.#leases.loseAll(`the lease cannot be extended: ${error.message}`);
      },
    });
    this.ended = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    link.add(this.#listener);
    options.signal?.addEventListener('abort', this.stop);
    if (options.signal?.aborted) this.stop();
    this.#stepSoon();
  }

  /** Claims no more, finishes what it has begun, and gives back the rest. */
  readonly stop = (): void => {
    this.#isStopping = true;
    this.#endClaims();
    if (this.#suspect !== null) this.#settle(this.#suspect, Settle.RELEASE);
    this.#suspect = null;
    this.#stepSoon();
  };

  /** Ends without waiting for the handlers. Their records come again when their leases end. */
  abandon(error: ProtocolError): void {
    this.#failure ??= error;
    this.stop();
    this.#end();
    this.#leases.loseAll(error.message);
  }

  readonly #listener: LinkListener = {
    linkReady: () => {
      clearTimeout(this.#absence);
      this.#leases.reconnected();
    },
    linkLost: () => {
      this.#absence = setTimeout(() => this.#reportAbsence(), ABSENCE_MS);
      this.#leases.disconnected();
    },
    // The requests that wait for a connection fail with it.
    linkFailed: () => undefined,
  };

  #reportAbsence(): void {
    const why = this.#link.whyDown();
    this.#report(new LocalError(LocalCode.CONNECT_FAILED, `no connection: ${why.message}`, 'none', why));
  }

  #stepSoon(): void {
    if (this.#isStepDue) return;
    this.#isStepDue = true;
    setImmediate(this.#step);
  }

  readonly #step = (): void => {
    this.#isStepDue = false;
    if (this.#hasEnded) return;
    if (this.#settlements.length > 0) void this.#sendSettlements();
    const isIdle = this.#running === 0 && this.#claims === 0 && this.#settling === 0;
    if (this.#isStopping) {
      if (isIdle) this.#end();
    } else if (!this.#isIsolating) {
      this.#claimForFreeHandlers();
    } else if (isIdle) {
      const suspect = this.#suspect;
      this.#suspect = null;
      void (suspect === null ? this.#claim(1) : this.#run(suspect));
    }
  };

  #claimForFreeHandlers(): void {
    while (this.#claims < CLAIMS_MAX) {
      const free = (this.#options.parallel ?? 1) - this.#running - this.#asked;
      if (free <= 0) return;
      void this.#claim(Math.min(free, CLAIM_RECORDS_MAX));
    }
  }

  async #claim(limit: number): Promise<void> {
    const { leaseMs, untilEmpty } = this.#options;
    const { signal } = this.#cancelClaims;
    const maxWaitMs = untilEmpty ? SHORT_WAIT_MS : WAIT_MS;
    const endsIsolation = this.#isIsolating;
    this.#claims += 1;
    this.#asked += limit;
    const answer = await this.#requests
      .claim({ limit, maxWaitMs, leaseMs, signal })
      .catch((error: ProtocolError) => void this.#survives(error));
    if (answer && endsIsolation) this.#isIsolating = false;
    if (answer) this.#take(answer);
    if (untilEmpty && answer?.backlog === 0) this.stop();
    if (!answer?.claimed.length && !signal.aborted) await pause();
    this.#claims -= 1;
    this.#asked -= limit;
    this.#stepSoon();
  }

  #endClaims(): void {
    this.#cancelClaims.abort();
    this.#cancelClaims = new AbortController();
  }

  #take(answer: ClaimAnswer): void {
    const nowMs = performance.now();
    for (const claimed of answer.claimed) {
      const lease = new Lease(claimed, answer, nowMs);
      if (this.#isStopping || this.#isIsolating) {
        this.#settle(lease, Settle.RELEASE);
        continue;
      }
      this.#leases.add(lease);
      if (this.#isSuspect(claimed, answer)) this.#isolate(lease);
      else void this.#run(lease);
    }
  }

  #isSuspect({ alone, attempt }: Claimed, { maxAttempts }: ClaimAnswer): boolean {
    return alone && attempt >= Math.min(ISOLATED_FROM_ATTEMPT, maxAttempts);
  }

  #isolate(lease: Lease): void {
    this.#isIsolating = true;
    this.#endClaims();
    // While it waits, a running handler may kill the process, which must not cost the record its last attempt.
    const isAtRisk = this.#running > 0 && lease.job.attempt >= lease.job.maxAttempts;
    if (isAtRisk) this.#settle(lease, Settle.RELEASE);
    else this.#suspect = lease;
  }

  async #run(lease: Lease): Promise<void> {
    if (lease.loss !== null) return this.#settle(lease, Settle.RELEASE);
    const handler = this.#handler;
    this.#running += 1;
    try {
      await handler(lease.record, lease.job);
      this.#settle(lease, Settle.DONE);
    } catch (error) {
      const { action, delayMs } = error instanceof JobError ? error : AGAIN;
      this.#settle(lease, ACTIONS[action], delayMs, action === 'release' ? '' : shortError(textOf(error)));
      if (lease.loss === null) this.#report(error, lease);
    }
    this.#running -= 1;
  }

  #settle(lease: Lease, action: Settle, delayMs: number = NONE, error = ''): void {
    this.#leases.remove(lease);
    this.#settlements.push({ token: lease.token, action, delayMs, error });
    this.#settled.push(lease);
    this.#stepSoon();
  }

  async #sendSettlements(): Promise<void> {
    const settlements = this.#settlements;
    const leases = this.#settled;
    this.#settlements = [];
    this.#settled = [];
    this.#settling += 1;
    for (;;) {
      try {
        const outcomes = await this.#requests.settle(settlements);
        for (const [i, outcome] of outcomes.entries()) {
          if (outcome === 'taken-over') this.#leases.lose(leases[i]!, OUTCOME_SENTENCES[outcome]);
        }
        break;
      } catch (error) {
        // A worker that stops does not wait for ever for a server that is gone.
        if (this.#isStopping) this.#failure ??= error as ProtocolError;
        if (this.#isStopping || !this.#survives(error as ProtocolError)) break;
        await pause();
      }
    }
    this.#settling -= 1;
    this.#stepSoon();
  }

  /** An error that may pass is reported. Any other stops the worker. */
  #survives(error: ProtocolError): boolean {
    if (error.retriable) {
      this.#report(error);
      return true;
    }
    this.#failure ??= error;
    this.stop();
    return false;
  }

  #report(error: unknown, lease?: Lease): void {
    if (this.#hasEnded) return;
    const { onError } = this.#options;
    if (onError !== undefined) {
      callBack(() => onError(error, lease?.record, lease?.job));
      return;
    }
    const { log, group } = this.#requests;
    const which = lease === undefined ? '' : `, offset ${lease.record.offset}, attempt ${lease.job.attempt}`;
    process.emitWarning(`log ${log}, group ${group}${which}: ${textOf(error)}`, 'SidelogWarning');
  }

  #end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#absence);
    this.#leases.close();
    this.#link.remove(this.#listener);
    this.#options.signal?.removeEventListener('abort', this.stop);
    if (this.#failure === null) this.#resolve();
    else this.#reject(this.#failure);
  }
}

const AGAIN = { action: 'again', delayMs: undefined } as const;

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
}

/** A handler may throw anything, also what cannot be made a string. */
function textOf(error: unknown): string {
  try {
    return error instanceof JobError ? error.message : String(error);
  } catch {
    return 'the handler threw a value that has no text';
  }
}
