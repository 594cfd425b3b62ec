// The memory of a log's idempotency keys: rows off the heap, with a hash index. Rows are numbered in the order of their
// arrival, and each links to the row before it in its bucket. A link to a freed row ends the chain, so freeing rows
// costs nothing.
//
// The committed table, the leader's view and a running snapshot share these rows (key-rows.ts), because a million of
// them take 68 MB. A freed chunk is therefore never reused.
import { assert } from '../../../wire/assert.ts';
import { readU32, writeU32 } from '../../../wire/bytes.ts';
import { DIGEST_SIZE } from '../../../wire/idempotency.ts';

export const ROW_SIZE = 60;

/** A chunk has its rows, and then a u32 link for each. */
const CHUNK_ROWS = 128;
const AT_LINKS = CHUNK_ROWS * ROW_SIZE;
const LINK_SIZE = 4;
const LINK_MAX = 0xffff_ffff;
const BUCKETS_MIN = 16;

export class RowStore {
  /** The number of the oldest row that is stored. */
  #start = 0;
  /** The number that the next row gets. */
  end = 0;
  /** The first chunk contains row `#start`. */
  readonly #chunks: Buffer[] = [];
  /** The link to each bucket's newest row. The length is 0 or a power of two. */
  #buckets = new Uint32Array(0);
  /** A link is a row's number minus this. The link 0 therefore leads below every stored row. */
  #linkBase = -1;

  /** Returns a view of a row. */
  row(number: number): Buffer {
    const at = (number % CHUNK_ROWS) * ROW_SIZE;
    return this.#chunkOf(number).subarray(at, at + ROW_SIZE);
  }

  /** Returns the number of the newest row with this digest among the rows from `start` up to `end`, or null. */
  find(digest: Buffer, start: number, end: number): number | null {
    if (start === end) return null;
    const prefix = readU32(digest, 0);
    let number = this.#linkBase + this.#buckets[this.#bucketOf(prefix)]!;
    while (number >= start) {
      const chunk = this.#chunkOf(number);
      const at = (number % CHUNK_ROWS) * ROW_SIZE;
      const isMatch = readU32(chunk, at) === prefix && digest.compare(chunk, at, at + DIGEST_SIZE) === 0;
      if (isMatch && number < end) return number;
      number = this.#linkBase + readU32(chunk, linkAt(number));
    }
    return null;
  }

  /** Returns views of the rows from `start` up to `end`. */
  slices(start: number, end: number): Buffer[] {
    const slices: Buffer[] = [];
    for (let number = start; number < end;) {
      const slot = number % CHUNK_ROWS;
      const count = Math.min(CHUNK_ROWS - slot, end - number);
      slices.push(this.#chunkOf(number).subarray(slot * ROW_SIZE, (slot + count) * ROW_SIZE));
      number += count;
    }
    return slices;
  }

  /** Appends a copy of one or more rows. */
  append(rows: Buffer): void {
    const first = this.end;
    for (let at = 0; at < rows.length;) {
      if (this.#chunkIndexOf(this.end) === this.#chunks.length)
        this.#chunks.push(Buffer.alloc(AT_LINKS + CHUNK_ROWS * LINK_SIZE));
      const slot = this.end % CHUNK_ROWS;
      const size = Math.min((CHUNK_ROWS - slot) * ROW_SIZE, rows.length - at);
      at += rows.copy(this.#chunkOf(this.end), slot * ROW_SIZE, at, at + size);
      this.end += size / ROW_SIZE;
    }
    if (this.end - this.#start > this.#buckets.length || this.end - this.#linkBase > LINK_MAX)
      this.#reindex();
    else for (let number = first; number < this.end; number++) this.#link(number);
  }

  /** Removes the rows from `end` onward. */
  truncate(end: number): void {
    assert(end >= this.#start, 'a truncation does not reach the freed rows');
    for (; this.end > end; this.end--) {
      const number = this.end - 1;
      this.#buckets[this.#bucketOfRow(number)] = readU32(this.#chunkOf(number), linkAt(number));
    }
  }

  /** Frees the rows below `start`. */
  free(start: number): void {
    const chunks = this.#chunkIndexOf(start);
    if (chunks > 0) this.#chunks.splice(0, chunks);
    this.#start = start;
    if (this.#buckets.length > BUCKETS_MIN && (this.end - start) * 8 < this.#buckets.length) this.#reindex();
  }

  #chunkIndexOf(number: number): number {
    return Math.floor(number / CHUNK_ROWS) - Math.floor(this.#start / CHUNK_ROWS);
  }

  #chunkOf(number: number): Buffer {
    return this.#chunks[this.#chunkIndexOf(number)]!;
  }

  #bucketOf(prefix: number): number {
    return prefix & (this.#buckets.length - 1);
  }

  #bucketOfRow(number: number): number {
    return this.#bucketOf(readU32(this.#chunkOf(number), (number % CHUNK_ROWS) * ROW_SIZE));
  }

  #link(number: number): void {
    const bucket = this.#bucketOfRow(number);
    writeU32(this.#chunkOf(number), linkAt(number), this.#buckets[bucket]!);
    this.#buckets[bucket] = number - this.#linkBase;
  }

  #reindex(): void {
    const size = Math.max(BUCKETS_MIN, this.end - this.#start);
    this.#buckets = new Uint32Array(1 << (32 - Math.clz32(size - 1)));
    this.#linkBase = this.#start - 1;
    for (let number = this.#start; number < this.end; number++) this.#link(number);
  }
}

function linkAt(number: number): number {
  return AT_LINKS + (number % CHUNK_ROWS) * LINK_SIZE;
}
