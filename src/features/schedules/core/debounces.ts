// The debounce keys of waiting records, stored off-heap. A key belongs to the newest record that has it, until that
// record is released or canceled.
import { grown, NO_SLOT, Slots } from './slots.ts';

/** What a schedule log stores about a debounced record. */
export interface Debounce {
  /** A 53-bit hash of the key and its scope. */
  readonly hash: number;
  /** 32 more bits of the hash, because a collision would replace a record of another key. */
  readonly check: number;
  /** When the first call of the burst was accepted, in Unix ms. */
  readonly firstAt: number;
  readonly caller: number;
  readonly sequence: number;
}

export interface DebouncedRecord extends Debounce {
  readonly id: number;
  /** The call was made no later than this, on the leader's monotonic clock. */
  readonly calledAtMs: number;
}

const [HASH, CHECK, FIRST_AT, CALLER, SEQUENCE, CALLED_AT, FIELDS] = [0, 1, 2, 3, 4, 5, 6];

export class Debounces {
  #rows = new Float64Array(0);
  #idsByHash = new Float64Array(0);
  readonly #ids = new Slots((capacity) => {
    this.#rows = grown(this.#rows, capacity * FIELDS);
  });
  readonly #hashes = new Slots((capacity) => {
    this.#idsByHash = grown(this.#idsByHash, capacity);
  });

  find(hash: number): DebouncedRecord | null {
    const slot = this.#hashes.find(hash);
    if (slot === NO_SLOT) return null;
    const id = this.#idsByHash[slot]!;
    const row = this.#rows.subarray(this.#ids.find(id) * FIELDS);
    return {
      id,
      hash,
      check: row[CHECK]!,
      firstAt: row[FIRST_AT]!,
      caller: row[CALLER]!,
      sequence: row[SEQUENCE]!,
      calledAtMs: row[CALLED_AT]!,
    };
  }

  /** A compaction can copy an older record behind a newer one, so the ids decide which record has the key. */
  add(id: number, { hash, check, firstAt, caller, sequence }: Debounce, calledAtMs: number): void {
    const other = this.find(hash);
    if (other !== null && other.id >= id) return;
    if (other !== null) this.remove(other.id);
    const [row, slot] = [this.#ids.add(id), this.#hashes.add(hash)];
    this.#rows.set([hash, check, firstAt, caller, sequence, calledAtMs], row * FIELDS);
    this.#idsByHash[slot] = id;
  }

  /** Records that the call was made before its record was stored. */
  backdate(id: number, calledAtMs: number): void {
    const row = this.#ids.find(id);
    if (row !== NO_SLOT) this.#rows[row * FIELDS + CALLED_AT] = calledAtMs;
  }

  remove(id: number): void {
    const row = this.#ids.find(id);
    if (row === NO_SLOT) return;
    this.#hashes.remove(this.#hashes.find(this.#rows[row * FIELDS + HASH]!));
    this.#ids.remove(row);
  }
}
