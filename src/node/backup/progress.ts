// Determines whether a log stores the progress of consumers: positions, jobs, forwards, or the checkpoints of tasks.
import { FORWARDS } from '../../replica/modules/forwards/forwards.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import type { ReplicaState } from '../../replica/state.ts';
import { journalLogOf } from '../../wire/groups/task-format.ts';

const JOURNAL_SUFFIX = journalLogOf('');

/** The records of a task queue's journal log are checkpoints, so they are progress too. */
export function isJournalLog(name: string): boolean {
  return name.endsWith(JOURNAL_SUFFIX);
}

export function hasProgress(name: string, { positions, modules, nextOffset }: ReplicaState): boolean {
  if (isJournalLog(name) && nextOffset > 0) return true;
  return positions.size > 0 || modules.has(GROUPS) || modules.has(FORWARDS);
}
