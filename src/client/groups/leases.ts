// Extends the leases of one worker, and notifies a job when its lease is lost.
//
// A lease counts as lost when the server says so, and also when it may have expired on the server. The worker
// cannot distinguish a server that is down from one that is unreachable and has given the record to another
// worker. It can be sure that the servers are down only while all their addresses refuse connections.
import { OUTCOME_SENTENCES } from '../../wire/groups/described-groups.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { LEASE_MS_AFTER_DISCONNECT } from '../../wire/groups/groups.ts';
import { fenceOf, tokenText } from '../../wire/groups/tokens.ts';
import { TransientSet } from '../../wire/transient-set.ts';
import { LocalCode, LocalError } from '../errors.ts';
import type { LogRecord } from '../types.ts';
import type { AttemptLimits } from './limits.ts';
import type { ClaimAnswer, Claimed, GroupRequests } from './requests.ts';
import { scheduler } from './scheduler.ts';
import { waitAtMost } from './timeout.ts';
import type { Job } from './types.ts';
import { clearInterval, nextTick, performance, setInterval } from '../timers.ts';

/** With three extensions per lease, two in a row may be late. */
const EXTENSIONS_PER_LEASE = 3;
/**
 * The longest interval between extensions, even for a long lease. The server shortens a lease when a
 * connection between nodes closes, and the worker cannot notice that.
 */
const EXTEND_AFTER_MS_MAX = LEASE_MS_AFTER_DISCONNECT / EXTENSIONS_PER_LEASE;
const TICKS_PER_EXTENSION = 3;
/** The interval between extensions of a watched lease, whose job must notice a cancel within a second. */
const WATCH_MS = 500;

const WHY_LOST = { ...OUTCOME_SENTENCES, 'already-settled': 'the job was canceled, or is finished already' };

/** What the steps of a task need from the lease of their job. */
export interface LeaseControl {
  /** Asks the server whether the job is still held, and aborts the job's signal if it is not. Never rejects. */
  check(): Promise<void>;
  /** Makes the job's signal follow a cancel within a second, for the rest of the attempt. */
  watch(): void;
  /**
   * Delays the end of an attempt whose handler has thrown. Resolves when `work` does, after `maxMs`, at the attempt's
   * timeout, or at the shutdown's deadline.
   */
  waitFor(work: Promise<void>, maxMs: number): Promise<unknown>;
}

/** One record that the worker holds. */
export class Lease implements LeaseControl {
  readonly token: Buffer;
  readonly record: LogRecord;
  job: Job;
  readonly leaseMs: number;
  readonly keepsResult: boolean;
  /** When the attempt times out, on the `performance.now()` clock. Null if it has no timeout. */
  timeoutAtMs: number | null;
  /** The job's own limits, if it has any. */
  limits: AttemptLimits | null = null;
  /** The job's own timeout if that is shorter than the group's, or else null. */
  ownTimeoutMs: number | null = null;
  readonly #timeoutMs: number;
  /** `extendAtMs`, `endsAtMs` and `cutAtMs` are on the `performance.now()` clock. */
  extendAtMs = 0;
  endsAtMs = 0;
  /** When the server may end the lease early because the worker has disconnected. */
  cutAtMs = Number.POSITIVE_INFINITY;
  /** Why the lease counts as lost, or null while it is held. */
  loss: ProtocolError | null = null;
  /** Set when the worker's shutdown timeout has passed. The lease is still held and extended. */
  interruption: ProtocolError | null = null;
  /** True if the lease was lost because the job was canceled. */
  isCanceled = false;
  /** True if the code that calls the handler decides itself whether an abort has cut the work short. */
  judgesOwnAbort = false;
  /** True if the handler threw before any abort, and the attempt then only waited for its steps. */
  hasThrownInTime = false;
  readonly #owner: Leases;
  #isWatched = false;
  #controller: AbortController | null = null;

  constructor(
    owner: Leases,
    log: string,
    { token, record, attempt }: Claimed,
    { leaseMs, maxAttempts, timeoutMs, keepsResults }: ClaimAnswer,
    nowMs: number,
  ) {
    this.#owner = owner;
    this.token = token;
    this.record = record;
    this.job = new LeasedJob(this, log, attempt, maxAttempts);
    this.leaseMs = leaseMs;
    this.keepsResult = keepsResults;
    this.#timeoutMs = timeoutMs;
    this.timeoutAtMs = timeoutMs === 0 ? null : nowMs + timeoutMs;
    this.renew(nowMs);
  }

  /** The signal is created lazily, because it costs more than all other overhead of a job. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    const reason = this.loss ?? this.interruption;
    if (reason !== null) this.#controller.abort(reason);
    return this.#controller.signal;
  }

  /** The abort's reason, if the handler has read its signal and may therefore have stopped early. */
  get observedAbort(): ProtocolError | null {
    return this.#controller === null || this.judgesOwnAbort ? null : (this.loss ?? this.interruption);
  }

  /** Applies the job's own limits. Call this before the handler starts. */
  restrict(limits: AttemptLimits): void {
    const { log, attempt, maxAttempts } = this.job;
    this.limits = limits;
    this.job = new LeasedJob(this, log, attempt, Math.min(maxAttempts, limits.maxAttempts));
  }

  /** Starts the job's own timeout. It excludes the time for which an isolated job waits for the other handlers. */
  startOwnTimeout({ timeoutMs }: AttemptLimits): void {
    const atMs = performance.now() + timeoutMs;
    if (atMs >= (this.timeoutAtMs ?? Infinity)) return;
    this.timeoutAtMs = atMs;
    this.ownTimeoutMs = timeoutMs;
  }

  renew(sinceMs: number): void {
    this.extendAtMs = sinceMs + Math.min(extendAfterMs(this.leaseMs), this.#isWatched ? WATCH_MS : Infinity);
    this.endsAtMs = sinceMs + this.leaseMs;
  }

  check(): Promise<void> {
    return this.#owner.extendNow(this);
  }

  watch(): void {
    if (this.#isWatched) return;
    this.#isWatched = true;
    this.extendAtMs = Math.min(this.extendAtMs, performance.now() + WATCH_MS);
    this.#owner.tickEvery(WATCH_MS / TICKS_PER_EXTENSION);
  }

  async waitFor(work: Promise<void>, maxMs: number): Promise<void> {
    const leftMs = Math.max(0, (this.timeoutAtMs ?? Infinity) - performance.now());
    this.hasThrownInTime = this.loss === null && this.interruption === null;
    let isOver = false;
    const over = this.#owner.untilShutdown(work).then(() => {
      isOver = true;
    });
    await waitAtMost(over, Math.min(maxMs, leftMs));
    // This timer may fire before the attempt's own, and the code that is still running must get the signal.
    if (!isOver && leftMs <= maxMs) this.timeOut();
  }

  /** Returns true if the error only says that the job was canceled. */
  isCancellation(error: unknown): boolean {
    return this.isCanceled && error === this.loss;
  }

  interrupt(reason: ProtocolError): void {
    this.interruption = reason;
    this.#controller?.abort(reason);
  }

  /** Marks the lease as lost. Returns false if it was already lost. */
  lose(why: string, code: LocalCode = LocalCode.LEASE_LOST): boolean {
    if (this.loss !== null) return false;
    this.loss = new LocalError(code, why, 'none');
    this.#controller?.abort(this.loss);
    return true;
  }

  /** Marks the lease as timed out. Returns the reason for the loss, which may be an earlier one. */
  timeOut(): ProtocolError {
    const { ownTimeoutMs } = this;
    const why =
      ownTimeoutMs === null ? timeoutText('group', this.#timeoutMs) : timeoutText('task', ownTimeoutMs);
    this.lose(why, LocalCode.TIMED_OUT);
    return this.loss!;
  }
}

export function timeoutText(owner: 'group' | 'task', timeoutMs: number): string {
  return `the attempt did not finish in the ${owner}'s timeout of ${timeoutMs} ms`;
}

class LeasedJob implements Job {
  readonly log: string;
  readonly attempt: number;
  readonly maxAttempts: number;
  readonly fence: number;
  readonly #lease: Lease;

  constructor(lease: Lease, log: string, attempt: number, maxAttempts: number) {
    this.#lease = lease;
    this.log = log;
    this.attempt = attempt;
    this.maxAttempts = maxAttempts;
    this.fence = fenceOf(lease.token);
  }

  get token(): string {
    return tokenText(this.#lease.token);
  }

  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  static leaseOf(job: Omit<Job, 'token'>): Lease {
    return (job as LeasedJob).#lease;
  }
}

/** Returns the lease of a job that a worker has passed to its handler. */
export const leaseOf: (job: Omit<Job, 'token'>) => Lease = LeasedJob.leaseOf;

function extendAfterMs(leaseMs: number): number {
  return Math.min(EXTEND_AFTER_MS_MAX, leaseMs / EXTENSIONS_PER_LEASE);
}

export interface LeaseEvents {
  /** Called at most once per lease. */
  lost(lease: Lease): void;
  /** An extension has failed. */
  failed(error: ProtocolError): void;
}

export class Leases {
  readonly #requests: GroupRequests;
  readonly #events: LeaseEvents;
  readonly #held = new TransientSet<Lease>();
  /** The leases of finished jobs whose settlements are unanswered. Their loss is not reported from here. */
  readonly #settling = new TransientSet<Lease>();
  #ticker: NodeJS.Timeout | null = null;
  #tickMs = 0;
  #extension: Promise<void> | null = null;
  /** The leases that `extendNow` has collected for its next request. */
  #urgent: { readonly leases: Set<Lease>; readonly extended: Promise<void> } | null = null;
  /** The callbacks of `untilShutdown`, or null once the shutdown's deadline has passed. */
  #shutdownWaiters: Set<() => void> | null = new Set();
  #isConnected = true;
  /**
   * True from a reconnect until the next extension. The server ties a lease to the connection that last
   * extended it.
   */
  #isUntied = false;

  constructor(requests: GroupRequests, events: LeaseEvents) {
    this.#requests = requests;
    this.#events = events;
    scheduler.add(this);
  }

  /** Creates a lease for each claimed record. `sentMs` is when the claim was sent. */
  add(answer: ClaimAnswer, sentMs: number): Lease[] {
    const nowMs = performance.now();
    // Count from the earliest time at which the response can have arrived, not from now. It may have waited
    // in the socket while the process was blocked or frozen.
    const extendAtMs = Math.max(sentMs, scheduler.polledSinceMs) + extendAfterMs(answer.leaseMs);
    const leases = answer.claimed.map((claimed) => {
      const lease = new Lease(this, this.#requests.log, claimed, answer, nowMs);
      lease.extendAtMs = extendAtMs;
      if (!this.#isConnected) lease.cutAtMs = nowMs + LEASE_MS_AFTER_DISCONNECT;
      this.#held.add(lease);
      return lease;
    });
    if (leases.length > 0) this.tickEvery(extendAfterMs(answer.leaseMs) / TICKS_PER_EXTENSION);
    return leases;
  }

  /** From now on, the lease is extended only while its settlement waits for queued appends. */
  finish(lease: Lease): void {
    if (this.#held.delete(lease)) this.#settling.add(lease);
  }

  settled(lease: Lease): void {
    this.#settling.delete(lease);
  }

  /** Extends the lease if an extension is due. Resolves when the response arrives or the request fails. */
  async confirm(lease: Lease): Promise<void> {
    await this.#extension;
    if (performance.now() < lease.extendAtMs) return;
    this.#check();
    await this.#extension;
    // The extension may have failed, so compute the lease's end from the earliest time it could have begun.
    lease.endsAtMs = lease.extendAtMs - extendAfterMs(lease.leaseMs) + lease.leaseMs;
    this.#loseIfOver(lease, performance.now());
  }

  extendDue(): Promise<void> | null {
    this.#check();
    return this.#extension;
  }

  /** Extends the lease even if no extension is due. The calls of one tick share a request. */
  extendNow(lease: Lease): Promise<void> {
    if (this.#urgent === null) {
      const leases = new Set<Lease>();
      const extended = new Promise<void>((resolve) => nextTick(resolve)).then(() => {
        this.#urgent = null;
        return this.#extend([...leases], performance.now());
      });
      this.#urgent = { leases, extended };
    }
    this.#urgent.leases.add(lease);
    return this.#urgent.extended;
  }

  /** Resolves when `work` does, or when the worker stops waiting for its handlers. */
  untilShutdown(work: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      if (this.#shutdownWaiters === null) return resolve();
      this.#shutdownWaiters.add(resolve);
      void work.then(() => {
        this.#shutdownWaiters?.delete(resolve);
        resolve();
      });
    });
  }

  /** Tells the running handlers to stop. */
  interruptAll(reason: ProtocolError): void {
    for (const lease of this.#held) lease.interrupt(reason);
    this.#endWaits();
  }

  #endWaits(): void {
    for (const resolve of this.#shutdownWaiters ?? []) resolve();
    this.#shutdownWaiters = null;
  }

  /** Records the disconnect, after which the server shortens every lease. */
  disconnected(): void {
    this.#isConnected = false;
    const cutAtMs = performance.now() + LEASE_MS_AFTER_DISCONNECT;
    for (const lease of this.#held) lease.cutAtMs = Math.min(lease.cutAtMs, cutAtMs);
  }

  /**
   * Postpones the disconnect deadlines. No server is running that could shorten a lease, and a server
   * restarts every lease at startup.
   */
  serversAreDown(): void {
    const nowMs = performance.now();
    for (const lease of this.#held) {
      this.#loseIfOver(lease, nowMs);
      lease.cutAtMs = nowMs + LEASE_MS_AFTER_DISCONNECT;
    }
  }

  reconnected(): void {
    this.#isConnected = true;
    this.#isUntied = true;
    this.#check();
  }

  /** Marks all leases as lost and stops extending them. */
  loseAll(why: string): void {
    for (const lease of this.#held) this.lose(lease, why);
    this.#held.clear();
    this.#settling.clear();
  }

  lose(lease: Lease, why: string): void {
    if (lease.lose(why)) this.#events.lost(lease);
  }

  close(): void {
    this.#stopTicking();
    this.#endWaits();
    scheduler.remove(this);
  }

  #stopTicking(): void {
    if (this.#ticker !== null) clearInterval(this.#ticker);
    this.#ticker = null;
  }

  /**
   * Starts or speeds up the timer. The group's lease length can be altered, so a later claim may need a
   * shorter interval.
   */
  tickEvery(tickMs: number): void {
    if (this.#ticker !== null && this.#tickMs <= tickMs) return;
    this.#stopTicking();
    this.#tickMs = tickMs;
    this.#ticker = setInterval(() => this.#tick(), tickMs);
  }

  #tick(): void {
    if (this.#held.size === 0 && this.#settling.size === 0) this.#stopTicking();
    this.#check();
  }

  #check(): void {
    const nowMs = performance.now();
    const due: Lease[] = [];
    for (const lease of this.#held) {
      // A lost lease is still extended. If that succeeds, a handler that ignores its signal keeps the record.
      this.#loseIfOver(lease, nowMs);
      if (nowMs >= lease.extendAtMs || this.#isUntied) due.push(lease);
    }
    if (this.#requests.delaysSettlements) {
      for (const lease of this.#settling) if (nowMs >= lease.extendAtMs || this.#isUntied) due.push(lease);
    }
    if (due.length > 0) this.#extension ??= this.#extendOnSchedule(due, nowMs);
  }

  async #extendOnSchedule(due: readonly Lease[], sentMs: number): Promise<void> {
    this.#isUntied = false;
    await this.#extend(due, sentMs);
    this.#extension = null;
  }

  #loseIfOver(lease: Lease, nowMs: number): void {
    if (nowMs < Math.min(lease.endsAtMs, lease.cutAtMs)) return;
    // No lease outlasts the group's timeout, and this check may run before the attempt's own timer.
    if (nowMs >= (lease.timeoutAtMs ?? Infinity)) lease.timeOut();
    else this.lose(lease, 'the lease could not be extended in time');
  }

  async #extend(due: readonly Lease[], sentMs: number): Promise<void> {
    try {
      const outcomes = await this.#requests.extend(due.map(({ token }) => token));
      for (const [i, outcome] of outcomes.entries()) {
        const lease = due[i]!;
        if (outcome === 'ok') {
          lease.renew(sentMs);
          if (this.#isConnected) lease.cutAtMs = Number.POSITIVE_INFINITY;
        } else if (this.#held.delete(lease)) {
          // Treat an expiry just before the job's timeout as that timeout, because the server's timer started
          // a little before the worker's.
          const isLate =
            outcome === 'expired' && performance.now() + this.#tickMs >= (lease.timeoutAtMs ?? Infinity);
          lease.isCanceled ||= outcome === 'already-settled' && lease.loss === null;
          if (isLate) lease.timeOut();
          else this.lose(lease, WHY_LOST[outcome]);
        } else this.#settling.delete(lease);
      }
    } catch (error) {
      this.#events.failed(error as ProtocolError);
    }
  }
}
