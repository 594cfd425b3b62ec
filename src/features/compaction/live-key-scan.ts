// Finds the latest record of each key by reading the committed log up to its end. If the keys do not fit into the
// table, each round of reading covers one range of their hashes.
//
// Invariant: a record is reported as live unless it has no key, is a tombstone, or is followed by a committed record
// with the same key. In an ordered log, a key's latest tombstone is also live, and copies outside the map do not count.
import type { RecordOrder } from '../../replica/modules/kafka/record-order.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import { assert } from '../../wire/assert.ts';
import { appendTime, isCopy } from '../../wire/batch.ts';
import { BATCH_RECORDS_MAX } from '../../wire/limits.ts';
import type { KeyHasher } from '../key-index/hash.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import { missingRecords } from '../key-index/search.ts';
import { type KeyRange, KeyTable } from './key-table.ts';
import type { Count } from './policy.ts';
import type { ScannedBatch } from './scan.ts';
import type { CompactionRun } from './run.ts';

const HASH_END = 2 ** 32;
/** The smallest table holds the longest key, even if the log is small because its batches are compressed. */
const TABLE_BYTES_MIN = 256 * 1024;
/** The size in the table of a key that so far has only a copy outside the map. No record is this small. */
const UNMAPPED = 1;

export interface ScanRange {
  /** The start of a batch. No earlier record may be live. */
  readonly start: number;
  /** The records below this offset are also counted separately, as expired. */
  readonly expiredEnd: number;
  /** `isLive` covers the records below this offset, which must be the end of a batch. */
  readonly markedEnd: number;
  /** The leader's map, if the log keeps the order of its records. */
  readonly order?: RecordOrder | null;
  /** A copy is live only if no earlier record in the range has its key. */
  readonly prefersOriginals?: boolean;
}

export class LiveKeyScan {
  readonly start: number;
  /** A pass covers the batches that begin below this offset. */
  readonly passEnd: number;
  /** `isLive` covers the batches and blocks that begin below this offset. A pass may absorb blocks after its end. */
  readonly markedEnd: number;
  readonly order: RecordOrder | null;
  readonly count: Count;
  /** The table is empty after `run`, and a pass uses it again. */
  readonly table: KeyTable;
  readonly #run: CompactionRun;
  readonly #hasher: KeyHasher;
  readonly #prefersOriginals: boolean;
  /** One bit for each record from `start` on. */
  readonly #live: Uint8Array;
  /** The range of hashes that the current round covers. */
  #hashStart = 0;
  #hashEnd = HASH_END;
  /** The end of the latest block that the current round has reached. */
  #blockEnd = 0;

  /** Every entry of the log must be committed up to its last trim. */
  constructor(
    run: CompactionRun,
    hasher: KeyHasher,
    { start, expiredEnd, markedEnd, order = null, prefersOriginals = false }: ScanRange,
  ) {
    const { replica, limits } = run;
    const { committedEnd: end, log } = replica;
    this.#run = run;
    this.#hasher = hasher;
    this.#prefersOriginals = prefersOriginals;
    this.start = start;
    this.passEnd = Math.min(markedEnd, start + limits.passRecordsMax);
    this.order = order;
    this.markedEnd = order === null ? this.passEnd : Math.min(end, start + limits.passRecordsMax);
    const bits = Math.min(order === null ? markedEnd : end, this.markedEnd + BATCH_RECORDS_MAX) - start;
    this.#live = new Uint8Array(Math.ceil(bits / 8));
    const tableBytes = Math.max(TABLE_BYTES_MIN, KeyTable.sizeFor(end - start, log.sizeBytes));
    this.table = new KeyTable(Math.min(limits.tableBytes, tableBytes));
    this.count = {
      end,
      expiredEnd,
      bytes: 0,
      liveKeys: 0,
      liveBytes: 0,
      expiredBytes: 0,
      expiredLiveBytes: 0,
      expiredTombstones: 0,
      firstTombstoneMs: 0,
      hasExpiredOriginals: false,
    };
  }

  /** Whether `run` has covered every hash. Until then, a live record may look like garbage. */
  get isComplete(): boolean {
    return this.#hashStart === HASH_END;
  }

  get memoryBytes(): number {
    return this.table.memoryBytes + this.#live.length;
  }

  hashOf({ buffer, keyStart, keyEnd }: KeyRange): number {
    this.#hasher.compute(buffer, keyStart, keyEnd);
    return this.#hasher.high;
  }

  /** Whether a record of a batch that begins below `markedEnd` was its key's latest. */
  isLive(offset: number): boolean {
    const bit = offset - this.start;
    assert(bit >= 0 && bit < 8 * this.#live.length, 'the scan has marked whether the record is live');
    return (this.#live[bit >>> 3]! & (1 << (bit & 7))) !== 0;
  }

  async run(): Promise<void> {
    const { table, count } = this;
    while (!this.isComplete) {
      this.#blockEnd = 0;
      const scan = this.#run.scanFrom(this.start);
      while (scan.offset < count.end) await this.#run.step(scan, count.end, (batch) => this.#add(batch));
      table.visitAll((offset, size) => this.#countLatest(offset, size));
      const width = (this.#hashEnd - this.#hashStart) * (table.isHalfEmpty ? 2 : 1);
      this.#hashStart = this.#hashEnd;
      this.#hashEnd = Math.min(HASH_END, this.#hashEnd + width);
      table.clear();
    }
  }

  #add({ bytes, at, records, baseOffset }: ScannedBatch): void {
    const block = this.order?.byStart.get(baseOffset);
    if (block !== undefined) this.#blockEnd = block.start + block.count;
    const isUnmapped =
      baseOffset >= this.#blockEnd && isCopy(bytes, at) && this.order?.isOrderedCopy(baseOffset);
    const yields = this.#prefersOriginals && isCopy(bytes, at);
    let tombstones = 0;
    for (let start = 0, offset = baseOffset; start < records.length; offset++) {
      const end = recordEnd(records, start);
      const record = keyedRecordAt(records, start);
      if (record !== null && isUnmapped) {
        if (!this.table.has(this.hashOf(record), record)) this.#setLatest(record, offset, UNMAPPED);
      } else if (record !== null && !(yields && this.table.has(this.hashOf(record), record))) {
        const isTombstone = record.valueStart < 0;
        if (isTombstone) tombstones++;
        this.#setLatest(record, offset, isTombstone ? 0 : end - start);
      }
      start = end;
    }
    if (this.#hashStart > 0) return;
    const { count } = this;
    count.bytes += records.length;
    if (baseOffset >= count.expiredEnd) return;
    count.expiredBytes += records.length;
    count.expiredTombstones += tombstones;
    if (tombstones > 0) count.firstTombstoneMs ||= appendTime(bytes, at);
    count.hasExpiredOriginals ||= !isCopy(bytes, at);
  }

  /** When the table is full, the round leaves the last quarter of its hashes to later rounds. */
  #setLatest(key: KeyRange, offset: number, size: number): void {
    const hash = this.hashOf(key);
    if (hash < this.#hashStart) return;
    while (hash < this.#hashEnd && !this.table.set(hash, key, offset - this.start, size)) {
      this.#hashEnd -= Math.ceil((this.#hashEnd - this.#hashStart) / 4);
      assert(this.#hashEnd > this.#hashStart, 'the keys of one hash fit into the table');
      this.table.keepBelow(this.#hashEnd);
    }
  }

  /** `bit` is the record's distance from `start`. A tombstone has the size 0. */
  #countLatest(bit: number, size: number): void {
    const { count } = this;
    // Only damage can remove a key from the map. A pass would then delete its last value.
    if (size === UNMAPPED)
      throw missingRecords(this.start + bit, this.start + bit + 1, 'the block map lacks this key');
    const isKept = size > 0 || this.order !== null;
    if (isKept && bit < 8 * this.#live.length) this.#live[bit >>> 3]! |= 1 << (bit & 7);
    if (size === 0) return;
    count.liveKeys++;
    count.liveBytes += size;
    if (this.start + bit < count.expiredEnd) count.expiredLiveBytes += size;
  }
}
