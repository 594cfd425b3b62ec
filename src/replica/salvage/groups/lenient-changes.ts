// Applies the changes of groups that follow a gap, which may have contained any other change.
//
// Invariant: a job is finished only by an intact change that names it, or that proves it finished.
import { RowState } from '../../../wire/groups/groups.ts';
import { StateError } from '../../control.ts';
import { type GroupChange, GroupChangeType, type RetryProgress } from '../../modules/groups/group-changes.ts';
import { Ending, type GroupRows, NO_KEY, type Row } from '../../modules/groups/group-rows.ts';
import type { GroupTable } from '../../modules/groups/groups.ts';

type OfOneGroup = Extract<GroupChange, { groupId: number }>;

/** Applies the upgrades that must have preceded a change. */
export function upgradeFor(table: GroupTable, { type }: GroupChange): void {
  const { UPGRADE, UPGRADE_V4, UPGRADE_V5 } = GroupChangeType;
  if (type >= UPGRADE && !table.isUpgraded) table.apply({ type: UPGRADE });
  if (type >= UPGRADE_V4 && !table.isV4) table.apply({ type: UPGRADE_V4 });
  if (type >= UPGRADE_V5 && !table.isV5) table.apply({ type: UPGRADE_V5 });
}

export function applyLeniently(table: GroupTable, group: GroupRows, change: OfOneGroup): void {
  switch (change.type) {
    // These changes name no job, but count from a point that the gap may have moved. Rows are instead opened on
    // demand, and stored-jobs.ts finds the dead letters.
    case GroupChangeType.OPEN:
    case GroupChangeType.LETTERS_WRITTEN:
    case GroupChangeType.NOTE_UID:
      return;
    case GroupChangeType.OPEN_AT:
      for (const { offset, key } of change.jobs) if (group.isUnopened(offset)) group.openAt(offset, key);
      return;
    case GroupChangeType.RETRY:
    case GroupChangeType.HANDLE_LETTER:
      for (const { offset } of change.rows) if (rowAt(table, group, offset)) group.removeDead(offset, 0);
      if ('number' in change || continues(group, change.progress, change.rows.length))
        tryApply(table, change);
      else tryApply(table, { ...change, progress: group.letters.progress });
      return;
    case GroupChangeType.DISCARD:
      if (continues(group, change.progress, change.count)) tryApply(table, change);
      return;
    case GroupChangeType.ALTER:
      if (change.config.settings.deadLog !== group.settings.deadLog) leaveDeadLog(group);
      tryApply(table, change);
      return;
    case GroupChangeType.CANCEL:
      tryApply(table, change);
      return;
    default:
      applyToJobs(table, group, change);
  }
}

function applyToJobs(table: GroupTable, group: GroupRows, change: OfOneGroup): void {
  if ('offsets' in change) {
    for (const offset of change.offsets) {
      if (rowAt(table, group, offset)) tryApply(table, { ...change, offsets: [offset] });
    }
    return;
  }
  if ('offset' in change) {
    const row = rowAt(table, group, change.offset);
    if (row === undefined || row.state === RowState.DYING) return;
    // The claim or the cancellation that preceded this change may be lost.
    if (change.type !== GroupChangeType.WAKE && change.type !== GroupChangeType.DIE) row.attempts ||= 1;
    if (change.type === GroupChangeType.END) row.ending ||= Ending.CANCELED;
  }
  tryApply(table, change);
}

/** Returns the row of an unfinished job, which is opened without its key if necessary. */
function rowAt(table: GroupTable, group: GroupRows, offset: number): Row | undefined {
  if (!group.isUnopened(offset)) return group.get(offset);
  if (table.isV5) group.openAt(offset, NO_KEY);
  else group.open(offset + 1 - group.next, []);
  return group.get(offset);
}

/** Whether `count` handled dead letters explain the progress. If not, it would pass those that a lost entry retried. */
function continues({ letters }: GroupRows, { number }: RetryProgress, count: number): boolean {
  const handledBefore = [...letters.outOfTurn].filter((one) => one < number).length;
  return number - letters.progress.number <= count + handledBefore;
}

/** A leader changes the dead-letter log only when no row depends on it. */
function leaveDeadLog(group: GroupRows): void {
  group.lettersWritten(group.deaths.length, 0);
  for (const { offset } of [...group.rows()].slice(0, group.retriedCount)) group.removeDead(offset, 0);
}

function tryApply(table: GroupTable, change: GroupChange): void {
  try {
    table.apply(change);
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
  }
}
