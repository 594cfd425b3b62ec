// Converts the numeric codes of groups.ts to the names and objects that the client, the HTTP API and the CLI
// show.
import { Blocked, ERROR_SIZE_MAX, GROUP_BY_KEY, Outcome, RowState, Settle } from './groups.ts';
import type { GroupInfo } from './groups.ts';
import type { GroupSettingValues } from './group-setting-table.ts';
import type { Labels } from './group-settings.ts';
import { JobOutcome } from './job-outcomes.ts';
import { detailsOf, JobAction, JobState, outcomeOfState } from './jobs.ts';
import type { JobInfo, ListJobsResponse } from './jobs.ts';
import { type LaneDescription, laneOf, type ReadAheadPauseName, readAheadPauseName } from './lanes.ts';
import { NONE } from '../limits.ts';
import { shortened } from '../shortened.ts';
import type { GroupStatistics } from '../statistics.ts';

export const ACTIONS = {
  done: Settle.DONE,
  again: Settle.AGAIN,
  release: Settle.RELEASE,
  dead: Settle.DEAD,
  snooze: Settle.SNOOZE,
} as const;

/**
 * - `done`: the record is never handed out again.
 * - `again`: the attempt failed. The record is retried after a delay, or dead-lettered after its last
 *   attempt.
 * - `release`: the job never started. The record is redelivered immediately, and the attempt does not count.
 * - `dead`: the record becomes a dead letter now.
 * - `snooze`: the record is redelivered after a delay, and the attempt does not count.
 */
export type SettleAction = keyof typeof ACTIONS;

export const OUTCOME_NAMES = {
  [Outcome.OK]: 'ok',
  [Outcome.ALREADY_SETTLED]: 'already-settled',
  [Outcome.TAKEN_OVER]: 'taken-over',
  [Outcome.EXPIRED]: 'expired',
  [Outcome.UNKNOWN_TOKEN]: 'unknown-token',
} as const;

/** The result of settling or extending a token. Only `ok` means that something changed. */
export type TokenOutcome = (typeof OUTCOME_NAMES)[Outcome];

export const OUTCOME_SENTENCES: Readonly<Record<Exclude<TokenOutcome, 'ok'>, string>> = {
  'already-settled': 'the record is settled already',
  'taken-over': 'the lease ran out, and the record has been claimed again',
  expired: 'the lease ran out; a settlement still counts until the record is claimed again',
  'unknown-token': 'this group has not issued that token: check the token, the log and the group',
};

export const STATE_NAMES = {
  [RowState.WAITING]: 'waiting',
  [RowState.HELD]: 'held',
  [RowState.DELAYED]: 'delayed',
  [RowState.DYING]: 'dying',
} as const;

/** A record that a group has read and that is neither done nor dead. */
export interface OpenRecord {
  /** The record's offset in the log. */
  readonly offset: number;
  /** `dying`: its dead letter is being written. */
  readonly state: (typeof STATE_NAMES)[RowState];
  /** The number of attempts so far. */
  readonly attempts: number;
  /** The time until the record's lease or delay ends. */
  readonly leftMs: number;
  /** The number of open records with the same key that wait for this one. */
  readonly blocks: number;
  /** The error of the last attempt, or '' if there is none. */
  readonly error: string;
}

/** The settings and statistics of a group. Durations are in milliseconds. */
export interface GroupSummary extends GroupSettingValues, GroupStatistics {
  /** The log that the group reads. */
  readonly log: string;
  /** The group's name. */
  readonly group: string;
  /** True if records with the same key run one at a time, in log order. */
  readonly byKey: boolean;
  /** A sentence that says why the group cannot make progress, or null if it is not blocked. */
  readonly blocked: string | null;
  /**
   * The limit that keeps the leader from sorting more jobs into lanes, or null. While it is set, later jobs
   * wait in log order.
   */
  readonly readAheadPaused: ReadAheadPauseName | null;
}

/** A worker that the group's leader has seen recently. */
export interface WorkerDescription {
  /** The name that the worker gave, or '' if it gave none. All unnamed HTTP claims share one entry. */
  readonly name: string;
  /** The worker's authenticated identity. */
  readonly identity: string;
  /** The number of jobs that the worker is running. */
  readonly held: number;
  /** The number of the worker's claims that are waiting for a record. */
  readonly waitingClaims: number;
  /** The time since the worker's last claim or extension, or 0 while it has a waiting claim. */
  readonly silentMs: number;
}

/** The result of `groups.describe`. Durations are in milliseconds. */
export interface GroupDescription extends GroupSummary {
  /** The open records with the lowest offsets. */
  readonly open: readonly OpenRecord[];
  /** The workers, sorted by the number of records held, highest first. */
  readonly workers: readonly WorkerDescription[];
  /** The application's own metadata about the group. */
  readonly labels: Labels;
  /** The ten keys with the most jobs, largest first. Empty without the permission `read`. */
  readonly lanes: readonly LaneDescription[];
}

/** `info` may be a `GroupDetails`. Otherwise the missing fields get their defaults. */
export function summaryOf(log: string, info: GroupInfo): GroupSummary {
  const {
    group,
    flags,
    blocked,
    blockedReason,
    open: _o,
    workers: _w,
    labels: _l,
    lanes: _lanes,
    readAheadPause,
    ...stats
  } = detailsOf(info);
  return {
    log,
    group,
    byKey: (flags & GROUP_BY_KEY) !== 0,
    ...stats,
    blocked: blocked === Blocked.NO ? null : blockedReason,
    readAheadPaused: readAheadPauseName(readAheadPause),
  };
}

export function descriptionOf(log: string, info: GroupInfo): GroupDescription {
  const { workers, labels, lanes } = detailsOf(info);
  const open = info.open.map((record) => ({ ...record, state: STATE_NAMES[record.state] }));
  return { ...summaryOf(log, info), open, workers, labels, lanes: lanes.map(laneOf) };
}

// Single jobs

export const JOB_STATE_NAMES = {
  ...STATE_NAMES,
  [JobState.DEAD]: 'dead',
  [JobState.NOT_REACHED]: 'not-reached',
  [JobState.FINISHED]: 'finished',
} as const;

export const OUTCOME_OF_JOB_NAMES = {
  [JobOutcome.NONE]: null,
  [JobOutcome.DONE]: 'done',
  [JobOutcome.DEAD]: 'dead',
  [JobOutcome.CANCELED]: 'canceled',
  [JobOutcome.DISCARDED]: 'discarded',
  [JobOutcome.LOST]: 'lost',
  [JobOutcome.UNKNOWN]: 'unknown',
} as const;

/** The states by which jobs can be listed. */
export const LISTED_STATES = {
  waiting: JobState.WAITING,
  held: JobState.HELD,
  delayed: JobState.DELAYED,
  dying: JobState.DYING,
  dead: JobState.DEAD,
} as const;

export const JOB_ACTIONS = {
  run: JobAction.RUN,
  cancel: JobAction.CANCEL,
  retry: JobAction.RETRY,
  discard: JobAction.DISCARD,
} as const;

/** A record as one group sees it. Times are Unix milliseconds. */
export interface JobDescription {
  /** The offset of the job's record in the log. */
  readonly offset: number;
  /** `finished`: the group will not run the job again, and `outcome` says why. */
  readonly state: (typeof JOB_STATE_NAMES)[JobState];
  /**
   * How the job ended, or null if it has not. Only `done` means success. `lost`: the record was trimmed first.
   * `unknown`: the job is older than the group, or than what the group remembers.
   */
  readonly outcome: (typeof OUTCOME_OF_JOB_NAMES)[JobOutcome];
  /** For a finished job, 0 means unknown. The count of a done job is stored with its result. */
  readonly attempts: number;
  /** The time until the job's lease or delay ends. */
  readonly leftMs: number;
  /** The number of open records with the same key that wait for this one. */
  readonly blocks: number;
  /**
   * The worker that holds the job. After a leader change, `worker` is unknown until the next extension, and
   * `heldSince` stays unknown.
   */
  readonly worker: string | null;
  /** When a running job was claimed, in Unix milliseconds. Otherwise null. */
  readonly heldSince: number | null;
  /** When a retrying job can run again, in Unix milliseconds. Otherwise null. */
  readonly dueAt: number | null;
  /** When a dead job became a dead letter, in Unix milliseconds. Otherwise null. */
  readonly diedAt: number | null;
  /** The job's offset in the dead-letter log, if it is dead or was retried from there. */
  readonly letterOffset: number | null;
  /** Why the job was dead-lettered, if it is dead. */
  readonly reason: string | null;
  /** The error of the last attempt, or '' if there is none. */
  readonly error: string;
}

/** The result of `groups.listJobs`. */
export interface JobPage {
  /** The jobs on this page. */
  readonly jobs: readonly JobDescription[];
  /** The `from` of the next page, or null on the last page. */
  readonly next: number | null;
}

export function jobOf(info: JobInfo): JobDescription {
  const { offset, state, attempts, leftMs, blocks, letterOffset, error } = info;
  const timeIf = (wanted: JobState): number | null => (state === wanted && info.time > 0 ? info.time : null);
  return {
    offset,
    state: JOB_STATE_NAMES[state],
    outcome: OUTCOME_OF_JOB_NAMES[outcomeOfState(state)],
    attempts,
    leftMs,
    blocks,
    worker: info.worker || null,
    heldSince: timeIf(JobState.HELD),
    dueAt: timeIf(JobState.DELAYED),
    diedAt: timeIf(JobState.DEAD),
    letterOffset: letterOffset === NONE ? null : letterOffset,
    reason: info.reason || null,
    error,
  };
}

export function jobPageOf({ jobs, next }: ListJobsResponse): JobPage {
  return { jobs: jobs.map(jobOf), next: next === NONE ? null : next };
}

/**
 * Truncates an error text to the size that the server keeps, so that a stack trace cannot make a request too
 * large.
 */
export function shortError(text: string): string {
  return shortened(text, ERROR_SIZE_MAX);
}
