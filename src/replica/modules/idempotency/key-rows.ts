// The idempotency keys of one log, oldest first, as a range of the rows in a store (row-store.ts). A row:
//
//   id16 digest  id16 fingerprint  u64 stored_at  u64 first  u32 count  u64 time
//
// The leader's view is a second range of the same store. It adds each row first, and the committed table then finds
// that row already there.
//
// Invariant: no row below the committed table's end changes, so a snapshot can write those rows without a copy.
import { assert } from '../../../wire/assert.ts';
import type { Reader } from '../../../wire/bytes.ts';
import { readU32, readU64, writeU32, writeU64 } from '../../../wire/bytes.ts';
import { DIGEST_SIZE } from '../../../wire/idempotency.ts';
import { ROW_SIZE, RowStore } from './row-store.ts';

/**
 * The response to the original request. For an append: the first offset, the record count and the append
 * time.
 */
export interface FirstAnswer {
  readonly first: number;
  readonly count: number;
  readonly time: number;
}

export interface StoredKey extends FirstAnswer {
  readonly digest: Buffer;
  readonly fingerprint: Buffer;
  /** When the key's window began, in Unix ms by the leader's clock. */
  readonly storedAt: number;
}

const AT_FINGERPRINT = 16;
const AT_STORED = 32;
const AT_FIRST = 40;
const AT_COUNT = 48;
const AT_TIME = 52;

export function rowOf(key: StoredKey): Buffer {
  const row = Buffer.allocUnsafe(ROW_SIZE);
  assert(
    key.digest.length === DIGEST_SIZE && key.fingerprint.length === DIGEST_SIZE,
    'a row has two digests',
  );
  row.set(key.digest);
  row.set(key.fingerprint, AT_FINGERPRINT);
  writeU64(row, AT_STORED, key.storedAt);
  writeU64(row, AT_FIRST, key.first);
  writeU32(row, AT_COUNT, key.count);
  writeU64(row, AT_TIME, key.time);
  return row;
}

export class KeyRows {
  #store = new RowStore();
  /** The committed table, if this is a leader's view of it. */
  #committed: KeyRows | null = null;
  #start = 0;
  #end = 0;

  get size(): number {
    return this.#end - this.#start;
  }

  /**
   * Returns a view that can run ahead of this table. It replaces any earlier view, and stays valid while this table
   * receives only changes that the view has received before.
   */
  fork(): KeyRows {
    this.#store.truncate(this.#end);
    const view = new KeyRows();
    view.#store = this.#store;
    view.#committed = this;
    view.#start = this.#start;
    view.#end = this.#end;
    return view;
  }

  /** The newest row with this digest, as a copy. */
  find(digest: Buffer): StoredKey | null {
    this.#assertCurrent();
    const number = this.#store.find(digest, this.#start, this.#end);
    if (number === null) return null;
    const row = this.#store.row(number);
    return {
      digest,
      fingerprint: Buffer.from(row.subarray(AT_FINGERPRINT, AT_STORED)),
      storedAt: readU64(row, AT_STORED),
      first: readU64(row, AT_FIRST),
      count: readU32(row, AT_COUNT),
      time: readU64(row, AT_TIME),
    };
  }

  /** A copy of the newest row, or no bytes if the table is empty. */
  get newest(): Buffer {
    return Buffer.concat(this.slices(Math.max(0, this.size - 1)));
  }

  /** Counts the rows up to and including this one. Returns 0 if the table does not have it. */
  countThrough(row: Buffer): number {
    if (row.length !== ROW_SIZE) return 0;
    const digest = row.subarray(0, DIGEST_SIZE);
    let number: number | null = this.#end;
    do number = this.#store.find(digest, this.#start, number);
    while (number !== null && !row.equals(this.#store.row(number)));
    return number === null ? 0 : number + 1 - this.#start;
  }

  /** Returns `storedAt` of the row that has `older` rows before it. */
  storedAt(older: number): number {
    return readU64(this.#store.row(this.#start + older), AT_STORED);
  }

  add(row: Buffer): void {
    this.#assertCurrent();
    const store = this.#store;
    const number = this.#end++;
    if (number < store.end && row.equals(store.row(number))) return;
    // Any rows from here on belong to a leader whose entries were not committed.
    store.truncate(number);
    store.append(row);
  }

  dropOldest(count: number): void {
    this.#start += count;
    if (this.#committed === null) this.#store.free(this.#start);
  }

  /** Returns views of the rows, oldest first. Later changes do not affect the views of a committed table. */
  slices(from = 0, to = this.size): Buffer[] {
    return this.#store.slices(this.#start + from, this.#start + to);
  }

  /** Fills a new table from `u32 n` and the rows. */
  read(r: Reader): void {
    this.#end = r.u32('keys');
    const at = r.skip(this.#end * ROW_SIZE, 'keys');
    this.#store.append(r.buffer.subarray(at, at + this.#end * ROW_SIZE));
  }

  #assertCurrent(): void {
    const committed = this.#committed;
    if (committed === null) return;
    const isAhead = this.#start >= committed.#start && this.#end >= committed.#end;
    assert(
      isAhead && this.#end === this.#store.end,
      "the leader's view of the keys is ahead of the committed table",
    );
  }
}
