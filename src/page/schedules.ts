// Logs that have scheduled records. `log` '' = all of them.
import { heading, numberColumn, row, show, table, textColumn } from './dom.ts';
import { duration, number } from './format.ts';
import { logLink } from './route.ts';
import type { ScheduleView, Sight } from './sight.ts';

/** A new leader needs some seconds to go on with them. */
const LATE_MS_MAX = 60_000;

const COLUMNS = [textColumn('Log'), numberColumn('Scheduled'), numberColumn('Next')];

export function problemOfSchedule({ blocked, lateMs }: ScheduleView): string | null {
  if (blocked !== null) return `its scheduled records cannot enter it: ${blocked}`;
  return lateMs > LATE_MS_MAX ? `its scheduled records are ${duration(lateMs)} late` : null;
}

export function showSchedules({ schedules, status }: Sight, log: string): void {
  const nowMs = status.timeMs ?? Date.now();
  const rows = schedules
    .filter((one) => log === '' || one.log === log)
    .map(({ log, pending, nextDue }) => {
      const leftMs = (nextDue ?? nowMs) - nowMs;
      return row(COLUMNS, [logLink(log), number(pending), leftMs < 1000 ? 'due' : `in ${duration(leftMs)}`]);
    });
  show('schedules', ...(rows.length > 0 ? [heading('Scheduled records'), table(COLUMNS, rows)] : []));
}
