// `client.work`: claims records for free handlers, runs the handlers, and settles the results.
//
// All decisions are made in `#step`, once per event loop turn, so a turn's settlements and the next claim are
// sent in one write and share one sync on the server. Large batches of settlements are sent before the turn
// ends: see `#sendIfMany`.
// Invariant: each received record is settled exactly once, with its handler's result or as not started.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { callBack, LocalCode, LocalError } from '../errors.ts';
import type { Link, LinkListener } from '../connection/link.ts';
import type { AttemptResult } from './attempt.ts';
import { attempt, failureOf, NOT_BEGUN } from './attempt.ts';
import type { Claimer, ClaimOrder, ClaimPorts } from './claimers.ts';
import { claimerFor, PriorityClaimer } from './claimers.ts';
import { errorText } from './error-text.ts';
import type { Lease } from './leases.ts';
import { type LimitedHandler, withinLimits } from './limits.ts';
import type { ClaimAnswer, Claimed, GroupRequests } from './requests.ts';
import { whenAborted } from './shared-signal.ts';
import type { SourceEvents } from './source.ts';
import { pause, Source } from './source.ts';
import { StartQueue } from './start-queue.ts';
import type { JobHandler, WorkOptions } from './types.ts';
import { clearTimeout, performance, setImmediate, setTimeout } from '../timers.ts';

const WAIT_MS = 20_000;
/**
 * The claim wait with `untilEmpty`. It is short because only a claim response shows that other workers have
 * finished the backlog.
 */
const SHORT_WAIT_MS = 100;
/**
 * A server is reported after it has been unreachable for this long, so a failover or a quick restart is not
 * reported.
 */
const ABSENCE_MS = 2_000;
/**
 * From this attempt on, a record whose lease has expired runs alone, so that a record that crashes the
 * process uses up only its own attempts. If isolation began at the second attempt, a single worker crash
 * would make the other workers run one job at a time.
 */
const ISOLATED_FROM_ATTEMPT = 3;
/** This many settlements are sent in their own write, without waiting for the end of the event loop turn. */
const MANY_SETTLEMENTS = 32;

export class Worker {
  /**
   * Resolves once the worker has stopped and all records are settled. Rejects with the error that stopped the
   * worker.
   */
  readonly ended: Promise<void>;
  /** Called when a log turns out to be a topic. It adds the partitions, or rejects. */
  onTopic = (_rank: number, refusal: ProtocolError): Promise<undefined> => Promise.reject(refusal);
  /** False for a push, whose handler returns only after a complete response. */
  distrustsAbortedHandlers = false;
  readonly #link: Link;
  readonly #handler: LimitedHandler;
  readonly #options: WorkOptions;
  /** One source per log, by rank. */
  readonly #sources: Source[];
  readonly #claimPorts: ClaimPorts = {
    claim: (order) => this.#claim(order),
    changed: () => this.#stepSoon(),
  };
  #claimer: Claimer;
  readonly #starts = new StartQueue({
    confirm: (lease) => this.#sourceOf(lease).leases.confirm(lease),
    start: (lease) => this.#run(lease),
    emptied: () => this.#sendIfMany(),
  });
  readonly #leaveSignal: (() => void) | undefined;
  #resolve!: () => void;
  #reject!: (error: Error) => void;

  #running = 0;
  /** `#claims` and `#settling` count the requests in flight. */
  #claims = 0;
  #settling = 0;
  /**
   * Sources seen with no backlog since a handler last finished. A handler may have appended to any of the
   * logs.
   */
  #finished = new Set<Source>();
  /**
   * The log that delivered a suspect record: one that may have crashed a worker. While this is set, the
   * worker claims one record at a time, until such a claim returns no suspect.
   */
  #isolating: Source | null = null;
  /** A record that may have crashed a worker. It waits until this worker holds no other record. */
  #suspect: Lease | null = null;
  #absence: NodeJS.Timeout | undefined;
  #shutdownTimer: NodeJS.Timeout | undefined;
  #isStepDue = false;
  #isStopping = false;
  #hasEnded = false;
  #failure: Error | null = null;

  constructor(link: Link, logs: readonly GroupRequests[], handler: JobHandler, options: WorkOptions) {
    this.#link = link;
    this.#handler = handler;
    this.#options = options;
    this.#sources = logs.map((requests) => new Source(requests, this.#sourceEvents));
    this.#claimer = claimerFor(logs.length, this.#claimPorts);
    this.ended = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    link.add(this.#listener);
    this.#leaveSignal = options.signal && whenAborted(options.signal, this.stop);
    this.#stepSoon();
  }

  /** Partition 0 replaces the topic that has this rank, and the others take turns with it. */
  addPartition(rank: number, requests: GroupRequests, index: number): void {
    if (this.#isStopping) return;
    this.#claimer.cancel();
    const claimer =
      this.#claimer instanceof PriorityClaimer ? this.#claimer : new PriorityClaimer(1, this.#claimPorts);
    if (index === 0) this.#sources[rank]!.leases.close();
    else claimer.add(rank);
    this.#sources[index === 0 ? rank : this.#sources.length] = new Source(requests, this.#sourceEvents);
    this.#claimer = claimer;
    this.#stepSoon();
  }

  /** Stops claiming, lets running jobs finish, and releases the other records. */
  readonly stop = (): void => {
    this.#isStopping = true;
    this.#claimer.cancel();
    for (const lease of this.#starts.takeAll()) this.#settle(lease, NOT_BEGUN);
    if (this.#suspect !== null) this.#settle(this.#suspect, NOT_BEGUN);
    this.#suspect = null;
    const { shutdownTimeoutMs } = this.#options;
    if (shutdownTimeoutMs !== undefined && !this.#hasEnded) {
      this.#shutdownTimer ??= setTimeout(() => this.#interrupt(shutdownTimeoutMs), shutdownTimeoutMs);
    }
    this.#stepSoon();
  };

  #interrupt(timeoutMs: number): void {
    const message = `the worker is shutting down, and the job did not finish in ${timeoutMs} ms`;
    const reason = new ProtocolError(ErrorCode.SHUTTING_DOWN, { message });
    for (const { leases } of this.#sources) leases.interruptAll(reason);
  }

  /**
   * Ends the worker without waiting for its handlers. Their records are redelivered when the leases expire.
   */
  abandon(error: ProtocolError): void {
    this.#failure ??= error;
    this.stop();
    this.#end();
    for (const { leases } of this.#sources) leases.loseAll(error.message);
  }

  readonly #sourceEvents: SourceEvents = {
    lost: (lease) => this.#report(lease.loss, lease),
    cannotSnooze: (error) => this.#report(error),
    mayExtendAgain: (error) => this.#survives(error),
    maySettleAgain: (error) => {
      // A stopping worker must not wait forever for an unreachable server.
      if (this.#isStopping) this.#failure ??= error;
      return !this.#isStopping && this.#survives(error);
    },
  };

  readonly #listener: LinkListener = {
    linkReady: () => {
      clearTimeout(this.#absence);
      for (const { leases } of this.#sources) leases.reconnected();
    },
    linkLost: () => {
      this.#absence = setTimeout(() => this.#reportAbsence(), ABSENCE_MS);
      for (const { leases } of this.#sources) leases.disconnected();
    },
    linkRefused: () => {
      for (const { leases } of this.#sources) leases.serversAreDown();
    },
    // No action is needed: requests that are waiting for a connection fail when the link does.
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
    for (const source of this.#sources) if (source.owed > 0) void this.#sendSettlements(source);
    const isIdle = this.#busy === 0 && this.#claims === 0 && this.#settling === 0;
    if (this.#isStopping) {
      if (isIdle) this.#end();
    } else if (this.#isolating === null) {
      this.#claimer.fill(this.#free);
    } else if (isIdle && this.#suspect !== null) {
      const suspect = this.#suspect;
      this.#suspect = null;
      this.#starts.add([suspect]);
    } else if (isIdle) {
      const rank = this.#sources.indexOf(this.#isolating);
      void this.#claim({ rank, limit: 1, waits: false, signal: new AbortController().signal });
    }
  };

  /**
   * Sends a large batch of settlements early, so that the server processes it while the client's other
   * workers run their handlers.
   */
  #sendIfMany(): void {
    if (!this.#sources.some(({ owed }) => owed >= MANY_SETTLEMENTS)) return;
    this.#step();
    this.#link.flush();
  }

  get #busy(): number {
    return this.#running + this.#starts.size;
  }

  get #free(): number {
    return (this.#options.parallel ?? 1) - this.#busy;
  }

  async #claim({ rank, limit, waits, signal }: ClaimOrder): Promise<number | null> {
    const { leaseMs, untilEmpty } = this.#options;
    const source = this.#sources[rank]!;
    const maxWaitMs = !waits ? 0 : untilEmpty ? SHORT_WAIT_MS : WAIT_MS;
    const endsIsolation = this.#isolating !== null;
    const finished = this.#finished;
    const sentMs = performance.now();
    this.#claims += 1;
    const answer = await source.requests
      .claim({ limit, maxWaitMs, leaseMs, signal })
      .catch((error) =>
        error.detail?.reason === 'partitioned' ? this.onTopic(rank, error) : Promise.reject(error),
      )
      .catch((error: ProtocolError) => void this.#survives(error));
    if (answer && endsIsolation) this.#isolating = null;
    if (answer) this.#take(source, answer, sentMs);
    if (answer?.backlog === 0) finished.add(source);
    else if (answer) this.#finished.delete(source);
    if (untilEmpty && this.#finished.size === this.#sources.length) this.stop();
    const mayRepeatAtOnce = answer ? answer.claimed.length > 0 || !waits : false;
    if (!mayRepeatAtOnce && !signal.aborted) await pause();
    this.#claims -= 1;
    this.#stepSoon();
    return answer?.claimed.length ?? null;
  }

  #take(source: Source, answer: ClaimAnswer, sentMs: number): void {
    const begun: Lease[] = [];
    const free = this.#free;
    const { limitsOf } = this.#handler;
    source.leases.add(answer, sentMs).forEach((lease, i) => {
      const limits = limitsOf?.(lease.record);
      if (limits) lease.restrict(limits);
      const isWanted = !this.#isStopping && this.#isolating === null && begun.length < free;
      if (!isWanted) this.#settle(lease, NOT_BEGUN);
      else if (isSuspect(answer.claimed[i]!, answer, lease)) this.#isolate(lease);
      else begun.push(lease);
    });
    if (begun.length > 0) this.#starts.add(begun);
  }

  #isolate(lease: Lease): void {
    this.#isolating = this.#sourceOf(lease);
    this.#claimer.cancel();
    // This record must wait to run alone, and a running handler may crash the process meanwhile. If that
    // would use up the record's last attempt, release the record instead.
    const isAtRisk = this.#busy > 0 && lease.job.attempt >= lease.job.maxAttempts;
    if (isAtRisk) this.#settle(lease, NOT_BEGUN);
    else this.#suspect = lease;
  }

  /** Starts the handler. Returns true if it finished synchronously. */
  #run(lease: Lease): boolean {
    this.#running += 1;
    lease.judgesOwnAbort = !this.distrustsAbortedHandlers;
    const result = attempt(this.#handler, lease);
    const hasEnded = 'settlement' in result;
    if (hasEnded) this.#finish(lease, result);
    else void result.then((later) => this.#finish(lease, later));
    return hasEnded;
  }

  #finish(lease: Lease, result: AttemptResult): void {
    this.#settle(lease, result);
    const failure = failureOf(result, lease);
    if (failure !== undefined) this.#report(failure.error, lease);
    if (result.lingering === undefined) this.#running -= 1;
    else void result.lingering.then(this.#freeSlot);
    if (this.#sources.length > 1) this.#finished = new Set();
  }

  readonly #freeSlot = (): void => {
    this.#running -= 1;
    this.#stepSoon();
  };

  #settle(lease: Lease, { settlement }: AttemptResult): void {
    const { job, limits } = lease;
    this.#sourceOf(lease).settle(lease, limits === null ? settlement : withinLimits(settlement, job, limits));
    this.#stepSoon();
  }

  async #sendSettlements(source: Source): Promise<void> {
    this.#settling += 1;
    await source.sendSettlements();
    this.#settling -= 1;
    this.#stepSoon();
  }

  #sourceOf({ job }: Lease): Source {
    return this.#sources.find(({ requests }) => requests.log === job.log)!;
  }

  /** Reports a retriable error and returns true. Any other error stops the worker. */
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
    const log = lease?.job.log ?? this.#sources.map(({ requests }) => requests.log).join();
    const { group } = this.#sources[0]!.requests;
    const which = lease === undefined ? '' : `, offset ${lease.record.offset}, attempt ${lease.job.attempt}`;
    process.emitWarning(`log ${log}, group ${group}${which}: ${errorText(error)}`, 'SidelogWarning');
  }

  #end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#shutdownTimer);
    clearTimeout(this.#absence);
    for (const { leases } of this.#sources) leases.close();
    this.#link.remove(this.#listener);
    this.#leaveSignal?.();
    if (this.#failure === null) this.#resolve();
    else this.#reject(this.#failure);
  }
}

/**
 * Uses the group's limit, as the server does. The server gives earlier attempts to busy workers, and each of them
 * would stop claiming until it is idle. A job that has used up its own attempts does not run, so it needs no isolation.
 */
function isSuspect({ alone, attempt }: Claimed, { maxAttempts }: ClaimAnswer, { limits }: Lease): boolean {
  if (!alone || attempt > (limits?.maxAttempts ?? Infinity)) return false;
  return attempt >= Math.min(ISOLATED_FROM_ATTEMPT, maxAttempts);
}
