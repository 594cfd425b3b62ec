// An in-memory index of a schedule log: which records are waiting, and which are being delivered to the
// target. The index is not replicated. A leader builds it by reading the log, and then applies each entry
// that it appends.
//
// Invariant: if an id is both released and canceled, the earlier entry in the log wins. A record stays in the
// table until it is canceled or known to be in the target. The log is needed from the lowest offset in the
// table.
import type { Checkpoint, ScheduleCursor } from '../../../replica/modules/schedules/schedule.ts';
import { recordEnd } from '../../../replica/records/unpack.ts';
import { assert } from '../../../wire/assert.ts';
import { Debounces } from './debounces.ts';
import type { Entry, ReleasedEntry, ScheduledEntry } from './entries.ts';
import { ENTRY_OVERHEAD_SIZE, EntryKind, IDS_MAX } from './entries.ts';
import type { RequestKey } from './keys.ts';
import { PendingKeys } from './keys.ts';
import { Outbox } from './outbox.ts';
import { NO_SLOT } from './slots.ts';
import { PendingTable } from './table.ts';

/**
 * Ids start at the current time multiplied by this factor, so that a restored log does not reuse lost ids.
 */
const IDS_PER_MS = 1_024;
/** Beyond this time, ids would soon exceed the safe integer range. */
const ID_TIME_MS_MAX = 8e12;
/** Ids may be this far ahead of the clock, as after a large batch or a leader change, without skipping a period. */
const ID_LEAD_MS_MAX = 10_000;
/** The first id after loading skips fewer ids than this if the clock is behind. It is about one second of ids. */
const ID_GAP_MAX = 2 ** 20;
/** About 12 days. The range of ids has room for more than 5,000 of these periods. */
const ID_PERIOD_MS = 2 ** 30;

/** Why a record is removed from the table. `debounced` means that a record with its debounce key has replaced it. */
export type Removal = 'appended' | 'canceled' | 'replaced' | 'debounced';

export class ScheduleIndex {
  readonly table = new PendingTable();
  /** The waiting records that have a `delayMs`. Here `dues` has the monotonic time at which each delay ends. */
  readonly delays = new PendingTable();
  readonly keys = new PendingKeys();
  readonly debounces = new Debounces();
  readonly outbox = new Outbox();
  nextId = 1;
  /** Bytes of the log used by the records in the table (live) and by records removed from it (finished). */
  liveBytes = 0;
  finishedBytes = 0;
  /** Called with the idempotency key of a record that is removed from the table. */
  onKeyLeft: (key: RequestKey, removal: Removal) => void = () => {};
  readonly #keepsFrom: number;
  #hasAssigned = false;
  /**
   * The released records that were still in the outbox at a gap in the numbering. Each id maps to its number, or to
   * Infinity if that number was assigned again.
   */
  readonly #stranded = new Map<number, number>();

  /**
   * Released records numbered `keepsFrom` or higher are kept, even if the log says that they were delivered.
   */
  constructor(keepsFrom = Infinity) {
    this.#keepsFrom = keepsFrom;
  }

  /** The earliest due time of a waiting record, or Infinity if there is none. */
  get nextRelease(): number {
    const { first, dues } = this.table;
    return first === NO_SLOT ? Infinity : dues[first]!;
  }

  /** The monotonic time at which the next delay in `delays` ends, or Infinity if there is none. */
  get nextDelayEnd(): number {
    const { first, dues } = this.delays;
    return first === NO_SLOT ? Infinity : dues[first]!;
  }

  /** Like `nextRelease`, but includes records that are released and not yet delivered. */
  get nextDue(): number {
    const slot = this.outbox.ids.length === 0 ? NO_SLOT : this.table.find(this.outbox.ids[0]!);
    return Math.min(this.nextRelease, slot === NO_SLOT ? Infinity : this.table.dues[slot]!);
  }

  /** The state that must survive a trim. */
  get checkpoint(): Checkpoint {
    assert(this.#stranded.size === 0, 'stranded records are released again before a checkpoint');
    return { nextId: this.nextId, entered: this.outbox.start };
  }

  /** Returns the lowest offset still needed, or Infinity if there is none. Scans every row. */
  lowestOffset(): number {
    const { table } = this;
    let lowest = Infinity;
    for (let place = 0; place < table.waiting; place++) {
      lowest = Math.min(lowest, table.offsets[table.waitingAt(place)]!);
    }
    for (const id of this.outbox.ids) lowest = Math.min(lowest, table.offsets[table.find(id)] ?? Infinity);
    return lowest;
  }

  /**
   * Returns the first id for a new request. Ids must rise, but they must also keep following a clock that was set
   * back, because a restored log would repeat ids that only count on from `nextId`. Whole periods are therefore
   * added to such a clock. If it is only slightly behind, the first id leaves a gap that depends on the time.
   * `salt` changes with a restore, in case the clock repeats the time of a lost id.
   */
  idAt(nowMs: number, salt = 0): number {
    const behindMs = this.nextId / IDS_PER_MS - ID_LEAD_MS_MAX - nowMs;
    const periods = Math.max(0, Math.ceil(behindMs / ID_PERIOD_MS));
    const timeMs = Math.min(nowMs + periods * ID_PERIOD_MS, ID_TIME_MS_MAX);
    const id = timeMs * IDS_PER_MS + (salt % IDS_PER_MS);
    const gap = this.#hasAssigned ? 0 : id % ID_GAP_MAX;
    this.#hasAssigned = true;
    return id >= this.nextId ? id : this.nextId + gap;
  }

  /** Applies an entry. `size` is its encoded length in bytes. A delay in it starts at `monotonicMs`. */
  apply(entry: Entry, offset: number, size: number, monotonicMs = 0): void {
    if (entry.kind === EntryKind.SCHEDULED) this.#scheduled(entry, offset, size, monotonicMs);
    else if (entry.kind === EntryKind.RELEASED) this.#released(entry);
    else for (const id of entry.ids) this.#remove(this.table.findWaiting(id), 'canceled');
  }

  /** Applies the checkpoint. Call this after the last entry of the log has been applied. */
  restore({ nextId, entered }: Checkpoint): void {
    this.nextId = Math.max(this.nextId, nextId);
    if (entered.next > this.outbox.end.next) this.#skipTo(entered);
    this.entered(Math.min(entered.next, this.#keepsFrom));
  }

  /**
   * Takes the ids of up to `countMax` due records, in order. The caller must apply their release entry next.
   */
  takeDue(nowMs: number, countMax: number, monotonicMs = 0): number[] {
    const { table, delays } = this;
    const ids: number[] = [];
    const hasRoom = (): boolean => ids.length < Math.min(countMax, IDS_MAX);
    const take = (id: number): void => {
      const slot = table.findWaiting(id);
      assert(slot !== NO_SLOT, 'only a waiting record becomes due');
      ids.push(id);
      this.#release(slot);
    };
    while (hasRoom() && this.nextRelease <= nowMs) take(table.idAt(table.first));
    while (hasRoom() && this.nextDelayEnd <= monotonicMs) take(delays.idAt(delays.first));
    return ids;
  }

  releaseOf(ids: readonly number[]): ReleasedEntry {
    const { start, end } = this.outbox;
    // Stranded records have numbers below the outbox, but may not be in the target.
    const entered = this.#stranded.size === 0 ? start.next : 0;
    return { kind: EntryKind.RELEASED, firstNumber: end.next, check: end.check, entered, ids };
  }

  /**
   * Returns an entry that releases stranded records under new numbers, or null if there are none. The caller must apply
   * all such entries before a checkpoint, which would count these records as delivered.
   */
  releaseOfStranded(): ReleasedEntry | null {
    if (this.#stranded.size === 0) return null;
    return this.releaseOf([...this.#stranded.keys()].slice(0, IDS_MAX));
  }

  /** Removes the released records numbered below `next`, which are now in the target. */
  entered(next: number): void {
    for (const id of this.outbox.takeBelow(next)) this.#remove(this.table.find(id), 'appended');
    for (const [id, number] of this.#stranded) {
      if (number >= next) continue;
      this.#stranded.delete(id);
      this.#remove(this.table.find(id), 'appended');
    }
  }

  /**
   * Builds entries that copy the records of the entry at `offset` that are still waiting and have no later
   * copy.
   */
  copiesOf(entry: ScheduledEntry, offset: number): ScheduledEntry[] {
    const { table } = this;
    const { records } = entry;
    const copies: ScheduledEntry[] = [];
    let first = 0;
    let firstStart = 0;
    const endRun = (count: number, end: number): void => {
      const key = first + count === entry.count ? entry.key : null;
      const firstId = entry.firstId + first;
      const copied = records.subarray(firstStart, end);
      if (count > 0) copies.push({ ...entry, firstId, count, key, records: copied, replaces: undefined });
    };
    for (let i = 0, start = 0; i < entry.count; i++, start = recordEnd(records, start)) {
      if (table.offsets[table.findWaiting(entry.firstId + i)] === offset) continue;
      endRun(i - first, start);
      first = i + 1;
      firstStart = recordEnd(records, start);
    }
    endRun(entry.count - first, records.length);
    return copies;
  }

  #scheduled(entry: ScheduledEntry, offset: number, size: number, monotonicMs: number): void {
    const { firstId, count, due, key, records, delayMs, replaces, debounce } = entry;
    const { table } = this;
    for (let i = 0; replaces !== undefined && i < replaces.count; i++) {
      this.#remove(
        table.findWaiting(replaces.firstId + i),
        debounce === undefined ? 'replaced' : 'debounced',
      );
    }
    const headSize = size - records.length;
    const share = Math.ceil((headSize + ENTRY_OVERHEAD_SIZE) / count);
    let slot = NO_SLOT;
    for (let id = firstId, start = 0; id < firstId + count; id++) {
      const end = recordEnd(records, start);
      slot = table.find(id);
      if (slot === NO_SLOT) {
        slot = table.add(id, due);
        if (delayMs !== undefined) this.delays.add(id, monotonicMs + delayMs);
        if (debounce !== undefined) this.debounces.add(id, debounce, monotonicMs);
      }
      this.liveBytes += end - start + share - table.weights[slot]!;
      table.weights[slot] = end - start + share;
      table.offsets[slot] = offset;
      table.starts[slot] = headSize + start;
      start = end;
    }
    if (key !== null && table.keySlots[slot] === NO_SLOT) table.keySlots[slot] = this.keys.add(key);
    this.nextId = Math.max(this.nextId, firstId + count);
  }

  #released({ firstNumber, check, entered, ids }: ReleasedEntry): void {
    // The preceding entries were trimmed or lost.
    if (firstNumber !== this.outbox.end.next) this.#skipTo({ next: firstNumber, check });
    for (const id of ids) {
      const slot = this.table.find(id);
      if (slot !== NO_SLOT) this.#release(slot);
      this.#stranded.delete(id);
    }
    this.outbox.push(ids);
    this.entered(Math.min(entered, this.#keepsFrom));
  }

  #skipTo(cursor: ScheduleCursor): void {
    const first = this.outbox.start.next;
    for (const [at, id] of this.outbox.takeBelow(Infinity).entries()) {
      if (this.table.find(id) !== NO_SLOT)
        this.#stranded.set(id, first + at < cursor.next ? first + at : Infinity);
    }
    this.outbox.restartAt(cursor);
  }

  #release(slot: number): void {
    const id = this.table.idAt(slot);
    this.debounces.remove(id);
    const delay = this.delays.find(id);
    if (delay !== NO_SLOT) this.delays.remove(delay);
    this.table.release(slot);
  }

  #remove(slot: number, removal: Removal): void {
    if (slot === NO_SLOT) return;
    this.#release(slot);
    const { table, keys } = this;
    const keySlot = table.keySlots[slot]!;
    if (keySlot !== NO_SLOT) {
      this.onKeyLeft(keys.at(keySlot), removal);
      keys.remove(keySlot);
    }
    this.liveBytes -= table.weights[slot]!;
    this.finishedBytes += table.weights[slot]!;
    table.remove(slot);
  }
}
