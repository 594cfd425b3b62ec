// Finds the runs that make a cron with `skipWhile` skip its next run.
import { CRONS, type CronRow } from '../../replica/modules/schedules/crons.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { isUnfinished } from './runs.ts';

/** Returns the offsets of the runs that the cron's `skipWhile` group has not finished, oldest first. */
export function unfinishedRuns({ modules }: LogReplica, row: CronRow): number[] {
  if (row.skipWhile === '') return [];
  const group = modules.view(GROUPS).get(row.skipWhile);
  const offsets = [...modules.view(CRONS).overlapsOf(row.name), row.lastOffset];
  return offsets.filter((offset) => isUnfinished(group, offset));
}
