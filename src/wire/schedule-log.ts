// The name of a schedule log, in which the scheduled records of another log, its target, wait:
//
//   $schedule.SERIES.TARGET
//
// The series ties the two together. The target keeps it in its state, so it outlives an undelete or a restore,
// and a new log of the same name has another one. The target's name only says where to look.

export const SCHEDULE_LOG_PREFIX = '$schedule.';
/** Random bytes of a series, which is written in hex. */
export const SERIES_SIZE = 8;

const TARGET_START = SCHEDULE_LOG_PREFIX.length + 2 * SERIES_SIZE + 1;

export function isScheduleLog(name: string): boolean {
  return name.startsWith(SCHEDULE_LOG_PREFIX);
}

/** What the names of the schedule log begin with, whatever its target is called. */
export function seriesPrefix(series: string): string {
  return `${SCHEDULE_LOG_PREFIX}${series}.`;
}

export function seriesOf(scheduleLog: string): string {
  return scheduleLog.slice(SCHEDULE_LOG_PREFIX.length, TARGET_START - 1);
}

export function targetOf(scheduleLog: string): string {
  return scheduleLog.slice(TARGET_START);
}
