// A cron as the client library, the command and the HTTP API show it.
import type { CronInfo } from './cron.ts';
import { NONE } from '../limits.ts';

/** Times are Unix milliseconds on the server's clock. */
export interface CronStatus {
  /** The cron's name, which is unique in its log. */
  readonly name: string;
  /** Null if the cron has an interval. */
  readonly expression: string | null;
  /** Null if the cron has an expression. */
  readonly everyMs: number | null;
  /** The time zone in which the expression is evaluated. */
  readonly zone: string;
  /** A run is skipped while this group has not finished the previous one. */
  readonly skipWhile: string | null;
  /** When the next run is due, in Unix milliseconds. */
  readonly nextDue: number;
  /** The due time of the last record that the cron appended, or null if it has appended none. */
  readonly lastDue: number | null;
  /** The offset of the last record that the cron appended, or null if it has appended none. */
  readonly lastOffset: number | null;
  /** The number of scheduled runs that were appended. Manual runs are not counted. */
  readonly runs: number;
  /** The number of runs that were not appended because the server was down or the log was full. */
  readonly missed: number;
  /** The number of runs that were not appended because of `skipWhile`. */
  readonly skipped: number;
  /** How long the next run is overdue. */
  readonly lateMs: number;
  /** Why the due run cannot be appended, or null. */
  readonly blocked: string | null;
}

export function cronStatusOf(info: Omit<CronInfo, 'record'>): CronStatus {
  const { name, zone, nextDue, runs, missed, skipped, lateMs } = info;
  return {
    name,
    expression: info.expression || null,
    everyMs: info.everyMs || null,
    zone,
    skipWhile: info.skipWhile || null,
    nextDue,
    lastDue: info.lastDue === NONE ? null : info.lastDue,
    lastOffset: info.lastOffset === NONE ? null : info.lastOffset,
    runs,
    missed,
    skipped,
    lateMs,
    blocked: info.blocked || null,
  };
}
