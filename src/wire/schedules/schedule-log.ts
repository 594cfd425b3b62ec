// The name of a schedule log, which holds the scheduled records of another log, called its target:
//
//   $schedule.SERIES.TARGET
//
// The series links the two logs. The target stores it in its state, so it survives an undelete or a restore,
// and a new log of the same name has a different series. The target's name is only a hint for the lookup.

export const SCHEDULE_LOG_PREFIX = '$schedule.';
/** The number of random bytes in a series, which is written in hex. */
export const SERIES_SIZE = 8;

const TARGET_START = SCHEDULE_LOG_PREFIX.length + 2 * SERIES_SIZE + 1;

export function isScheduleLog(name: string): boolean {
  return name.startsWith(SCHEDULE_LOG_PREFIX);
}

/** Returns the prefix of a schedule log's name, which does not depend on the target's name. */
export function seriesPrefix(series: string): string {
  return `${SCHEDULE_LOG_PREFIX}${series}.`;
}

export function seriesOf(scheduleLog: string): string {
  return scheduleLog.slice(SCHEDULE_LOG_PREFIX.length, TARGET_START - 1);
}

export function targetOf(scheduleLog: string): string {
  return scheduleLog.slice(TARGET_START);
}
