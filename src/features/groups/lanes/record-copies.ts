// Copies of selected records of a log in one buffer, and the node's cache of such buffers.
import type { Cache } from '../../../node/memory-budget.ts';
import type { StoredRecord } from '../../../replica/records/chunk.ts';
import { recordEnd } from '../../../replica/records/unpack.ts';

/** Each record follows its append time and term. */
const HEADER_SIZE = 16;
/** The offset and the position of a record. */
const INDEX_SIZE = 12;
export const COPY_OVERHEAD_SIZE = HEADER_SIZE + INDEX_SIZE;
const CACHE_BYTES_MAX = 32 * 1024 * 1024;

export class RecordCopies {
  readonly bytes: number;
  wasUsed = true;
  readonly #body: Buffer;
  readonly #offsets: Float64Array;
  readonly #starts: Uint32Array;
  #count = 0;
  #usedSize = 0;

  /** `bytes` includes COPY_OVERHEAD_SIZE for each record. */
  constructor(countMax: number, bytes: number) {
    this.bytes = bytes;
    this.#body = Buffer.allocUnsafeSlow(bytes - countMax * INDEX_SIZE);
    this.#offsets = new Float64Array(countMax);
    this.#starts = new Uint32Array(countMax);
  }

  /** Adds a readable record with a higher offset than all others. Returns false if it does not fit. */
  add(offset: number, record: StoredRecord): boolean {
    const body = this.#body;
    const start = this.#usedSize + HEADER_SIZE;
    if (start + record.end - record.start > body.length) return false;
    body.writeDoubleLE(record.appendTime, start - HEADER_SIZE);
    body.writeDoubleLE(record.term, start - HEADER_SIZE / 2);
    this.#usedSize = start + record.body.copy(body, start, record.start, record.end);
    this.#offsets[this.#count] = offset;
    this.#starts[this.#count++] = start;
    return true;
  }

  get(offset: number): StoredRecord | null {
    let low = 0;
    for (let high = this.#count; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#offsets[middle]! < offset) low = middle + 1;
      else high = middle;
    }
    if (low === this.#count || this.#offsets[low] !== offset) return null;
    this.wasUsed = true;
    const body = this.#body;
    const start = this.#starts[low]!;
    const appendTime = body.readDoubleLE(start - HEADER_SIZE);
    const term = body.readDoubleLE(start - HEADER_SIZE / 2);
    return { appendTime, term, body, start, end: recordEnd(body, start), fault: '' };
  }
}

export class CopyCache implements Cache {
  bytes = 0;
  readonly bytesMax = CACHE_BYTES_MAX;
  /** The oldest first. */
  readonly #byOwner = new Map<object, RecordCopies>();
  readonly #onGrowth: () => void;

  constructor(onGrowth: () => void) {
    this.#onGrowth = onGrowth;
  }

  get(owner: object): RecordCopies | undefined {
    return this.#byOwner.get(owner);
  }

  set(owner: object, copies: RecordCopies): void {
    this.delete(owner);
    this.#byOwner.set(owner, copies);
    this.bytes += copies.bytes;
    this.#onGrowth();
  }

  delete(owner: object): void {
    this.bytes -= this.get(owner)?.bytes ?? 0;
    this.#byOwner.delete(owner);
  }

  evictOne(): boolean {
    const [oldest] = this.#byOwner.keys();
    if (oldest !== undefined) this.delete(oldest);
    return oldest !== undefined;
  }

  sweep(): void {
    for (const [owner, copies] of this.#byOwner) {
      if (!copies.wasUsed) this.delete(owner);
      copies.wasUsed = false;
    }
  }
}
