// The idempotency keys of one log, oldest first: a ring of rows off the heap, with a hash index. A row:
//
//   id16 digest  id16 fingerprint  u64 stored_at  u64 first  u32 count  u64 time
//
// Rows are numbered as they come, and each links to the row before it in its bucket. A link to a number below
// the oldest row ends the chain, so dropping rows costs nothing.
import { assert } from '../../../wire/assert.ts';
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { readU32, readU64, writeU32, writeU64 } from '../../../wire/bytes.ts';
import { DIGEST_SIZE, IDEMPOTENCY_KEYS_MAX } from '../../../wire/idempotency.ts';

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

export const ROW_SIZE = 60;
const AT_FINGERPRINT = 16;
const AT_STORED = 32;
const AT_FIRST = 40;
const AT_COUNT = 48;
const AT_TIME = 52;

const CAPACITY_MIN = 16;
const NUMBER_MAX = 0xffff_ffff;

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
  #ring: Buffer = Buffer.alloc(0);
  /**
   * `#newest` has the number of each bucket's newest row. `#before` has, by slot, the previous row in its
   * bucket.
   */
  #newest = new Uint32Array(0);
  #before = new Uint32Array(0);
  /** The number of the oldest row. Row `n` is in slot `(n - 1) % capacity`, and 0 means no row. */
  #oldest = 1;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** The newest row with this digest, as a copy. */
  find(digest: Buffer): StoredKey | null {
    if (this.#size === 0) return null;
    const ring = this.#ring;
    const prefix = readU32(digest, 0);
    for (
      let n = this.#newest[prefix % this.#capacity]!;
      n >= this.#oldest;
      n = this.#before[this.#slot(n)]!
    ) {
      const at = this.#slot(n) * ROW_SIZE;
      if (readU32(ring, at) !== prefix || digest.compare(ring, at, at + DIGEST_SIZE) !== 0) continue;
      return {
        digest,
        fingerprint: Buffer.from(ring.subarray(at + AT_FINGERPRINT, at + AT_STORED)),
        storedAt: readU64(ring, at + AT_STORED),
        first: readU64(ring, at + AT_FIRST),
        count: readU32(ring, at + AT_COUNT),
        time: readU64(ring, at + AT_TIME),
      };
    }
    return null;
  }

  /** Returns `storedAt` of the row that has `older` rows before it. */
  storedAt(older: number): number {
    return readU64(this.#ring, this.#slot(this.#oldest + older) * ROW_SIZE + AT_STORED);
  }

  add(row: Buffer): void {
    const size = this.#size;
    if (size === this.#capacity || this.#oldest + size === NUMBER_MAX) {
      this.#rebuild(this.#inOrder(), capacityFor(size));
    }
    const n = this.#oldest + this.#size++;
    this.#ring.set(row, this.#slot(n) * ROW_SIZE);
    this.#link(n);
  }

  dropOldest(count: number): void {
    this.#oldest += count;
    this.#size -= count;
    if (this.#capacity > CAPACITY_MIN && this.#size * 4 < this.#capacity) {
      this.#rebuild(this.#inOrder(), capacityFor(this.#size));
    }
  }

  /** Writes `u32 n` and the rows. */
  write(w: Writer): void {
    w.u32(this.#size);
    for (const part of this.#inOrder()) w.raw(part);
  }

  read(r: Reader): void {
    const size = r.u32('keys');
    const at = r.skip(size * ROW_SIZE, 'keys');
    this.#rebuild([r.buffer.subarray(at, at + size * ROW_SIZE)], size);
  }

  get #capacity(): number {
    return this.#before.length;
  }

  #slot(n: number): number {
    return (n - 1) % this.#capacity;
  }

  #link(n: number): void {
    const slot = this.#slot(n);
    const bucket = readU32(this.#ring, slot * ROW_SIZE) % this.#capacity;
    this.#before[slot] = this.#newest[bucket]!;
    this.#newest[bucket] = n;
  }

  /** Returns all rows as two views: the part up to the end of the ring, and the part that wraps around. */
  #inOrder(): Buffer[] {
    if (this.#size === 0) return [];
    const start = this.#slot(this.#oldest) * ROW_SIZE;
    const head = this.#ring.subarray(start, start + this.#size * ROW_SIZE);
    return [head, this.#ring.subarray(0, this.#size * ROW_SIZE - head.length)];
  }

  #rebuild(parts: readonly Buffer[], capacity: number): void {
    this.#ring = Buffer.alloc(capacity * ROW_SIZE);
    this.#newest = new Uint32Array(capacity);
    this.#before = new Uint32Array(capacity);
    let filled = 0;
    for (const part of parts) filled += part.copy(this.#ring, filled);
    this.#oldest = 1;
    this.#size = filled / ROW_SIZE;
    for (let n = 1; n <= this.#size; n++) this.#link(n);
  }
}

/** Returns twice the row count, capped at the most that a log needs. */
function capacityFor(size: number): number {
  const doubled = Math.max(CAPACITY_MIN, 2 * size);
  return size < IDEMPOTENCY_KEYS_MAX ? Math.min(doubled, IDEMPOTENCY_KEYS_MAX) : doubled;
}
