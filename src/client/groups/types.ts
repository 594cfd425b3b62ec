// The public option and result types for groups.
import type { SettleAction } from '../../wire/groups/described-groups.ts';
import type { StatusFacts } from '../../wire/groups/described-status.ts';
import type { GroupSettingChanges } from '../../wire/groups/group-setting-table.ts';
import type { LogRecord } from '../types.ts';

export type * from './search-types.ts';

export type {
  GroupDescription,
  GroupSummary,
  JobDescription,
  JobPage,
  OpenRecord,
  SettleAction,
  TokenOutcome,
  WorkerDescription,
} from '../../wire/groups/described-groups.ts';
export type { LaneDescription } from '../../wire/groups/lanes.ts';

/** An omitted setting keeps its value, or gets its default in a new group. */
export interface GroupChanges extends GroupSettingChanges {
  /** How long a worker holds a record without extending its lease (the visibility timeout). Default 30,000. */
  leaseMs?: number | undefined;
  /** The number of attempts after which a record becomes a dead letter. Default 10. */
  maxAttempts?: number | undefined;
  /** The delay before the second attempt. It doubles with each attempt, up to `maxDelayMs`. Default 1,000. */
  delayMs?: number | undefined;
  /** The longest delay between attempts. Default 300,000. */
  maxDelayMs?: number | undefined;
  /** The log that receives the dead letters. Default `LOG.GROUP.dead`. */
  deadLog?: string | undefined;
  /** Allows the dead-letter log to also hold the dead letters of other logs. Default false. */
  sharesDeadLog?: boolean | undefined;
  /** A paused group hands out no records. Default false. */
  paused?: boolean | undefined;
  /** The concurrency limit: how many records all workers together may hold. Default 0: no limit. */
  maxHeld?: number | undefined;
  /** How many jobs with the same key may run at once. Jobs without a key are exempt. Default 0: no limit. */
  maxHeldPerKey?: number | undefined;
  /** Shares the workers among the records' keys: the key with the fewest running jobs goes next. Default false. */
  fair?: boolean | undefined;
  /** How many attempts may start within `ratePerMs`, across all workers. Default 0: no limit. */
  rateLimit?: number | undefined;
  /** The period to which `rateLimit` applies. Default 1,000. */
  ratePerMs?: number | undefined;
  /** An attempt that takes longer than this fails. Default 0: no timeout. */
  timeoutMs?: number | undefined;
  /** Runs a record alone if it may have crashed a worker. Default true. */
  isolation?: boolean | undefined;
  /** How long the results of done jobs are kept, from a second to 30 days. Default 0: none are kept. */
  resultsMs?: number | undefined;
  /** Your own metadata, up to 4 KiB. Null removes a label, and omitted labels are kept. */
  labels?: Readonly<Record<string, string | null>> | undefined;
}

/** The settings of a new group, including those that cannot be changed later. */
export interface GroupOptions extends GroupChanges {
  /** Processes records with the same key one at a time, in log order. Default false. */
  byKey?: boolean | undefined;
  /** Where a new group starts. Default: the oldest unfinished job of a deleted group of this name, or `earliest`. */
  from?: { offset: number } | { time: number } | 'earliest' | 'next' | undefined;
}

/** The result of `groups.create`. */
export interface CreateGroupResult {
  /** False if the group already existed. */
  readonly created: boolean;
  /** The number of existing records that a new group starts with, if any. */
  readonly backlog?: number;
}

/** The result of `client.ensureGroup`. */
export interface EnsureGroupResult extends CreateGroupResult {
  /** The settings of an existing group that the call has altered. */
  readonly changed: readonly (keyof GroupChanges)[];
}

/**
 * A job's offset, or a job returned by `listJobs`. For a dead job, the second form saves the server a search.
 */
export type JobName = number | { readonly offset: number; readonly letterOffset?: number | null | undefined };

/** A job's state, outcome and result. */
export interface JobStatus<Result = unknown> extends StatusFacts {
  /**
   * What the handler returned, if `resultState` is `present`. Bytes are a Buffer. An integer whose digits a
   * number would change is a BigInt.
   */
  readonly result?: Result;
  /** The stored text of a JSON result. The property is not enumerable. */
  readonly resultJson?: string;
}

/** Limits the wait for a job's outcome. */
export interface WaitForJobOptions {
  /** After this time the call resolves with a status whose `outcome` is null. Default: no limit. */
  maxWaitMs?: number | undefined;
  /** Makes the call reject with CANCELED. */
  signal?: AbortSignal | undefined;
}

/** Selects a page of `groups.listJobs`. */
export interface JobQuery {
  /** `running` means `held`, and `retrying` means `delayed`. */
  state: 'waiting' | 'held' | 'running' | 'delayed' | 'retrying' | 'dying' | 'dead';
  /** The `next` of an earlier page. */
  from?: number | undefined;
  /** The page size. Default 100; at most 1,000. */
  limit?: number | undefined;
}

/** The options of `groups.retryDead` and `groups.discardDead`. */
export interface DeadLetterOptions {
  /** The maximum number of dead letters to handle, oldest first. Default: all. */
  limit?: number | undefined;
  /** The sum of `dead` and `lost` in an earlier description of the group. Jobs that have died since are left alone. */
  deathsSeen?: number | undefined;
}

/** The result of `groups.discardDead`. */
export interface DiscardDeadResult {
  /** The number of dead letters that this call discarded. */
  readonly discarded: number;
  /** Dead letters that remain because of `limit`. */
  readonly left: number;
}

/** The result of `groups.retryDead`. */
export interface RetryDeadResult {
  /** The number of dead letters that this call returned to the group. */
  readonly retried: number;
  /** Dead letters that were skipped because they do not contain their record. */
  readonly skipped: number;
  /**
   * Dead letters that remain because of `limit` or the group's limit on open records. Call again later for
   * these.
   */
  readonly left: number;
}

/** The options of `client.claim`. */
export interface ClaimOptions {
  /** The maximum number of records to claim. Default 1; at most 1,000. */
  limit?: number | undefined;
  /**
   * The maximum total size of the records, which the first record may exceed. The default and maximum is 4
   * MiB.
   */
  maxBytes?: number | undefined;
  /** How long to wait for the first record. Default 0; at most 600,000. */
  maxWaitMs?: number | undefined;
  /** The lease length. Default: the group's `leaseMs`. */
  leaseMs?: number | undefined;
  /** Shown in the group's list of workers; at most 200 bytes. */
  name?: string | undefined;
  /** Cancels the wait. The claim resolves with no records, or with those already in transit. */
  signal?: AbortSignal | undefined;
}

/** The options of `client.extend`. */
export interface ExtendOptions {
  /** A new lease length for this and later extensions. */
  leaseMs?: number | undefined;
}

/** One attempt at one record. */
export interface Attempt {
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** The number of attempts after which the record becomes a dead letter. */
  readonly maxAttempts: number;
  /** Identifies this attempt in `settle` and `extend`. */
  readonly token: string;
  /**
   * A fencing token that increases with every claim on the log. Another system can use it to reject a worker
   * that has lost its lease.
   */
  readonly fence: number;
}

/** A record that is leased to the caller, who must settle it or extend the lease. */
export interface Claim extends Attempt {
  /** The record to process. */
  readonly record: LogRecord;
  /** The length of the lease, in milliseconds. */
  readonly leaseMs: number;
  /** The group's timeout, after which the lease cannot be extended. 0 means no timeout. */
  readonly timeoutMs: number;
  /** True if an earlier lease on this record expired, so the record may have crashed a worker. */
  readonly alone: boolean;
}

/** Reports the outcome of an attempt to `client.settle`. */
export interface Settlement {
  /** The token of the claim. */
  token: string;
  /** Default `done`. */
  action?: SettleAction | undefined;
  /** The delay before the next attempt, for `again` and `snooze`. Default: the group's delay. */
  delayMs?: number | undefined;
  /** The error text, for `again` and `dead`. The last error is stored in the dead letter. */
  error?: string | undefined;
  /** With `done`: the job's result, as a handler would return it. */
  result?: unknown;
}

/** The attempt that a handler is running. */
export interface Job extends Attempt {
  /** The log of the record. */
  readonly log: string;
  /**
   * Aborted when the handler should stop. The `code` of its reason is LEASE_LOST, TIMED_OUT (the group's
   * timeout) or SHUTTING_DOWN (the worker's `shutdownTimeoutMs`).
   */
  readonly signal: AbortSignal;
}

/**
 * If the handler returns, the job is done. If it throws, or has read `job.signal` and returns after the abort, the job
 * is retried; see also JobError. A group with `resultsMs` stores the return value: a Uint8Array as bytes and anything
 * else as JSON, up to 256 KiB. A value that cannot be stored causes a process warning.
 */
export type JobHandler = (record: LogRecord, job: Job) => unknown;

/** The options of `client.work` and `queue.work`. */
export interface WorkOptions {
  /** The maximum number of concurrent handlers. Default 1; at most 10,000. */
  parallel?: number | undefined;
  /** Stops the worker: it stops claiming, finishes its running jobs, and releases the other records. */
  signal?: AbortSignal | undefined;
  /**
   * How long running handlers may continue after `signal` or `close` has stopped the worker. Then `job.signal`
   * is aborted. A job whose handler throws after that is handed out again at once, and uses no attempt.
   * Default: no limit.
   */
  shutdownTimeoutMs?: number | undefined;
  /** Stops once the group has no record left that is neither done nor dead. Default false. */
  untilEmpty?: boolean | undefined;
  /** The lease length. Default: the group's `leaseMs`. */
  leaseMs?: number | undefined;
  /** Shown in the group's list of workers; at most 200 bytes. Default `HOST:PID`. */
  name?: string | undefined;
  /**
   * Receives non-fatal errors: an error thrown by a handler, a lost lease (LEASE_LOST), a timeout
   * (TIMED_OUT), or a server that stays unreachable (with no record). By default each is emitted as a process
   * warning.
   */
  onError?: ((error: unknown, record?: LogRecord, job?: Job) => void) | undefined;
}

/** Determines what happens to a job whose handler throws a JobError. */
export interface JobErrorOptions {
  /** Default `again`. */
  action?: Exclude<SettleAction, 'done'> | undefined;
  /** The delay before the next attempt, for `again` and `snooze`. */
  delayMs?: number | undefined;
  /** The underlying error. */
  cause?: unknown;
}
