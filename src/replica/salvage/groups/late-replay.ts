// Replays the changes of groups after the first gap. It needs two passes, because only later changes reveal the id of
// a group that was created after a gap.
import { batchIndex, bodyLen, isControl } from '../../../wire/batch.ts';
import { isDefaultDeadLog } from '../../../wire/groups/log-names.ts';
import { BATCH_HEADER_SIZE } from '../../../wire/limits.ts';
import { ControlType, decodeControl, StateError } from '../../control.ts';
import { type GroupChange, GroupChangeType } from '../../modules/groups/group-changes.ts';
import { GROUPS, type GroupTable } from '../../modules/groups/groups.ts';
import { decodeChange } from '../../modules/states.ts';
import type { LogFacts } from '../rule.ts';
import { type Creation, isCreation, LateGroupIds } from './group-ids.ts';
import { applyLeniently, upgradeFor } from './lenient-changes.ts';

/** Returns the names of the groups that have a dead-letter log with the default name, which is not among `known`. */
export function unexplainedGroups({ name: log, siblings }: LogFacts, known: ReadonlySet<string>): string[] {
  return siblings.flatMap(({ name }) => {
    const group = name.slice(log.length + 1, name.lastIndexOf('.'));
    return isDefaultDeadLog(name, log, group) && !known.has(name) ? group : [];
  });
}

export function deadLogsOf(table: GroupTable): Set<string> {
  return new Set(Array.from(table.groups(), ({ settings }) => settings.deadLog));
}

export class LateReplay {
  readonly table: GroupTable;
  readonly ids: LateGroupIds;
  /** Each dead-letter log that a known group has had. */
  readonly deadLogs: Set<string>;
  /** The ids of the groups that have changes, but whose creation is lost. */
  readonly unknownIds = new Set<number>();
  /** The ids of the groups whose changes may be those of a lost group, and are therefore not applied. */
  readonly restartedIds = new Set<number>();
  /** The ids that are the lowest possible, and that nothing proves or contradicts. */
  readonly assumedIds = new Set<number>();
  readonly #log: LogFacts;
  readonly #firstIndex: number;

  /** `table` must have all intact changes before the entry `firstIndex`. */
  constructor(log: LogFacts, table: GroupTable, firstIndex: number) {
    this.#log = log;
    this.table = table;
    this.#firstIndex = firstIndex;
    this.ids = new LateGroupIds(table.lastGroupId);
    this.deadLogs = deadLogsOf(table);
  }

  /** The first pass. */
  note(change: GroupChange): void {
    this.ids.note(change);
    if ('config' in change) this.deadLogs.add(change.config.settings.deadLog);
    if ('settings' in change) this.deadLogs.add(change.settings.deadLog);
  }

  /** The second pass. */
  visit(buffer: Buffer, at: number): void {
    if (batchIndex(buffer, at) < this.#firstIndex || !isControl(buffer, at)) return;
    const start = at + BATCH_HEADER_SIZE;
    try {
      const control = decodeControl(buffer, start, start + bodyLen(buffer, at));
      if (control.type === ControlType.TRIM) this.table.trimmed(control.offset);
      if (control.type !== ControlType.MODULES || control.isAnnouncement) return;
      for (const encoded of control.changes) {
        if (encoded.moduleId === GROUPS.id) this.#apply(decodeChange(encoded).change as GroupChange);
      }
    } catch (error) {
      if (!(error instanceof StateError)) throw error;
    }
  }

  #apply(change: GroupChange): void {
    upgradeFor(this.table, change);
    if (isCreation(change)) this.#create(change);
    if (change.type === GroupChangeType.SET_ID_SALT || change.type === GroupChangeType.REMEMBER_DELETED)
      this.table.apply(change);
    if (!('groupId' in change) || this.restartedIds.has(change.groupId)) return;
    const group = this.table.byId(change.groupId);
    if (group !== undefined) applyLeniently(this.table, group, change);
    else if (change.type === GroupChangeType.DELETE) this.unknownIds.delete(change.groupId);
    else this.unknownIds.add(change.groupId);
  }

  #create(creation: Creation): void {
    const { table, ids } = this;
    const former = table.get(creation.name);
    if (former !== undefined) table.apply({ type: GroupChangeType.DELETE, groupId: former.id });
    const { id, isProven, isAmbiguous } = ids.of(creation);
    table.lastGroupId = id - 1;
    table.apply(creation);
    if (isProven) return;
    const isContradicted = unexplainedGroups(this.#log, this.deadLogs).length > ids.lostCount;
    (isContradicted || isAmbiguous ? this.restartedIds : this.assumedIds).add(id);
  }
}
