// What the reports of records with a due time have in common.
import { duration } from '../../page/format.ts';
import type { Finding, ScheduleView } from '../../page/sight.ts';

/** A shorter delay is the normal duration of an append, so tables do not show it. */
const LATE_MS_MIN = 1_000;
/** A shorter delay is not a problem, because a new leader needs several seconds to resume appending. */
const LATE_MS_MAX = 60_000;

export const shownLateness = (lateMs: number): number | null => (lateMs < LATE_MS_MIN ? null : lateMs);

/** `what` names the record in the message. */
export function overdueFindings(
  what: string,
  { log, blocked, lateMs, isStale }: Pick<ScheduleView, 'log' | 'blocked' | 'lateMs' | 'isStale'>,
): Finding[] {
  if (isStale) return [];
  if (blocked !== null) return [{ subject: log, message: `${what} cannot be appended: ${blocked}` }];
  return lateMs > LATE_MS_MAX ? [{ subject: log, message: `${what} is ${duration(lateMs)} late` }] : [];
}
