// The rules for one cron: what happens when it is due, and how its progress changes. All functions are pure.
//
// Invariant: each due time up to `plannedAt` is counted exactly once, in `runs`, `missed` or `skipped`.
import type { CronProgress, CronRow } from '../../replica/modules/schedules/crons.ts';
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import { BatchBuilder } from '../../wire/batch.ts';
import { CronHeader, type CronSchedule } from '../../wire/schedules/cron.ts';
import { contentOf, RowState } from '../../wire/groups/groups.ts';
import { NONE } from '../../wire/limits.ts';
import type { Timetable } from './timetable.ts';

/** The record that stands for all overdue runs. */
interface DueRun {
  /** The latest of the overdue times. */
  readonly due: number;
  /** The number of the other overdue times. */
  readonly missed: number;
}

export function progressOf(row: CronRow): CronProgress {
  const { name, nextDue, lastDue, lastOffset, runs, missed, skipped, plannedAt } = row;
  return { name, nextDue, lastDue, lastOffset, runs, missed, skipped, plannedAt };
}

export function firstProgress(name: string, timetable: Timetable, nowMs: number): CronProgress {
  const counts = { runs: 0, missed: 0, skipped: 0 };
  return { name, lastDue: NONE, lastOffset: NONE, ...counts, ...planFrom(timetable, nowMs) };
}

export function planFrom(timetable: Timetable, ms: number): Pick<CronProgress, 'nextDue' | 'plannedAt'> {
  return { nextDue: timetable.next(ms), plannedAt: ms };
}

/** The cron must be due. */
export function dueRunOf({ nextDue }: CronRow, timetable: Timetable, nowMs: number): DueRun {
  const { count, last } = timetable.between(nextDue, nowMs);
  return { due: count === 0 ? nextDue : last, missed: count };
}

export function hasSameSchedule(a: CronSchedule, b: CronSchedule): boolean {
  return a.expression === b.expression && a.everyMs === b.everyMs && a.zone === b.zone;
}

/** Whether the group has yet to finish the record at `offset`. A dead or canceled job is finished. */
export function isUnfinished(group: GroupRows | undefined, offset: number): boolean {
  if (group === undefined || offset === NONE) return false;
  return !group.isFinished(offset) && group.get(offset)?.state !== RowState.DYING;
}

/** Builds the batch of one run. `run` has no `missed` if the run is manual. */
export function batchOf({ name, record }: CronRow, run: { due: number; missed?: number }): Buffer {
  const content = contentOf(record)!;
  const added: [string, string][] = [
    [CronHeader.NAME, name],
    [CronHeader.DUE, String(run.due)],
  ];
  if (run.missed === undefined) added.push([CronHeader.MANUAL, 'true']);
  else if (run.missed > 0) added.push([CronHeader.MISSED, String(run.missed)]);
  const headers = [...content.headers, ...added.map(([key, text]) => [key, Buffer.from(text)] as const)];
  const builder = new BatchBuilder(record.length + 512);
  builder.addBytes({ ...content, headers });
  return builder.finish();
}
