// The statistics and states of scheduled records, in the form used by JSON output, the client and the status.
import { NONE } from '../limits.ts';
import type { DescribeScheduledResponse, ScheduleStats } from './schedules.ts';
import { SCHEDULE_CANCELED, SCHEDULE_DUPLICATE, SCHEDULE_REPLACED } from './schedules.ts';

/** The statistics of a log's scheduled records. */
export interface ScheduleSummary {
  /** The number of records that have not been appended to the log yet. */
  readonly pending: number;
  /** The earliest due time of a pending record in Unix ms, or null if there is none. */
  readonly nextDue: number | null;
  /** How long ago `nextDue` passed. */
  readonly lateMs: number;
  /** Why due records cannot be appended to the log, or null if there is no known obstacle. */
  readonly blocked: string | null;
}

export function summaryOf({ pending, nextDue, lateMs, blocked }: ScheduleStats): ScheduleSummary {
  return { pending, nextDue: nextDue === NONE ? null : nextDue, lateMs, blocked: blocked || null };
}

/** The names of the states, in the order of their codes. */
export const SCHEDULED_STATES = ['unknown', 'pending', 'appended', 'canceled'] as const;

/** The state of one scheduled record. */
export interface ScheduledStatus {
  /** `unknown`: the id never existed, or it finished too long ago. */
  readonly state: (typeof SCHEDULED_STATES)[number];
  /** The record's offset in the log, or null unless the state is `appended`. */
  readonly offset: number | null;
}

export function statusOf({ state, offset }: DescribeScheduledResponse): ScheduledStatus {
  return { state: SCHEDULED_STATES[state] ?? 'unknown', offset: offset === NONE ? null : offset };
}

/** Completes the sentence "record N ...". */
export function describeStatus({ state, offset }: ScheduledStatus): string {
  if (state === 'appended') return `was appended at offset ${offset}`;
  if (state === 'canceled') return 'was canceled';
  return state === 'pending' ? 'is pending' : 'is unknown: it never existed, or it finished too long ago';
}

export function receiptFlagsOf(flags: number): { duplicate: boolean; canceled: boolean; replaced: boolean } {
  return {
    duplicate: (flags & SCHEDULE_DUPLICATE) !== 0,
    canceled: (flags & SCHEDULE_CANCELED) !== 0,
    replaced: (flags & SCHEDULE_REPLACED) !== 0,
  };
}
