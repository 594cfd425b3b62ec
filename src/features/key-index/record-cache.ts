// The committed records of one log that reads by key have recently loaded from disk. It keeps single records,
// because the rest of a batch usually belongs to other keys.
import type { SegmentedLog } from '../../segment/log.ts';
import { readU64, writeU64 } from '../../wire/bytes.ts';
import type { KeyedRecord } from '../../wire/keys.ts';
import type { CacheEntries, ChunkCache } from './cache.ts';

/** u64 append_time, u64 term, u8 is_copy. */
const HEAD_SIZE = 17;
const RECORD_SIZE_MAX = 16 * 1024;

export class RecordCache {
  readonly #cache: ChunkCache;
  readonly #log: SegmentedLog;
  readonly #byOffset: CacheEntries = new Map();
  #generation: number;

  constructor(cache: ChunkCache, log: SegmentedLog) {
    this.#cache = cache;
    this.#log = log;
    this.#generation = log.generation;
  }

  /** Returns a copy. */
  get(offset: number): KeyedRecord | null {
    const value = this.#cache.get(this.#entries(), offset);
    if (value === null) return null;
    const record = Buffer.allocUnsafe(value.length - HEAD_SIZE);
    value.copy(record, 0, HEAD_SIZE);
    return {
      offset,
      appendTime: readU64(value, 0),
      term: readU64(value, 8),
      record,
      isCopy: value[16] === 1,
    };
  }

  add({ offset, appendTime, term, record, isCopy }: KeyedRecord): void {
    if (record.length > RECORD_SIZE_MAX) return;
    const value = this.#cache.add(this.#entries(), offset, HEAD_SIZE + record.length);
    if (value === null) return;
    writeU64(value, 0, appendTime);
    writeU64(value, 8, term);
    value[16] = isCopy === true ? 1 : 0;
    value.set(record, HEAD_SIZE);
  }

  /** After a forced recovery, a truncation can replace even committed records. */
  #entries(): CacheEntries {
    if (this.#generation !== this.#log.generation) this.#byOffset.clear();
    this.#generation = this.#log.generation;
    return this.#byOffset;
  }
}
