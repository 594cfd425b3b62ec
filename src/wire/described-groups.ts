// Groups in words: the numbers of groups.ts as the client, the HTTP API and the command line all show them.
import { Blocked, ERROR_SIZE_MAX, GROUP_BY_KEY, Outcome, RowState, Settle } from './groups.ts';
import type { GroupInfo } from './groups.ts';
import type { GroupControls, Labels } from './group-settings.ts';
import { detailsOf, JobAction, JobState } from './jobs.ts';
import type { JobInfo, ListJobsResponse } from './jobs.ts';
import { NONE } from './limits.ts';
import { shortened } from './shortened.ts';

export const ACTIONS = {
  done: Settle.DONE,
  again: Settle.AGAIN,
  release: Settle.RELEASE,
  dead: Settle.DEAD,
  snooze: Settle.SNOOZE,
} as const;

/**
 * - `done`: the record is never handed out again.
 * - `again`: it failed, and comes again after a delay. After its last attempt it becomes a dead letter.
 * - `release`: it was never started. It comes again at once, and the attempt does not count.
 * - `dead`: it becomes a dead letter now.
 * - `snooze`: it comes again after a delay, and the attempt does not count.
 */
export type SettleAction = keyof typeof ACTIONS;

export const OUTCOME_NAMES = {
  [Outcome.OK]: 'ok',
  [Outcome.ALREADY_SETTLED]: 'already-settled',
  [Outcome.TAKEN_OVER]: 'taken-over',
  [Outcome.EXPIRED]: 'expired',
  [Outcome.UNKNOWN_TOKEN]: 'unknown-token',
} as const;

/** What became of a token that was settled or extended. Only `ok` has changed anything. */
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

/** A record that a group has looked at, and that is neither done nor dead. */
export interface OpenRecord {
  readonly offset: number;
  /** `dying`: its dead letter is being written. */
  readonly state: (typeof STATE_NAMES)[RowState];
  readonly attempts: number;
  /** Until its lease or delay ends. */
  readonly leftMs: number;
  /** Open records of its key that wait for it. */
  readonly blocks: number;
  /** Of its last attempt; '' = none. */
  readonly error: string;
}

export interface GroupSummary extends GroupControls {
  readonly log: string;
  readonly group: string;
  readonly byKey: boolean;
  readonly leaseMs: number;
  readonly maxAttempts: number;
  readonly delayMs: number;
  readonly maxDelayMs: number;
  readonly deadLog: string;
  /** Everything below is done, dead or lost. */
  readonly lowestOffset: number;
  /** The first offset that the group has not looked at. */
  readonly nextOffset: number;
  /** Records that are neither done, dead nor lost. */
  readonly backlog: number;
  /** Open records by state. */
  readonly waiting: number;
  readonly held: number;
  readonly delayed: number;
  readonly dying: number;
  /** Claims that wait for a record. */
  readonly waitingClaims: number;
  /** Since the oldest record of the backlog was appended; 0 without a backlog. */
  readonly oldestAgeMs: number;
  /** This and the next six are totals since the group was created. */
  readonly attempts: number;
  readonly redeliveries: number;
  readonly expiredLeases: number;
  readonly done: number;
  readonly dead: number;
  /** Trimmed or unreadable before they were done. */
  readonly lost: number;
  /** Dead letters that were brought back. */
  readonly retried: number;
  /** Totals too: settlements with `snooze`, jobs that were canceled, and dead letters that were discarded. */
  readonly snoozed: number;
  readonly canceled: number;
  readonly discarded: number;
  /** Dead letters that were neither retried nor discarded. */
  readonly deadWaiting: number;
  /** Since the oldest record that has had no attempt was appended; 0 without one. */
  readonly waitMs: number;
  /** For how long records could have been claimed while the group had no worker; 0 = not so, or paused. */
  readonly unattendedMs: number;
  /** Workers that hold a record, wait for one, or have asked lately. */
  readonly workerCount: number;
  /** What keeps the group from going on, as a sentence; null when nothing does. */
  readonly blocked: string | null;
}

export interface WorkerDescription {
  /** As it calls itself; '' = it has not said. All HTTP claims without a name are one entry. */
  readonly name: string;
  /** Who it has proved to be. */
  readonly identity: string;
  readonly held: number;
  readonly waitingClaims: number;
  /** Since it last claimed or extended; 0 while a claim waits. */
  readonly silentMs: number;
}

export interface GroupDescription extends GroupSummary {
  /** Its lowest open records. */
  readonly open: readonly OpenRecord[];
  /** Those that hold the most come first. */
  readonly workers: readonly WorkerDescription[];
  readonly labels: Labels;
}

/** `info` may be `GroupDetails`. If not, what it lacks gets its default. */
export function summaryOf(log: string, info: GroupInfo): GroupSummary {
  const {
    group,
    flags,
    blocked,
    blockedReason,
    open: _o,
    workers: _w,
    labels: _l,
    ...stats
  } = detailsOf(info);
  return {
    log,
    group,
    byKey: (flags & GROUP_BY_KEY) !== 0,
    ...stats,
    blocked: blocked === Blocked.NO ? null : blockedReason,
  };
}

export function descriptionOf(log: string, info: GroupInfo): GroupDescription {
  const { workers, labels } = detailsOf(info);
  const open = info.open.map((record) => ({ ...record, state: STATE_NAMES[record.state] }));
  return { ...summaryOf(log, info), open, workers, labels };
}

// Single jobs

export const JOB_STATE_NAMES = {
  ...STATE_NAMES,
  [JobState.DEAD]: 'dead',
  [JobState.NOT_REACHED]: 'not-reached',
  [JobState.FINISHED]: 'finished',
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
  readonly offset: number;
  /** `finished`: done, canceled, discarded or lost, or older than the group. */
  readonly state: (typeof JOB_STATE_NAMES)[JobState];
  readonly attempts: number;
  /** Until its lease or delay ends. */
  readonly leftMs: number;
  /** Open records of its key that wait for it. */
  readonly blocks: number;
  /** Who holds it, and since when. A new leader knows the first after an extension, and never the second. */
  readonly worker: string | null;
  readonly heldSince: number | null;
  readonly dueAt: number | null;
  readonly diedAt: number | null;
  /** Where the dead-letter log has it, if it is dead or has come back from there. */
  readonly letterOffset: number | null;
  /** Why a dead one was given up. */
  readonly reason: string | null;
  /** Of its last attempt; '' = none. */
  readonly error: string;
}

export interface JobPage {
  readonly jobs: readonly JobDescription[];
  /** Where the list goes on; null at its end. */
  readonly next: number | null;
}

export function jobOf(info: JobInfo): JobDescription {
  const { offset, state, attempts, leftMs, blocks, letterOffset, error } = info;
  const timeIf = (wanted: JobState): number | null => (state === wanted && info.time > 0 ? info.time : null);
  return {
    offset,
    state: JOB_STATE_NAMES[state],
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

/** An error text as it is sent. The server keeps no more, and a stack trace must not burst a request. */
export function shortError(text: string): string {
  return shortened(text, ERROR_SIZE_MAX);
}
