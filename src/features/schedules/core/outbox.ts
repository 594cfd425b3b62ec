// The released ids that are not known to be in the target, in the order of their numbers.
import type { ScheduleCursor } from '../../../replica/modules/schedules/schedule.ts';
import { assert } from '../../../wire/assert.ts';

const LOW = 0x1_0000_0000;

/**
 * Extends a 53-bit running hash of scheduled record ids. A count alone cannot identify the delivered records,
 * because a restored log may deliver other ids under the same sequence numbers.
 */
function hashed(check: number, ids: readonly number[], count: number): number {
  let low = check >>> 0;
  let high = Math.floor(check / LOW);
  for (let i = 0; i < count; i++) {
    const id = ids[i]!;
    const mixed = Math.imul(low ^ id, 0x9e3779b1) + high;
    low = Math.imul(mixed ^ (mixed >>> 15) ^ (id / LOW), 0x85ebca6b) >>> 0;
    high = (high + (Math.imul(low ^ (low >>> 13), 0xc2b2ae35) >>> 11) + 1) & 0x1f_ffff;
  }
  return high * LOW + low;
}

export class Outbox {
  /** The target's cursor before the first of `ids` (start) and after the last (end). */
  start: ScheduleCursor = { next: 0, check: 0 };
  end: ScheduleCursor = this.start;
  readonly ids: number[] = [];

  push(ids: readonly number[]): void {
    for (const id of ids) this.ids.push(id);
    this.end = { next: this.end.next + ids.length, check: hashed(this.end.check, ids, ids.length) };
  }

  /** Returns the target's cursor after it has received the first `count` ids. */
  cursorAfter(count: number): ScheduleCursor {
    assert(count <= this.ids.length, 'a cursor counts only released records');
    return { next: this.start.next + count, check: hashed(this.start.check, this.ids, count) };
  }

  /** Whether the cursor matches a target that has received a prefix, possibly empty, of exactly these ids. */
  leadsTo({ next, check }: ScheduleCursor): boolean {
    const count = next - this.start.next;
    return count >= 0 && count <= this.ids.length && this.cursorAfter(count).check === check;
  }

  /** Removes and returns the ids whose numbers are below `next`. */
  takeBelow(next: number): number[] {
    const count = Math.max(0, Math.min(next - this.start.next, this.ids.length));
    this.start = this.cursorAfter(count);
    return this.ids.splice(0, count);
  }

  /** Moves the outbox to `cursor`. The outbox must be empty. */
  restartAt(cursor: ScheduleCursor): void {
    assert(this.ids.length === 0, 'a record in the outbox keeps its number');
    this.start = cursor;
    this.end = cursor;
  }
}
