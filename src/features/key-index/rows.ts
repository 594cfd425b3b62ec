// The rows of the index, one per keyed record, in memory outside the JavaScript heap. A row has 24 bytes in the
// host's byte order:
//
//   u32 hash_high  u32 hash_low  f64 offset  u32 position  u32 size
//
// `position` and `size` locate the record's batch in its segment file.
import type { BatchPlace } from '../../segment/direct-reader.ts';
import type { KeyHash } from './hash.ts';

export const ROW_SIZE = 24;
const ROW_WORDS = ROW_SIZE / 4;

/** A record whose key has the wanted hash. Only the record itself tells whether it has the wanted key. */
export type Candidate = BatchPlace;

export class Rows {
  readonly bytes: Buffer;
  readonly words: Uint32Array;
  readonly #doubles: Float64Array;

  /** `bytes` must be aligned to 8 bytes. */
  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.words = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2);
    this.#doubles = new Float64Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 3);
  }

  high(row: number): number {
    return this.words[row * ROW_WORDS]!;
  }

  low(row: number): number {
    return this.words[row * ROW_WORDS + 1]!;
  }

  offset(row: number): number {
    return this.#doubles[row * 3 + 1]!;
  }

  hasHash(row: number, hash: KeyHash): boolean {
    return this.high(row) === hash.high && this.low(row) === hash.low;
  }

  candidate(row: number): Candidate {
    const at = row * ROW_WORDS;
    return { offset: this.offset(row), position: this.words[at + 4]!, size: this.words[at + 5]! };
  }

  set(row: number, hash: KeyHash, offset: number, position: number, size: number): void {
    const at = row * ROW_WORDS;
    this.words[at] = hash.high;
    this.words[at + 1] = hash.low;
    this.#doubles[row * 3 + 1] = offset;
    this.words[at + 4] = position;
    this.words[at + 5] = size;
  }

  copyRow(row: number, target: Rows, targetRow: number): void {
    const from = row * ROW_WORDS;
    const to = targetRow * ROW_WORDS;
    for (let i = 0; i < ROW_WORDS; i++) target.words[to + i] = this.words[from + i]!;
  }
}
