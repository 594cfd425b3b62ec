// What an application gives to groups and gets from them, types only.
import type { SettleAction } from '../../wire/described-groups.ts';
import type { LogRecord } from '../types.ts';

export type {
  GroupDescription,
  GroupSummary,
  JobDescription,
  JobPage,
  OpenRecord,
  SettleAction,
  TokenOutcome,
  WorkerDescription,
} from '../../wire/described-groups.ts';

/** What is left out stays as it is, or in a new group gets its default. */
export interface GroupChanges {
  /** How long a worker holds a record without extending its lease (the visibility timeout). Default 30,000. */
  leaseMs?: number | undefined;
  /** After so many a record becomes a dead letter. Default 10. */
  maxAttempts?: number | undefined;
  /** The wait before the second attempt. It doubles up to `maxDelayMs`. Default 1,000. */
  delayMs?: number | undefined;
  /** Default 300,000. */
  maxDelayMs?: number | undefined;
  /** The log that takes the dead letters. Default `LOG.GROUP.dead`. */
  deadLog?: string | undefined;
  /** That log may hold the letters of other logs too. Default false. */
  sharesDeadLog?: boolean | undefined;
  /** No record is handed out. Default false. */
  paused?: boolean | undefined;
  /** Records in work at once, over all workers. Default 0: no limit. */
  maxHeld?: number | undefined;
  /** Attempts that may begin within `ratePerMs`, over all workers. Default 0: no limit. */
  rateLimit?: number | undefined;
  /** Default 1,000. */
  ratePerMs?: number | undefined;
  /** An attempt that takes longer has failed. Default 0: none. */
  timeoutMs?: number | undefined;
  /** A record that may be what kills workers is run with no other beside it. Default true. */
  isolation?: boolean | undefined;
  /** Notes of your own, up to 4 KiB. Null removes one; those that are not named stay. */
  labels?: Readonly<Record<string, string | null>> | undefined;
}

export interface GroupOptions extends GroupChanges {
  /** Records with the same key are worked one at a time, in the order of the log. Default false. */
  byKey?: boolean | undefined;
  /** Where a new group starts. Default `earliest`. */
  from?: { offset: number } | { time: number } | 'earliest' | 'next' | undefined;
}

export interface CreateGroupResult {
  readonly created: boolean;
  /** The records of the past that a new group begins with, if there are any. An older server does not say. */
  readonly backlog?: number;
}

/** A job's offset, or the job as `listJobs` gave it, which for a dead one spares a search. */
export type JobName = number | { readonly offset: number; readonly letterOffset?: number | null | undefined };

export interface JobQuery {
  state: 'waiting' | 'held' | 'delayed' | 'dying' | 'dead';
  /** The `next` of an earlier page. */
  from?: number | undefined;
  /** Default 100; at most 1,000. */
  limit?: number | undefined;
}

export interface DeadLetterOptions {
  /** Only so many of the oldest. Default: all. */
  limit?: number | undefined;
}

export interface DiscardDeadResult {
  readonly discarded: number;
  /** Dead letters beyond `limit`. */
  readonly left: number;
}

export interface RetryDeadResult {
  readonly retried: number;
  /** Dead letters that do not hold their record. */
  readonly skipped: number;
  /** Dead letters beyond `limit`, or beyond the group's bound on open records: ask again later. */
  readonly left: number;
}

export interface ClaimOptions {
  /** Records to get at most. Default 1; at most 1,000. */
  limit?: number | undefined;
  /** Bytes of records to get at most; one record comes in any case. Default and at most 4 MiB. */
  maxBytes?: number | undefined;
  /** How long to wait for the first record. Default 0; at most 600,000. */
  maxWaitMs?: number | undefined;
  /** Default: the group's. */
  leaseMs?: number | undefined;
  /** Shown in the group's list of workers; at most 200 bytes. */
  name?: string | undefined;
  /** Ends the wait: the claim resolves with no records, or with those that were on their way. */
  signal?: AbortSignal | undefined;
}

export interface ExtendOptions {
  /** Another length for the lease, from now on. */
  leaseMs?: number | undefined;
}

/** One attempt at one record. */
export interface Attempt {
  /** From 1. */
  readonly attempt: number;
  readonly maxAttempts: number;
  /** Names this attempt in `settle` and `extend`. */
  readonly token: string;
  /** Higher with every claim on the log, so another system can refuse a worker that has lost its lease. */
  readonly fence: number;
}

export interface Claim extends Attempt {
  readonly record: LogRecord;
  readonly leaseMs: number;
  /** The group's timeout, after which the lease is not extended any more; 0 = none. */
  readonly timeoutMs: number;
  /** A lease on this record has run out before, so it may be what killed a worker. */
  readonly alone: boolean;
}

export interface Settlement {
  token: string;
  /** Default `done`. */
  action?: SettleAction | undefined;
  /** With `again` and `snooze`: how long the record waits. Default: the group's delay. */
  delayMs?: number | undefined;
  /** With `again` and `dead`: why. The last one goes into the dead letter. */
  error?: string | undefined;
}

export interface Job extends Attempt {
  /** The log of the record. */
  readonly log: string;
  /** Aborted when the lease is lost or the group's timeout is over: stop working on the record. */
  readonly signal: AbortSignal;
}

/** When it returns, the record is done. When it throws, the record comes again; see also JobError. */
export type JobHandler = (record: LogRecord, job: Job) => unknown;

export interface WorkOptions {
  /** Handlers that run at once. Default 1; at most 10,000. */
  parallel?: number | undefined;
  /** Stops the worker: it claims no more, finishes what it has begun, and gives back the rest. */
  signal?: AbortSignal | undefined;
  /** Stops once the group has no record left that is neither done nor dead. Default false. */
  untilEmpty?: boolean | undefined;
  /** Default: the group's. */
  leaseMs?: number | undefined;
  /** Shown in the group's list of workers; at most 200 bytes. Default `HOST:PID`. */
  name?: string | undefined;
  /**
   * Hears of what the worker survives: a handler that threw, a lost lease (LEASE_LOST), a timeout (TIMED_OUT),
   * and, without a record, a server that stays away. By default each is a process warning.
   */
  onError?: ((error: unknown, record?: LogRecord, job?: Job) => void) | undefined;
}

export interface JobErrorOptions {
  /** Default `again`. */
  action?: Exclude<SettleAction, 'done'> | undefined;
  /** With `again` and `snooze`: how long the record waits. */
  delayMs?: number | undefined;
  cause?: unknown;
}
