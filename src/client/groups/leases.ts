// The leases of one worker: extends them, and tells a job when its lease is lost.
//
// A lease counts as lost when the server says so, and when it may have run out there: the worker cannot tell
// a server that is down from one that it is cut off from, and that has given the record to another.
// Only while all its addresses refuse connections is it sure that they are down.
import { OUTCOME_SENTENCES } from '../../wire/described-groups.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { fenceOf, LEASE_MS_AFTER_DISCONNECT, tokenText } from '../../wire/groups.ts';
import { TransientSet } from '../../wire/transient-set.ts';
import { LocalCode, LocalError } from '../errors.ts';
import type { LogRecord } from '../types.ts';
import type { ClaimAnswer, Claimed, GroupRequests } from './requests.ts';
import type { Job } from './types.ts';

/** Two extensions in a row may be late. */
const EXTENSIONS_PER_LEASE = 3;
/** Between nodes a connection may end unseen by the worker, and then its leases are cut as well. */
const EXTEND_AFTER_MS_MAX = LEASE_MS_AFTER_DISCONNECT / EXTENSIONS_PER_LEASE;
const TICKS_PER_EXTENSION = 3;

const WHY_LOST = { ...OUTCOME_SENTENCES, 'already-settled': 'the job was canceled, or is finished already' };

/** One record that the worker holds. */
export class Lease {
  readonly token: Buffer;
  readonly record: LogRecord;
  readonly job: Job;
  readonly leaseMs: number;
  /** By `performance.now()`; null if the group has no timeout. */
  readonly timeoutAtMs: number | null;
  readonly #timeoutMs: number;
  /** These three by `performance.now()`. */
  extendAtMs = 0;
  endsAtMs = 0;
  /** When the server may end it early, because the worker's connection is gone. */
  cutAtMs = Number.POSITIVE_INFINITY;
  /** Why it counts as lost. */
  loss: ProtocolError | null = null;
  #controller: AbortController | null = null;

  constructor(
    log: string,
    { token, record, attempt }: Claimed,
    { leaseMs, maxAttempts, timeoutMs }: ClaimAnswer,
    nowMs: number,
  ) {
    this.token = token;
    this.record = record;
    this.job = new LeasedJob(this, log, attempt, maxAttempts);
    this.leaseMs = leaseMs;
    this.#timeoutMs = timeoutMs;
    this.timeoutAtMs = timeoutMs === 0 ? null : nowMs + timeoutMs;
    this.renew(nowMs);
  }

  /** Made on demand, since a signal costs more than all the rest of a job. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.loss !== null) this.#controller.abort(this.loss);
    return this.#controller.signal;
  }

  renew(sinceMs: number): void {
    this.extendAtMs = sinceMs + extendAfterMs(this.leaseMs);
    this.endsAtMs = sinceMs + this.leaseMs;
  }

  /** False if it was lost before. */
  lose(why: string, code: LocalCode = LocalCode.LEASE_LOST): boolean {
    if (this.loss !== null) return false;
    this.loss = new LocalError(code, why, 'none');
    this.#controller?.abort(this.loss);
    return true;
  }

  /** Returns why it counts as lost. */
  timeOut(): ProtocolError {
    this.lose(
      `the attempt did not finish in the group's timeout of ${this.#timeoutMs} ms`,
      LocalCode.TIMED_OUT,
    );
    return this.loss!;
  }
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
}

function extendAfterMs(leaseMs: number): number {
  return Math.min(EXTEND_AFTER_MS_MAX, leaseMs / EXTENSIONS_PER_LEASE);
}

export interface LeaseEvents {
  /** Once for each lease. */
  lost(lease: Lease): void;
  /** An extension has failed. */
  failed(error: ProtocolError): void;
}

export class Leases {
  readonly #requests: GroupRequests;
  readonly #events: LeaseEvents;
  readonly #held = new TransientSet<Lease>();
  #ticker: NodeJS.Timeout | null = null;
  #tickMs = 0;
  /** A tick after this time shows that the event loop was blocked. */
  #tickDueMs = Number.POSITIVE_INFINITY;
  /** An answer that is read before this time may have waited in the socket while the loop was blocked. */
  #staleUntilMs = 0;
  #extension: Promise<void> | null = null;
  #isConnected = true;
  /** The server ties a lease to the connection that extended it last, and this one is new. */
  #isUntied = false;

  constructor(requests: GroupRequests, events: LeaseEvents) {
    this.#requests = requests;
    this.#events = events;
  }

  /** A lease for each record. */
  add(answer: ClaimAnswer): Lease[] {
    const nowMs = performance.now();
    const isStale = nowMs > this.#tickDueMs || nowMs < this.#staleUntilMs;
    const leases = answer.claimed.map((claimed) => {
      const lease = new Lease(this.#requests.log, claimed, answer, nowMs);
      if (isStale) lease.extendAtMs = nowMs;
      if (!this.#isConnected) lease.cutAtMs = nowMs + LEASE_MS_AFTER_DISCONNECT;
      this.#held.add(lease);
      return lease;
    });
    if (leases.length > 0) this.#startTicking(extendAfterMs(answer.leaseMs) / TICKS_PER_EXTENSION, nowMs);
    return leases;
  }

  remove(lease: Lease): void {
    this.#held.delete(lease);
  }

  /** Extends it if that is due, and resolves when the answer is here or the request has failed. */
  async confirm(lease: Lease): Promise<void> {
    await this.#extension;
    if (performance.now() < lease.extendAtMs) return;
    this.#check();
    await this.#extension;
    this.#loseIfOver(lease, performance.now());
  }

  /** The server now cuts every lease short. */
  disconnected(): void {
    this.#isConnected = false;
    const cutAtMs = performance.now() + LEASE_MS_AFTER_DISCONNECT;
    for (const lease of this.#held) lease.cutAtMs = Math.min(lease.cutAtMs, cutAtMs);
  }

  /** No server runs that could have cut a lease, and one that starts begins each lease anew. */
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

  /** None is extended any more. */
  loseAll(why: string): void {
    for (const lease of this.#held) this.lose(lease, why);
    this.#held.clear();
  }

  lose(lease: Lease, why: string): void {
    if (lease.lose(why)) this.#events.lost(lease);
  }

  close(): void {
    if (this.#ticker !== null) clearInterval(this.#ticker);
    this.#ticker = null;
    this.#tickDueMs = Number.POSITIVE_INFINITY;
  }

  /** The group's lease can be altered, so a later claim may need a faster beat. */
  #startTicking(tickMs: number, nowMs: number): void {
    if (this.#ticker !== null && this.#tickMs <= tickMs) return;
    this.close();
    this.#tickMs = tickMs;
    this.#tickDueMs = nowMs + 2 * tickMs;
    this.#ticker = setInterval(() => this.#tick(), tickMs);
  }

  #tick(): void {
    const nowMs = performance.now();
    if (nowMs > this.#tickDueMs) this.#staleUntilMs = nowMs + this.#tickMs;
    this.#tickDueMs = nowMs + 2 * this.#tickMs;
    if (this.#held.size === 0) this.close();
    this.#check();
  }

  #check(): void {
    const nowMs = performance.now();
    const due: Lease[] = [];
    for (const lease of this.#held) {
      // It is still extended: if that succeeds, a handler that ignores its signal keeps the record.
      this.#loseIfOver(lease, nowMs);
      if (nowMs >= lease.extendAtMs || this.#isUntied) due.push(lease);
    }
    if (due.length > 0) this.#extension ??= this.#extend(due, nowMs);
  }

  #loseIfOver(lease: Lease, nowMs: number): void {
    if (nowMs >= Math.min(lease.endsAtMs, lease.cutAtMs))
      this.lose(lease, 'the lease could not be extended in time');
  }

  async #extend(due: readonly Lease[], sentMs: number): Promise<void> {
    this.#isUntied = false;
    try {
      const outcomes = await this.#requests.extend(due.map(({ token }) => token));
      for (const [i, outcome] of outcomes.entries()) {
        const lease = due[i]!;
        if (outcome === 'ok') {
          lease.renew(sentMs);
          if (this.#isConnected) lease.cutAtMs = Number.POSITIVE_INFINITY;
        } else if (this.#held.delete(lease)) {
          // The server's timeout began a little before the worker's.
          const isLate =
            outcome === 'expired' && performance.now() + this.#tickMs >= (lease.timeoutAtMs ?? Infinity);
          if (isLate) lease.timeOut();
          else this.lose(lease, WHY_LOST[outcome]);
        }
      }
    } catch (error) {
      this.#events.failed(error as ProtocolError);
    }
    this.#extension = null;
  }
}
