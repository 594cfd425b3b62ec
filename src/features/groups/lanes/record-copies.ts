// Copies of the next records of a lane. When many lanes take turns at distant offsets, their batches do not fit the
// record cache, and each job would otherwise read a whole batch.
import type { Cache } from '../../../node/memory-budget.ts';
import type { Chunk, StoredRecord } from '../../../replica/records/chunk.ts';
import { recordEnd } from '../../../replica/records/unpack.ts';
import type { OffsetRanges } from './offset-ranges.ts';

/** The lanes of one group share this size. */
export const COPIES_SIZE_MAX = 8 * 1024 * 1024;
/** Each record follows its offset, append time and term. */
const HEADER_SIZE = 24;
/** The approximate heap size of a RecordCopies. */
const OVERHEAD_SIZE = 300;
const EVICTED = Buffer.alloc(0);

export interface RecordCopies {
  body: Buffer;
  /** The position of the first record that may still be needed. */
  position: number;
  wasUsed: boolean;
}

/** The copies of all groups on a node. */
export class CopyCache implements Cache {
  bytes = 0;
  readonly bytesMax = 4 * COPIES_SIZE_MAX;
  /** The oldest first. */
  readonly #all = new Set<RecordCopies>();
  readonly #onGrowth: () => void;

  constructor(onGrowth: () => void) {
    this.#onGrowth = onGrowth;
  }

  /** Copies the records after the first of `offsets` from the chunk of that first one. Returns null for none. */
  copy(chunk: Chunk, offsets: OffsetRanges, sizeMax: number): RecordCopies | null {
    const found: { offset: number; record: StoredRecord }[] = [];
    let size = 0;
    offsets.visitWhile((offset) => {
      if (offset === offsets.first) return true;
      if (offset >= chunk.end) return false;
      const record = chunk.at(offset);
      const grown = size + HEADER_SIZE + record.end - record.start;
      if (record.fault !== '' || grown > sizeMax) return false;
      size = grown;
      found.push({ offset, record });
      return true;
    });
    if (size === 0) return null;
    // A pooled buffer would keep its whole pool in memory.
    const body = Buffer.allocUnsafeSlow(size);
    let at = 0;
    for (const { offset, record } of found) {
      at = body.writeDoubleLE(offset, at);
      at = body.writeDoubleLE(record.appendTime, at);
      at = body.writeDoubleLE(record.term, at);
      at += record.body.copy(body, at, record.start, record.end);
    }
    const copies = { body, position: 0, wasUsed: true };
    this.#all.add(copies);
    this.bytes += OVERHEAD_SIZE + size;
    this.#onGrowth();
    return copies;
  }

  /** Returns a copied record, or null. Discards the records before it, and all copies once the last is returned. */
  get(copies: RecordCopies, offset: number): StoredRecord | null {
    const { body } = copies;
    let at = copies.position;
    while (at < body.length && body.readDoubleLE(at) < offset) at = recordEnd(body, at + HEADER_SIZE);
    if (at >= body.length || body.readDoubleLE(at) !== offset) {
      this.#evict(copies);
      return null;
    }
    const start = at + HEADER_SIZE;
    const end = recordEnd(body, start);
    copies.position = at;
    copies.wasUsed = true;
    if (end === body.length) this.#evict(copies);
    return {
      appendTime: body.readDoubleLE(at + 8),
      term: body.readDoubleLE(at + 16),
      body,
      start,
      end,
      fault: '',
    };
  }

  evictOne(): boolean {
    const [oldest] = this.#all;
    if (oldest !== undefined) this.#evict(oldest);
    return oldest !== undefined;
  }

  sweep(): void {
    for (const copies of this.#all) {
      if (!copies.wasUsed) this.#evict(copies);
      copies.wasUsed = false;
    }
  }

  #evict(copies: RecordCopies): void {
    if (this.#all.delete(copies)) this.bytes -= OVERHEAD_SIZE + copies.body.length;
    copies.body = EVICTED;
  }
}
