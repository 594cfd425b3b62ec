// The table of logs that have scheduled records or crons. A `log` of '' selects all logs. Logs with a queue
// are omitted, because the queue's row has the same counts.
import { numberColumn, textColumn } from './dom.ts';
import { duration } from './format.ts';
import { countLink, ofLog, showSection } from './readers.ts';
import { logLink } from './route.ts';
import type { Snapshot } from './sight.ts';

const COLUMNS = [textColumn('Log'), ...['Scheduled', 'Recurring', 'Next'].map(numberColumn)];

/** Returns the counts of a log, by the state that lists them. */
export function scheduleCountsOf(
  { schedules, crons }: Snapshot,
  log: string,
): Record<'scheduled' | 'recurring', number> {
  return {
    scheduled: schedules.find((one) => one.log === log)?.pending ?? 0,
    recurring: crons.find((one) => one.log === log)?.count ?? 0,
  };
}

export function dueIn(dueMs: number, { status }: Snapshot): string {
  const leftMs = dueMs - (status.timeMs ?? Date.now());
  return leftMs < 1000 ? 'now' : `in ${duration(leftMs)}`;
}

export function showSchedules(snapshot: Snapshot, shownLog: string): void {
  const { schedules, crons, groups } = snapshot;
  const all = [...schedules, ...crons];
  const logs = new Set(ofLog(all, shownLog).map(({ log }) => log));
  for (const { log } of groups) logs.delete(log);
  const rows = [...logs].sort().map((log) => {
    const dueTimes = ofLog(all, log).flatMap(({ nextDue }) => nextDue ?? []);
    const counts = Object.entries(scheduleCountsOf(snapshot, log));
    return [
      logLink(log),
      ...counts.map(([state, count]) => countLink(count, { log, state })),
      dueIn(dueTimes.length > 0 ? Math.min(...dueTimes) : 0, snapshot),
    ];
  });
  showSection('schedules', 'Scheduled records', COLUMNS, rows);
}
