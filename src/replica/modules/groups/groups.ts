// The state module of groups: which groups a log has, and the counters that they share. Its changes are in
// group-changes.ts, one group in group-rows.ts. Its snapshot section:
//
//   u32 last group id  u64 last claim  u16 n  n groups, by id
//   once upgraded, for each of them in turn: what active version 3 adds
//   once upgraded to active version 4, and then to 5, for each of them in turn: what that version adds
//   if any of them has fairness settings or has skipped jobs, for each of them in turn: that state
//   if it has a salt or remembers a deleted group: u8 n  n salts (0 or 1), then deleted-groups.ts
//
// Invariant: no group id and no claim number is given out twice under one log_uid.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { QUEUE_GROUP, RowState } from '../../../wire/groups/groups.ts';
import { type IdSalt, idSalt } from '../../../wire/groups/id-salt.ts';
import { NONE } from '../../../wire/limits.ts';
import { StateError } from '../../control.ts';
import { DeletedGroups } from './deleted-groups.ts';
import type { GroupChange } from './group-changes.ts';
import { GroupChangeType, groupChange } from './group-changes.ts';
import { GroupRows, plainConfig, withMoveTask } from './group-rows.ts';
import * as snapshot from './group-snapshot.ts';
import type { ModuleState, StateModule } from '../module.ts';
import { ResultVoids } from './result-voids.ts';

type OfOneGroup = Extract<GroupChange, { groupId: number }>;
type OfRows = Exclude<
  OfOneGroup,
  {
    type: (typeof GroupChangeType)[
      | 'DELETE'
      | 'CLAIM'
      | 'SET_RESULTS'
      | 'SET_FAIRNESS'
      | 'OPEN_AT'
      | 'VOIDS_WRITTEN'
      | 'FORGET_OUTCOMES'];
  }
>;

/** The first byte of an added snapshot section is the active version that introduced it. */
const V3_SECTION = 3;
const V4_SECTION = 4;
const V5_SECTION = 5;
/** An optional second section of active version 5. */
const FAIRNESS_SECTION = 0x85;
/** An optional section of active version 6. */
const SNOOZE_SECTION = 0x86;
/** An optional section of active version 10. */
const HISTORY_SECTION = 0x8a;

export class GroupTable implements ModuleState<GroupChange> {
  lastClaim = 0;
  /**
   * True once the rules and the snapshot section of active version 3 apply. The switch is recorded in the
   * log, because all replicas must handle a trim identically, regardless of when each learns of the version.
   */
  isUpgraded = false;
  /**
   * True once the limits, the queue rules and the snapshot section of active version 4 apply. The switch is
   * recorded in the log, so that a leader that has not learned of the version yet never returns to the old rules.
   */
  isV4 = false;
  /** True once the changes and the snapshot section of active version 5 apply. */
  isV5 = false;
  lastGroupId = 0;
  /** Null before active version 10. It belongs to the log, so a job keeps its id if its group is created again. */
  idSalt: IdSalt | null = null;
  readonly deleted = new DeletedGroups();
  readonly #byId = new Map<number, GroupRows>();
  readonly #byName = new Map<string, GroupRows>();

  /** The table is never empty again once it has had a group, because the counters must outlive the groups. */
  get isEmpty(): boolean {
    return this.lastGroupId === 0 && !this.isUpgraded;
  }

  get size(): number {
    return this.#byId.size;
  }

  get lowestOffset(): number {
    let lowest = Infinity;
    for (const group of this.#byId.values()) lowest = Math.min(lowest, group.lowestOffset);
    return lowest === Infinity ? NONE : lowest;
  }

  /** The total number of rows in all groups. */
  get rowCount(): number {
    let count = 0;
    for (const group of this.#byId.values()) count += group.size;
    return count;
  }

  /** The total number of rows in the state WAITING. */
  get waitingCount(): number {
    let count = 0;
    for (const group of this.#byId.values()) count += group.counts[RowState.WAITING]!;
    return count;
  }

  /** Whether the group is an SQS queue that follows Amazon's rules instead of those of native groups. */
  hasQueueRules({ name }: GroupRows): boolean {
    return this.isV4 && name === QUEUE_GROUP;
  }

  get longErrorsLength(): number {
    let length = 0;
    for (const group of this.#byId.values()) length += group.longErrorsLength;
    return length;
  }

  get(name: string): GroupRows | undefined {
    return this.#byName.get(name);
  }

  byId(id: number): GroupRows | undefined {
    return this.#byId.get(id);
  }

  groups(): IterableIterator<GroupRows> {
    return this.#byId.values();
  }

  apply(change: GroupChange): void {
    const lacksV4 = change.type > GroupChangeType.UPGRADE_V4 && !this.isV4;
    const lacksV5 = change.type > GroupChangeType.UPGRADE_V5 && !this.isV5;
    if (lacksV4 || lacksV5 || (change.type > GroupChangeType.UPGRADE && !this.isUpgraded)) {
      throw new StateError('BAD_ENTRY', `change ${change.type} of groups comes before their upgrade`);
    }
    if (change.type === GroupChangeType.UPGRADE) {
      this.#upgrade();
    } else if (change.type === GroupChangeType.UPGRADE_V4) {
      this.isV4 = true;
      for (const group of this.groups()) group.trackOutcomes();
    } else if (change.type === GroupChangeType.UPGRADE_V5) {
      this.isV5 = true;
      for (const group of this.groups()) group.voids = new ResultVoids(group.next);
    } else if (change.type === GroupChangeType.SET_ID_SALT) {
      this.idSalt = change.idSalt;
    } else if (change.type === GroupChangeType.REMEMBER_DELETED) {
      this.deleted.remember(change.name, change.offset);
    } else if (change.type === GroupChangeType.CREATE || change.type === GroupChangeType.DEFINE) {
      const { name, series, next } = change;
      if (this.#byName.has(name)) throw new StateError('BAD_ENTRY', `the group ${name} is created twice`);
      const config = 'config' in change ? change.config : plainConfig(change.settings);
      this.#add(new GroupRows(++this.lastGroupId, name, series, config, next));
      this.deleted.forget(name);
      if (this.isV4) this.get(name)!.trackOutcomes();
      if (this.isV5) this.get(name)!.voids = new ResultVoids(0);
    } else {
      const group = this.#byId.get(change.groupId);
      if (group === undefined) throw new StateError('BAD_ENTRY', `there is no group ${change.groupId}`);
      this.#applyTo(group, change);
    }
  }

  #upgrade(): void {
    this.isUpgraded = true;
    // Cap the count of handled dead letters at the count written. After a restore, earlier builds also
    // counted dead letters that were newer than the backup.
    for (const { letters } of this.groups()) {
      letters.advance({ ...letters.progress, number: Math.min(letters.progress.number, letters.written) });
    }
  }

  #applyTo(group: GroupRows, change: OfOneGroup): void {
    if (change.type === GroupChangeType.DELETE) {
      this.#byId.delete(group.id);
      this.#byName.delete(group.name);
    } else if (change.type === GroupChangeType.CLAIM) {
      for (const offset of change.offsets) group.claim(offset, ++this.lastClaim, change.leaseMs);
    } else if (change.type === GroupChangeType.OPEN_AT) {
      for (const { offset, key } of change.jobs) group.openAt(offset, key);
    } else if (change.type === GroupChangeType.SET_RESULTS) {
      if (group.resultsMs > 0 && group.voids !== null) group.voids.trackedBelow = group.next;
      group.resultsMs = change.resultsMs;
      if (change.isFirst) group.firstResultsMs = change.resultsMs;
    } else if (change.type === GroupChangeType.SET_FAIRNESS) {
      group.fairness = change.fairness;
      if (change.isFirst) group.firstFairness = change.fairness;
    } else if (change.type === GroupChangeType.FORGET_OUTCOMES) {
      for (const page of change.pages) group.outcomes!.pages.delete(page);
    } else if (change.type === GroupChangeType.VOIDS_WRITTEN) {
      group.voids!.markWritten(change.jobs);
    } else {
      applyToRows(group, change);
    }
  }

  trimmed(logStart: number): void {
    for (const group of this.groups()) group.trimmed(logStart, this.isUpgraded);
    this.deleted.trimmed(logStart);
  }

  write(w: Writer): void {
    w.u32(this.lastGroupId);
    w.u64(this.lastClaim);
    w.u16(this.size);
    for (const group of this.groups()) snapshot.writeGroup(w, group);
    if (!this.isUpgraded) return;
    w.u8(V3_SECTION);
    for (const group of this.groups()) snapshot.writeV3(w, group, !this.isV4);
    if (!this.isV4) return;
    w.u8(V4_SECTION);
    for (const group of this.groups()) snapshot.writeV4(w, group);
    if (!this.isV5) return;
    w.u8(V5_SECTION);
    for (const group of this.groups()) snapshot.writeV5(w, group);
    if ([...this.groups()].some(snapshot.hasFairnessState)) {
      w.u8(FAIRNESS_SECTION);
      for (const group of this.groups()) snapshot.writeFairness(w, group);
    }
    if ([...this.groups()].some((group) => group.hasSnoozeReasons)) {
      w.u8(SNOOZE_SECTION);
      for (const group of this.groups()) snapshot.writeSnoozeReasons(w, group);
    }
    if (this.idSalt === null && this.deleted.size === 0) return;
    w.u8(HISTORY_SECTION);
    w.u8(Number(this.idSalt !== null));
    if (this.idSalt !== null) idSalt.write(w, this.idSalt);
    this.deleted.write(w);
  }

  read(r: Reader): void {
    this.lastGroupId = r.u32('last_group_id');
    this.lastClaim = r.u64('last_claim');
    for (let left = r.u16('groups'); left > 0; left--) this.#add(snapshot.readGroup(r));
    this.isUpgraded = beginsSection(r, V3_SECTION);
    if (this.isUpgraded) for (const group of this.groups()) snapshot.readV3(r, group);
    this.isV4 = beginsSection(r, V4_SECTION);
    if (this.isV4) for (const group of this.groups()) snapshot.readV4(r, group);
    this.isV5 = beginsSection(r, V5_SECTION);
    if (this.isV5) for (const group of this.groups()) snapshot.readV5(r, group);
    if (beginsOptional(r, FAIRNESS_SECTION))
      for (const group of this.groups()) snapshot.readFairness(r, group);
    if (beginsOptional(r, SNOOZE_SECTION))
      for (const group of this.groups()) snapshot.readSnoozeReasons(r, group);
    if (!beginsSection(r, HISTORY_SECTION)) return;
    if (r.u8('has_salt') !== 0) this.idSalt = idSalt.read(r);
    this.deleted.read(r);
  }

  #add(group: GroupRows): void {
    this.#byId.set(group.id, group);
    this.#byName.set(group.name, group);
  }
}

/** Reads the first byte of an added section. Returns false if the snapshot has no further section. */
function beginsSection(r: Reader, section: number): boolean {
  if (r.remaining === 0) return false;
  if (r.u8('section') === section) return true;
  throw new StateError('BAD_SNAPSHOT', 'snapshot: the state of groups: a newer version wrote it');
}

/** Like `beginsSection`, for a section that may be absent although a later one follows. */
function beginsOptional(r: Reader, section: number): boolean {
  return r.remaining > 0 && r.buffer[r.position] === section && beginsSection(r, section);
}

function applyToRows(group: GroupRows, change: OfRows): void {
  switch (change.type) {
    case GroupChangeType.OPEN:
      group.open(change.count, change.keys);
      break;
    case GroupChangeType.DONE:
    case GroupChangeType.DONE_WITH_RESULT:
      for (const offset of change.offsets) group.done(offset, change.type !== GroupChangeType.DONE);
      break;
    case GroupChangeType.RELEASE:
      for (const offset of change.offsets) group.release(offset);
      break;
    case GroupChangeType.DELAY:
      group.delay(change, change.delayMs, 0);
      break;
    case GroupChangeType.DELAY_UNTIL:
      group.delay(change, change.delayMs, change.dueAt);
      break;
    case GroupChangeType.SNOOZE:
    case GroupChangeType.SNOOZE_WITH_REASON:
      group.snooze(change.offset, change.delayMs, change.dueAt, 'reason' in change ? change.reason : '');
      break;
    case GroupChangeType.INTERRUPT:
      group.interrupt(change.offset, change.error, change.delayMs, change.dueAt);
      break;
    case GroupChangeType.RESUME:
      group.resume(change.offset);
      break;
    case GroupChangeType.WAKE:
      group.wake(change.offset);
      break;
    case GroupChangeType.LEASE:
      group.setLease(change.offset, change.leaseMs, 0);
      break;
    case GroupChangeType.LEASE_UNTIL:
      for (const offset of change.offsets) group.setLease(offset, change.leaseMs, change.dueAt);
      break;
    case GroupChangeType.MOVE_TASK:
      group.moveTasks = withMoveTask(group.moveTasks, change.task);
      break;
    case GroupChangeType.DIE:
      group.die(change);
      break;
    case GroupChangeType.CANCEL:
      group.cancel(change.offset);
      break;
    case GroupChangeType.END:
      group.end(change.offset);
      break;
    case GroupChangeType.PURGE:
      group.purge(change.next);
      break;
    case GroupChangeType.ALTER:
      group.alter(change.config);
      break;
    default:
      applyToLetters(group, change);
  }
}

type OfLetters = Extract<
  OfRows,
  { progress: unknown } | { number: unknown } | { logUid: unknown } | { lost: unknown }
>;

function applyToLetters(group: GroupRows, change: OfLetters): void {
  const { letters, totals } = group;
  if ('rows' in change) for (const row of change.rows) group.revive(row.offset, row.key, row.letterOffset);
  switch (change.type) {
    case GroupChangeType.LETTERS_WRITTEN:
      group.lettersWritten(change.count, change.lost);
      break;
    case GroupChangeType.RETRY:
      letters.advance(change.progress);
      break;
    case GroupChangeType.DISCARD:
      group.outcomes?.discard(letters.progress.number, change.progress.number);
      letters.advance(change.progress);
      totals.discarded += change.count;
      break;
    case GroupChangeType.HANDLE_LETTER:
      letters.outOfTurn.add(change.number);
      if (change.rows.length > 0) break;
      totals.discarded++;
      group.outcomes?.discard(change.number, change.number + 1);
      break;
    case GroupChangeType.NOTE_UID:
      letters.noteUid(change.logUid, letters.written + group.deaths.length);
      break;
  }
}

export const GROUPS: StateModule<GroupTable, GroupChange> = {
  id: 2,
  activeVersion: 2,
  codec: groupChange,
  create: (): GroupTable => new GroupTable(),
};
