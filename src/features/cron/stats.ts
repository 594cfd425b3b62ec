// The statistics of a cron, and the few definitions that the service shares with the code that it loads later.
import type { CronRow } from '../../replica/modules/schedules/crons.ts';
import type { CronInfo } from '../../wire/schedules/cron.ts';

/** A closed log is opened this long before its next run. */
export const OPEN_BEFORE_MS = 60_000;

/** A cron that was planned more than this far in the future was planned by a wrong clock. */
export const CLOCK_ERROR_MS = 24 * 3600 * 1000;

export const CLOCK_NOT_SET = "the server's clock is not set";

/** Runs `task` after `ms` milliseconds. */
export type Alarm = (ms: number, task: () => void) => void;

export type CronStats = Omit<CronInfo, 'record'>;

export function statsOf(row: CronRow, nowMs: number | null): CronStats {
  const { record, plannedAt, ...stats } = row;
  return atTime({ ...stats, lateMs: 0, blocked: '' }, nowMs);
}

/** Updates the fields that depend on the time. */
export function atTime(stats: CronStats, nowMs: number | null): CronStats {
  if (nowMs === null) return { ...stats, lateMs: 0, blocked: CLOCK_NOT_SET };
  return { ...stats, lateMs: Math.max(0, nowMs - stats.nextDue) };
}
