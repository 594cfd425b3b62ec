// The table of logs that have scheduled records or crons. A `log` of '' selects all logs. Logs with a queue
// are omitted, because the queue's row has the same counts.
import { type Cell, numberColumn, textColumn } from './dom.ts';
import { duration, toSeconds, UNKNOWN } from './format.ts';
import { countLink, ofLog, showSection } from './readers.ts';
import { logLink } from './route.ts';
import type { Snapshot } from './sight.ts';

const COLUMNS = [textColumn('Log'), ...['Scheduled', 'Recurring', 'Next'].map(numberColumn)];

/** Returns the cells that link to a log's scheduled records and crons. A stale count is shown as unknown. */
export function scheduleCellsOf(snapshot: Snapshot, route: { log: string; group?: string }): Cell[] {
  const cellOf = (state: string, row: { isStale?: boolean } | undefined, count = 0): Cell =>
    row?.isStale ? UNKNOWN : countLink(count, { ...route, state });
  const schedule = snapshot.schedules.find(({ log }) => log === route.log);
  const crons = snapshot.crons.find(({ log }) => log === route.log);
  return [cellOf('scheduled', schedule, schedule?.pending), cellOf('recurring', crons, crons?.count)];
}

/** A due time with its countdown: `14:05:00 (in 3 min)`. */
export function dueIn(dueMs: number, { status }: Snapshot): string {
  const leftMs = dueMs - (status.timeMs ?? Date.now());
  return `${toSeconds(dueMs)} (${leftMs < 1000 ? 'now' : `in ${duration(leftMs)}`})`;
}

export function showSchedules(snapshot: Snapshot, shownLog: string): void {
  const { schedules, crons, groups } = snapshot;
  const all = [...schedules, ...crons];
  const logs = new Set(ofLog(all, shownLog).map(({ log }) => log));
  for (const { log } of groups) logs.delete(log);
  const rows = [...logs].sort().map((log) => {
    const dueTimes = ofLog(all, log).flatMap(({ nextDue }) => nextDue ?? []);
    const isStale = ofLog(all, log).some((row) => row.isStale);
    return [
      logLink(log),
      ...scheduleCellsOf(snapshot, { log }),
      isStale || dueTimes.length === 0 ? UNKNOWN : dueIn(Math.min(...dueTimes), snapshot),
    ];
  });
  showSection('schedules', 'Scheduled records', COLUMNS, rows);
}
