// Recognizes the logs in which job queues keep records by key.
import { journalLogOf } from '../../wire/groups/task-format.ts';
import { ORIGINS } from '../modules/forwards/origins.ts';
import type { ReplicaState } from '../state.ts';

const STEPS_SUFFIX: string = journalLogOf('');
/** Matches both names of `resultsLogsOf`. */
export const RESULTS_SUFFIX = /\.results(-\d+)?$/;

/** Whether the log has the steps of tasks, or the results of a group. Only the server can bind a log to a source. */
export function hasStepsOrResults(name: string, { modules }: ReplicaState): boolean {
  if (name.endsWith(STEPS_SUFFIX)) return true;
  return modules.has(ORIGINS) && modules.of(ORIGINS).sources.size > 0 && RESULTS_SUFFIX.test(name);
}
