// The stats of a log's scheduled records as JSON, the client and the status show them.
import { NONE } from './limits.ts';
import type { ScheduleStats } from './schedules.ts';

export interface ScheduleSummary {
  /** Records that have not entered the log yet. */
  readonly pending: number;
  /** The earliest due time among them, in Unix ms; null if there is none. */
  readonly nextDue: number | null;
  /** For how long that has passed. */
  readonly lateMs: number;
  /** Why records that are due cannot enter the log; null if nothing is known to hinder them. */
  readonly blocked: string | null;
}

export function summaryOf({ pending, nextDue, lateMs, blocked }: ScheduleStats): ScheduleSummary {
  return { pending, nextDue: nextDue === NONE ? null : nextDue, lateMs, blocked: blocked || null };
}
