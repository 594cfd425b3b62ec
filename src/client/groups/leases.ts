// The leases of one worker: extends them, and tells a job when its lease is lost.
//
// A lease counts as lost when the server says so, and when it may have run out there: the worker cannot tell
// a server that is down from one that it is cut off from, and that has given the record to another.
import { OUTCOME_SENTENCES } from '../../wire/described-groups.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { fenceOf, LEASE_MS_AFTER_DISCONNECT, tokenText } from '../../wire/groups.ts';
import { LocalCode, LocalError } from '../errors.ts';
import type { LogRecord } from '../types.ts';
import type { ClaimAnswer, Claimed, GroupRequests } from './requests.ts';
import type { Job } from './types.ts';

/** Two extensions in a row may be late. */
const EXTENSIONS_PER_LEASE = 3;
/** Between nodes a connection may end unseen by the worker, and then its leases are cut as well. */
const EXTEND_AFTER_MS_MAX = LEASE_MS_AFTER_DISCONNECT / EXTENSIONS_PER_LEASE;
const TICKS_PER_EXTENSION = 3;

/** One record that the worker holds. */
export class Lease {
  readonly token: Buffer;
  readonly record: LogRecord;
  readonly job: Job;
  readonly leaseMs: number;
  /** Both by `performance.now()`. */
  extendAtMs = 0;
  endsAtMs = 0;
  /** Why it counts as lost. */
  loss: ProtocolError | null = null;
  #controller: AbortController | null = null;

  constructor({ token, record, attempt }: Claimed, { leaseMs, maxAttempts }: ClaimAnswer, nowMs: number) {
    this.token = token;
    this.record = record;
    this.job = new LeasedJob(this, attempt, maxAttempts);
    this.leaseMs = leaseMs;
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
  lose(why: string): boolean {
    if (this.loss !== null) return false;
    this.loss = new LocalError(LocalCode.LEASE_LOST, why, 'none');
    this.#controller?.abort(this.loss);
    return true;
  }
}

class LeasedJob implements Job {
  readonly attempt: number;
  readonly maxAttempts: number;
  readonly fence: number;
  readonly #lease: Lease;

  constructor(lease: Lease, attempt: number, maxAttempts: number) {
    this.#lease = lease;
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
  readonly #held = new Set<Lease>();
  #ticker: NodeJS.Timeout | null = null;
  #isExtending = false;
  /** The server ties a lease to the connection that extended it last, and this one is new. */
  #isUntied = false;

  constructor(requests: GroupRequests, events: LeaseEvents) {
    this.#requests = requests;
    this.#events = events;
  }

  add(lease: Lease): void {
    this.#held.add(lease);
    this.#ticker ??= setInterval(() => this.#tick(), extendAfterMs(lease.leaseMs) / TICKS_PER_EXTENSION);
  }

  remove(lease: Lease): void {
    this.#held.delete(lease);
  }

  /** The server now cuts every lease short. */
  disconnected(): void {
    const cutMs = performance.now() + LEASE_MS_AFTER_DISCONNECT;
    for (const lease of this.#held) lease.endsAtMs = Math.min(lease.endsAtMs, cutMs);
  }

  reconnected(): void {
    this.#isUntied = true;
    this.#tick();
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
  }

  #tick(): void {
    if (this.#held.size === 0) this.close();
    const nowMs = performance.now();
    const due: Lease[] = [];
    for (const lease of this.#held) {
      // It is still extended: if that succeeds, a handler that ignores its signal keeps the record.
      if (nowMs >= lease.endsAtMs) this.lose(lease, 'the lease could not be extended in time');
      if (nowMs >= lease.extendAtMs || this.#isUntied) due.push(lease);
    }
    if (due.length > 0 && !this.#isExtending) void this.#extend(due, nowMs);
  }

  async #extend(due: readonly Lease[], sentMs: number): Promise<void> {
    this.#isExtending = true;
    this.#isUntied = false;
    try {
      const outcomes = await this.#requests.extend(due.map(({ token }) => token));
      for (const [i, outcome] of outcomes.entries()) {
        const lease = due[i]!;
        if (outcome === 'ok') lease.renew(sentMs);
        else if (this.#held.delete(lease)) this.lose(lease, OUTCOME_SENTENCES[outcome]);
      }
    } catch (error) {
      this.#events.failed(error as ProtocolError);
    }
    this.#isExtending = false;
  }
}
