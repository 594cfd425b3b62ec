// Groups in words: the numbers of groups.ts as the client, the HTTP API and the command line all show them.
import { Blocked, ERROR_SIZE_MAX, GROUP_BY_KEY, Outcome, RowState, Settle } from './groups.ts';
import type { GroupInfo } from './groups.ts';

export const ACTIONS = {
  done: Settle.DONE,
  again: Settle.AGAIN,
  release: Settle.RELEASE,
  dead: Settle.DEAD,
} as const;

/**
 * - `done`: the record is never handed out again.
 * - `again`: it failed, and comes again after a delay. After its last attempt it becomes a dead letter.
 * - `release`: it was never started. It comes again at once, and the attempt does not count.
 * - `dead`: it becomes a dead letter now.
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

export interface GroupSummary {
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
  /** What keeps the group from going on, as a sentence; null when nothing does. */
  readonly blocked: string | null;
}

export interface GroupDescription extends GroupSummary {
  /** Its lowest open records. */
  readonly open: readonly OpenRecord[];
}

export function summaryOf(log: string, info: GroupInfo): GroupSummary {
  const { group, flags, blocked, blockedReason, open: _open, ...figures } = info;
  return {
    log,
    group,
    byKey: (flags & GROUP_BY_KEY) !== 0,
    ...figures,
    blocked: blocked === Blocked.NO ? null : blockedReason,
  };
}

export function descriptionOf(log: string, info: GroupInfo): GroupDescription {
  const open = info.open.map((record) => ({ ...record, state: STATE_NAMES[record.state] }));
  return { ...summaryOf(log, info), open };
}

/** An error text as it is sent. The server keeps no more, and a stack trace must not burst a request. */
export function shortError(text: string): string {
  return text.slice(0, ERROR_SIZE_MAX).toWellFormed();
}
