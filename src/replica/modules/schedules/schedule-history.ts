// The state modules that remember what became of scheduled records. A target's history has the ids that were
// appended, with their offsets. A schedule log's history has the ids that were canceled. Neither module sees a
// clock or knows a limit: each change says how many of the oldest runs to drop.
//
//   change    u32 dropped  u64 time  u64 offset or NONE  list of { u64 first_id  u32 count }
//   snapshot  u32 n  n × { u64 first_id  u32 count  u64 offset or NONE  u64 time }, oldest first
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { list, struct, u32, u64, u64OrNone, type Values } from '../../../wire/layout.ts';
import { NONE } from '../../../wire/limits.ts';
import { StateError } from '../../control.ts';
import { type KeyChange, KEYS, type KeyTable } from '../idempotency/keys.ts';
import type { ModuleState, StateModule } from '../module.ts';

/** Consecutive ids. */
export const idRun = struct({ firstId: u64, count: u32 });
export type IdRun = Values<typeof idRun>;

/** The records of `runs` have consecutive offsets from `offset`, which is NONE if they were canceled. */
const historyChange = struct({ dropped: u32, time: u64, offset: u64OrNone, runs: list(idRun) });
export type HistoryChange = Values<typeof historyChange>;

const [FIRST_ID, COUNT, OFFSET, TIME, FIELDS] = [0, 1, 2, 3, 4];
const CAPACITY_MIN = 16;

export class ScheduleHistory implements ModuleState<HistoryChange> {
  #rows = new Float64Array(0);
  /** The rows in use are at the indexes from `#start` to `#end`. */
  #start = 0;
  #end = 0;

  get size(): number {
    return (this.#end - this.#start) / FIELDS;
  }

  get isEmpty(): boolean {
    return this.size === 0;
  }

  /** Returns when a run was recorded. The oldest run is number 0. */
  timeOf(run: number): number {
    return this.#rows[this.#start + run * FIELDS + TIME]!;
  }

  /** Returns the record's offset, NONE if it was canceled, or null. The search starts at the newest run. */
  find(id: number): number | null {
    const rows = this.#rows;
    for (let at = this.#end - FIELDS; at >= this.#start; at -= FIELDS) {
      const place = id - rows[at + FIRST_ID]!;
      if (place < 0 || place >= rows[at + COUNT]!) continue;
      return rows[at + OFFSET] === NONE ? NONE : rows[at + OFFSET]! + place;
    }
    return null;
  }

  /** Counts the ids of `run` that are in the history. */
  countOf({ firstId, count }: IdRun): number {
    const rows = this.#rows;
    let found = 0;
    for (let at = this.#start; at < this.#end; at += FIELDS) {
      const first = rows[at + FIRST_ID]!;
      found += Math.max(0, Math.min(firstId + count, first + rows[at + COUNT]!) - Math.max(firstId, first));
    }
    return found;
  }

  /** Returns those of `ids` that are in the history. It scans the history only once. */
  intersect(ids: readonly number[]): Set<number> {
    const rows = this.#rows;
    const sorted = Float64Array.from(ids).sort();
    const found = new Set<number>();
    for (let at = this.#start; at < this.#end; at += FIELDS) {
      const first = rows[at + FIRST_ID]!;
      let low = 0;
      for (let high = sorted.length; low < high;) {
        const middle = (low + high) >>> 1;
        if (sorted[middle]! < first) low = middle + 1;
        else high = middle;
      }
      for (; low < sorted.length && sorted[low]! < first + rows[at + COUNT]!; low++) found.add(sorted[low]!);
    }
    return found;
  }

  /** Forgets the records that were appended at `offset` or later. A run never spans two batches. */
  truncate(offset: number): void {
    while (this.size > 0 && this.#rows[this.#end - FIELDS + OFFSET]! >= offset) this.#end -= FIELDS;
  }

  apply({ dropped, time, offset, runs }: HistoryChange): void {
    if (dropped > this.size)
      throw new StateError('BAD_ENTRY', 'it drops more scheduled ids than the log has');
    this.#start += dropped * FIELDS;
    let next = offset;
    for (const { firstId, count } of runs) {
      this.#push(firstId, count, next, time);
      if (next !== NONE) next += count;
    }
  }

  write(w: Writer): void {
    const rows = this.#rows;
    w.u32(this.size);
    for (let at = this.#start; at < this.#end; at += FIELDS) {
      w.u64(rows[at + FIRST_ID]!);
      w.u32(rows[at + COUNT]!);
      w.u64(rows[at + OFFSET]!);
      w.u64(rows[at + TIME]!);
    }
  }

  read(r: Reader): void {
    for (let left = r.u32('runs'); left > 0; left--) {
      this.#push(r.u64('first_id'), r.u32('count'), r.u64OrNone('offset'), r.u64('time'));
    }
  }

  #push(firstId: number, count: number, offset: number, time: number): void {
    if (this.#end === this.#rows.length) {
      const used = this.#rows.subarray(this.#start, this.#end);
      this.#rows = new Float64Array(Math.max(CAPACITY_MIN, Math.ceil(1.25 * this.size)) * FIELDS);
      this.#rows.set(used);
      [this.#start, this.#end] = [0, used.length];
    }
    this.#rows.set([firstId, count, offset, time], this.#end);
    this.#end += FIELDS;
  }
}

export const SCHEDULE_HISTORY: StateModule<ScheduleHistory, HistoryChange> = {
  id: 11,
  activeVersion: 4,
  codec: historyChange,
  create: (): ScheduleHistory => new ScheduleHistory(),
};

/** The keys of records that were canceled before their due time. The table's window is not used. */
export const CANCELED_KEYS: StateModule<KeyTable, KeyChange> = { ...KEYS, id: 12, activeVersion: 4 };
