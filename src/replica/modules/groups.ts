// The state module of groups: which groups a log has, and the counters that they share. Its changes are in
// group-changes.ts, one group in group-rows.ts. Its snapshot section:
//
//   u32 last group id  u64 last claim  u16 n  n groups, by id
//
// Invariant: no group id and no claim number is given out twice under one log_uid.
import type { Reader, Writer } from '../../wire/bytes.ts';
import { NONE } from '../../wire/limits.ts';
import { StateError } from '../control.ts';
import type { GroupChange } from './group-changes.ts';
import { GroupChangeType, groupChange } from './group-changes.ts';
import { GroupRows } from './group-rows.ts';
import type { ModuleState, StateModule } from './module.ts';

type OfOneGroup = Extract<GroupChange, { groupId: number }>;

export class GroupTable implements ModuleState<GroupChange> {
  lastClaim = 0;
  #lastGroupId = 0;
  readonly #byId = new Map<number, GroupRows>();
  readonly #byName = new Map<string, GroupRows>();

  /** Once it had a group it never is: the counters must outlive the groups. */
  get isEmpty(): boolean {
    return this.#lastGroupId === 0;
  }

  get size(): number {
    return this.#byId.size;
  }

  get lowestOffset(): number {
    let lowest = Infinity;
    for (const group of this.#byId.values()) lowest = Math.min(lowest, group.lowestOffset);
    return lowest === Infinity ? NONE : lowest;
  }

  /** Of all groups together. */
  get rowCount(): number {
    let count = 0;
    for (const group of this.#byId.values()) count += group.size;
    return count;
  }

  get(name: string): GroupRows | undefined {
    return this.#byName.get(name);
  }

  groups(): IterableIterator<GroupRows> {
    return this.#byId.values();
  }

  apply(change: GroupChange): void {
    if (change.type === GroupChangeType.CREATE) {
      const { name, series, settings, next } = change;
      if (this.#byName.has(name)) throw new StateError('BAD_ENTRY', `the group ${name} is created twice`);
      this.#add(new GroupRows(++this.#lastGroupId, name, series, settings, next));
      return;
    }
    const group = this.#byId.get(change.groupId);
    if (group === undefined) throw new StateError('BAD_ENTRY', `there is no group ${change.groupId}`);
    this.#applyTo(group, change);
  }

  #applyTo(group: GroupRows, change: OfOneGroup): void {
    switch (change.type) {
      case GroupChangeType.DELETE:
        this.#byId.delete(group.id);
        this.#byName.delete(group.name);
        break;
      case GroupChangeType.OPEN:
        group.open(change.count, change.keys);
        break;
      case GroupChangeType.CLAIM:
        for (const offset of change.offsets) group.claim(offset, ++this.lastClaim, change.leaseMs);
        break;
      case GroupChangeType.DONE:
        for (const offset of change.offsets) group.done(offset);
        break;
      case GroupChangeType.RELEASE:
        for (const offset of change.offsets) group.release(offset);
        break;
      case GroupChangeType.DELAY:
        group.delay(change.offset, change.isExpiry, change.error, change.delayMs);
        break;
      case GroupChangeType.DIE:
        group.die(change.offset, change.isExpiry, change.error);
        break;
      case GroupChangeType.BURY:
        group.lettersWritten(change.count, change.lost);
        break;
      case GroupChangeType.RETRY:
        for (const { offset, key, letterOffset } of change.rows) group.revive(offset, key, letterOffset);
        group.retry = change.progress;
        break;
    }
  }

  trimmed(logStart: number): void {
    for (const group of this.groups()) group.trimmed(logStart);
  }

  write(w: Writer): void {
    w.u32(this.#lastGroupId);
    w.u64(this.lastClaim);
    w.u16(this.size);
    for (const group of this.groups()) group.write(w);
  }

  read(r: Reader): void {
    this.#lastGroupId = r.u32('last_group_id');
    this.lastClaim = r.u64('last_claim');
    for (let left = r.u16('groups'); left > 0; left--) this.#add(GroupRows.read(r));
  }

  #add(group: GroupRows): void {
    this.#byId.set(group.id, group);
    this.#byName.set(group.name, group);
  }
}

export const GROUPS: StateModule<GroupTable, GroupChange> = {
  id: 2,
  activeVersion: 2,
  codec: groupChange,
  create: (): GroupTable => new GroupTable(),
};
