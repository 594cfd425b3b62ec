// A leader's access to the history of finished ids (replica/modules/schedules/schedule-history.ts).
//
// Invariant: the history may forget an id, but it never reports a wrong result. An append is recorded
// atomically with its records, and a cancel is recorded after its entry.
import type { HistoryChange, IdRun } from '../../replica/modules/schedules/schedule-history.ts';
import { SCHEDULE_HISTORY } from '../../replica/modules/schedules/schedule-history.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { NONE } from '../../wire/limits.ts';
import { HISTORY_MS, HISTORY_RUNS_MAX } from '../../wire/schedules/schedules.ts';

/** The most runs in one change, so that the change fits an entry. */
export const CHANGE_RUNS_MAX = 3_000;

/** Adds an id to the last run, or starts a new run. */
export function addToRuns(runs: IdRun[], id: number): void {
  const last = runs.at(-1);
  if (last !== undefined && last.firstId + last.count === id) last.count++;
  else runs.push({ firstId: id, count: 1 });
}

/** Builds the change that records `runs`, and drops the runs that have expired or exceed the limit. */
export function historyChangeOf(replica: LogReplica, runs: IdRun[], offset: number): HistoryChange {
  const { clock } = replica.context;
  const history = replica.modules.view(SCHEDULE_HISTORY);
  const isExpired = (run: number): boolean => clock.ageMs(history.timeOf(run)) >= HISTORY_MS;
  let dropped = Math.max(0, history.size + runs.length - HISTORY_RUNS_MAX);
  while (dropped < history.size && isExpired(dropped)) dropped++;
  return { dropped, time: clock.stampMs(), offset, runs };
}

/** Stages canceled ids on a schedule log. The entry that cancels them must have been appended. */
export function recordCanceled(replica: LogReplica, ids: readonly number[]): void {
  const runs: IdRun[] = [];
  for (const id of ids) addToRuns(runs, id);
  for (let from = 0; from < runs.length; from += CHANGE_RUNS_MAX) {
    const change = historyChangeOf(replica, runs.slice(from, from + CHANGE_RUNS_MAX), NONE);
    replica.modules.stage(SCHEDULE_HISTORY, change);
  }
}
