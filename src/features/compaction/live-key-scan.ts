// Finds the latest record of each key by reading the committed log up to its end. If the keys do not fit into the
// table, each round of reading covers one range of their hashes. If many rounds remain, the keys are first divided
// into partitions on disk, so that a round reads only its partition.
//
// Invariant: a record is reported as live unless it has no key, is a tombstone, or is followed by a committed record
// with the same key. In an ordered log, a key's latest tombstone is also live, and copies outside the map do not count.
import type { RecordOrder } from '../../replica/modules/kafka/record-order.ts';
import { recordEnd } from '../../replica/records/unpack.ts';
import { assert } from '../../wire/assert.ts';
import { appendTime, isCopy } from '../../wire/batch.ts';
import { BATCH_RECORDS_MAX } from '../../wire/limits.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { KeyHasher } from '../key-index/hash.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import { missingRecords } from '../key-index/search.ts';
import { type KeyEntry, KeySpill, PARTITIONS_MAX, SpillError } from './key-spill.ts';
import { type KeyRange, KeyTable } from './key-table.ts';
import type { Count } from './policy.ts';
import type { ScannedBatch } from './scan.ts';
import type { CompactionRun } from './run.ts';

const HASH_END = 2 ** 32;
/** The smallest table holds the longest key, even if the log is small because its batches are compressed. */
const TABLE_BYTES_MIN = 256 * 1024;
/** The size in the table of a key that so far has only a copy outside the map. No record is this small. */
const UNMAPPED = 1;
const NO_KEY: KeyRange = { buffer: Buffer.alloc(0), keyStart: 0, keyEnd: 0 };
/** Up to this many further rounds cost no more than writing partitions and reading them back. */
const REREADS_MAX = 2;
/** A partition is planned to be this much of a range that has fitted, because partitions vary in size. */
const PARTITION_FILL = 0.8;

/** Visits the log's keys, or those of a partition, in the log's order. It awaits `pause` after each window. */
type KeySource = (visit: (entry: KeyEntry) => void, pause: () => Promise<void>) => Promise<void>;

/** Ends the first read of a log whose keys have filled the table so early that further rounds would cost too much. */
class EarlyOverflow extends Error {
  /** The part of the log that has been read. */
  readonly share: number;

  constructor(share: number) {
    super('the keys do not fit into the table');
    this.share = share;
  }
}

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
  readonly #entry: KeyEntry = { key: NO_KEY, hash: 0, bit: 0, size: 0, yields: false };
  readonly #spills = new Set<KeySpill>();
  /** After a failure of a temporary file, the scan continues without new ones. */
  #maySpill = true;
  #hasOverflowed = false;
  readonly #emptyCount: Count;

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
    this.#emptyCount = { ...this.count };
  }

  /** Whether `run` has covered every hash. Until then, a live record may look like garbage. */
  get isComplete(): boolean {
    return this.#hashStart === HASH_END;
  }

  get memoryBytes(): number {
    let bytes = this.table.memoryBytes + this.#live.length;
    for (const spill of this.#spills) bytes += spill.memoryBytes;
    return bytes;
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
    try {
      await this.#cover(this.#readLog, HASH_END);
    } catch (error) {
      if (!(error instanceof EarlyOverflow)) throw error;
      await this.#tryPartitions(this.#readLog, HASH_END, error.share * HASH_END);
      await this.#cover(this.#readLog, HASH_END);
    }
  }

  /** Counts the keys with hashes from `#hashStart` up to `end`. Only a complete round advances `#hashStart`. */
  async #cover(source: KeySource, end: number): Promise<void> {
    const { table } = this;
    for (let width = end - this.#hashStart; this.#hashStart < end;) {
      this.#hashEnd = Math.min(end, this.#hashStart + width);
      await source(this.#setLatest, () => this.#run.pause());
      table.visitAll((bit, size) => this.#countLatest(bit, size));
      width = (this.#hashEnd - this.#hashStart) * (table.isHalfEmpty ? 2 : 1);
      this.#hashStart = this.#hashEnd;
      table.clear();
      if (this.#maySpill && end - this.#hashStart > REREADS_MAX * width)
        await this.#tryPartitions(source, end, width);
    }
  }

  /** After a failure of the temporary file, the remaining hashes are left to the caller. */
  async #tryPartitions(source: KeySource, end: number, fittingWidth: number): Promise<void> {
    this.table.clear();
    await this.#coverInPartitions(source, end, fittingWidth).catch(ignoreError(SpillError));
    this.#maySpill &&= this.#hashStart === end;
    this.table.clear();
  }

  /** `fittingWidth` is the size of a range of hashes whose keys have fitted into the table. */
  async #coverInPartitions(source: KeySource, end: number, fittingWidth: number): Promise<void> {
    const start = this.#hashStart;
    const width = Math.ceil(Math.max(fittingWidth * PARTITION_FILL, (end - start) / PARTITIONS_MAX));
    const count = Math.ceil((end - start) / width);
    const spill = new KeySpill(this.#run, count);
    const add = (entry: KeyEntry): void => {
      if (entry.hash >= start) spill.add(Math.floor((entry.hash - start) / width), entry);
    };
    this.#spills.add(spill);
    try {
      await spill.open();
      await source(add, () => spill.flush().then(() => this.#run.pause()));
      await spill.finish();
      for (let index = 0; index < count; index++) {
        const partition: KeySource = (visit, pause) => spill.read(index, visit, pause);
        await this.#cover(partition, Math.min(end, start + (index + 1) * width));
      }
    } finally {
      this.#spills.delete(spill);
      await spill.close();
    }
  }

  readonly #readLog: KeySource = async (visit, pause) => {
    const { end } = this.count;
    this.#blockEnd = 0;
    // Each read counts the whole log's sizes until a round is complete.
    if (this.#hashStart === 0) Object.assign(this.count, this.#emptyCount);
    for (const scan = this.#run.scanFrom(this.start); scan.offset < end;) {
      this.#run.requireLeading();
      await scan.step(end, (batch) => this.#add(batch, visit));
      await pause();
      if (this.#hasOverflowed || this.#hashEnd === HASH_END) continue;
      this.#hasOverflowed = true;
      const share = (scan.offset - this.start) / (end - this.start);
      if (share * (REREADS_MAX + 2) < 1) throw new EarlyOverflow(share);
    }
  };

  #add({ bytes, at, records, baseOffset }: ScannedBatch, visit: (entry: KeyEntry) => void): void {
    const block = this.order?.byStart.get(baseOffset);
    if (block !== undefined) this.#blockEnd = block.start + block.count;
    const isUnmapped =
      baseOffset >= this.#blockEnd && isCopy(bytes, at) && this.order?.isOrderedCopy(baseOffset);
    const entry = this.#entry;
    entry.yields = isUnmapped || (this.#prefersOriginals && isCopy(bytes, at));
    let tombstones = 0;
    for (let start = 0, offset = baseOffset; start < records.length; offset++) {
      const end = recordEnd(records, start);
      const record = keyedRecordAt(records, start);
      if (record !== null) {
        const isTombstone = record.valueStart < 0;
        if (isTombstone && !isUnmapped) tombstones++;
        entry.key = record;
        entry.hash = this.hashOf(record);
        entry.bit = offset - this.start;
        entry.size = isUnmapped ? UNMAPPED : isTombstone ? 0 : end - start;
        visit(entry);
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
  readonly #setLatest = ({ key, hash, bit, size, yields }: KeyEntry): void => {
    if (hash < this.#hashStart || (yields && this.table.has(hash, key))) return;
    while (hash < this.#hashEnd && !this.table.set(hash, key, bit, size)) {
      this.#hashEnd -= Math.ceil((this.#hashEnd - this.#hashStart) / 4);
      assert(this.#hashEnd > this.#hashStart, 'the keys of one hash fit into the table');
      this.table.keepBelow(this.#hashEnd);
    }
  };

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
