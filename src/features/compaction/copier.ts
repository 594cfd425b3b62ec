// Appends copies of the records that a LiveKeyScan found to be live, unless their key has changed since.
//
// Invariant: a copy is appended in the same turn in which its key was found to have no later record up to the end of
// the log, including uncommitted records. Otherwise a copy could revive an older value.
import { RoomFor } from '../../replica/context.ts';
import { readCachedData } from '../../replica/read.ts';
import { defaultClientTime, recordEnd } from '../../replica/records/unpack.ts';
import { assert } from '../../wire/assert.ts';
import {
  BatchBuilder,
  baseOffset,
  batchCompression,
  batchCount,
  batchSize,
  COPY_BATCH,
  isCopy,
} from '../../wire/batch.ts';
import { Writer } from '../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX } from '../../wire/limits.ts';
import { Compression } from '../../wire/ops.ts';
import { keyedRecordAt } from '../key-index/records.ts';
import { IndexNotReadyError, KeySearch } from '../key-index/search.ts';
import type { LogScan, ScannedBatch } from './scan.ts';
import type { LiveKeyScan } from './live-key-scan.ts';
import type { CompactionRun } from './run.ts';

/** A read by key verifies a whole batch, so copies go into small batches. */
const COPY_BATCH_SIZE = 32 * 1024;
/** Trimmed segments are deleted in the background, so a pass on a full disk waits this long for their space. */
const ROOM_WAIT_MS = 10_000;

/** A record that waits to be copied. */
interface Candidate {
  /** Its position in the copier's buffer. */
  readonly start: number;
  /** Its key has no later record below this offset. */
  searchedTo: number;
}

export class Copier {
  /** The number of records that were copied. */
  count = 0;
  readonly #run: CompactionRun;
  readonly #liveKeys: LiveKeyScan;
  readonly #records = new Writer();
  readonly #builder = new BatchBuilder();
  /** Reads the records that were appended after the scan for live keys, and puts their keys into its table. */
  readonly #changes: LogScan;
  /** The table has every key that has changed below this offset. The key index covers the rest of the log. */
  #knownEnd: number;
  #isTableFull = false;
  #isFlushing = false;

  constructor(run: CompactionRun, liveKeys: LiveKeyScan) {
    assert(liveKeys.isComplete, 'the scan for live keys is complete');
    // A key in the table counts as changed, and gets no copy.
    assert(liveKeys.table.isEmpty, 'the table of changed keys is empty');
    this.#run = run;
    this.#liveKeys = liveKeys;
    this.#knownEnd = liveKeys.count.end;
    this.#changes = run.scanFrom(liveKeys.count.end);
  }

  get pendingBytes(): number {
    return this.#records.length;
  }

  /** Queues the record at records[start, end). A copy keeps the original's time in its `client_time`. */
  add(records: Buffer, start: number, end: number, appendTime: number): void {
    assert(!this.#isFlushing, 'no record is queued during a flush, which would drop it');
    const at = this.#records.reserve(end - start);
    const { buffer } = this.#records;
    records.copy(buffer, at, start, end);
    defaultClientTime(buffer, at, appendTime);
  }

  /** Resolves once each queued record has a committed copy, or a later record with its key is in the log. */
  async flush(): Promise<void> {
    if (this.pendingBytes === 0) return;
    assert(!this.#isFlushing, 'one flush runs at a time');
    this.#isFlushing = true;
    await this.#readChanges();
    let candidates = this.#unchanged(this.#queued());
    while (candidates.length > 0) {
      await this.#awaitRoom(this.pendingBytes);
      if (!this.#isIndexCurrent()) {
        await this.#awaitIndex();
        continue;
      }
      const end = this.#run.replica.overlay.nextOffset;
      const { absent, doubtful } = this.#searchMemory(candidates, end);
      // The candidates have different keys, so the copies of this turn cannot supersede one of them.
      this.append(absent);
      await this.#run.committed();
      candidates = await this.#withoutSuccessor(doubtful, end);
    }
    this.#records.length = 0;
    this.#isFlushing = false;
  }

  /**
   * Like `flush`, but calls `write` once, with the positions of the records whose key has not changed. `write` must
   * append those before it returns, and may write `bytes` in total.
   */
  async flushTogether(bytes: number, write: (unchanged: ReadonlySet<number>) => void): Promise<void> {
    const { replica } = this.#run;
    for (let candidates = this.#queued(); ;) {
      if (bytes > 0) await this.#awaitRoom(bytes);
      const { commitIndex } = replica;
      await this.#readChanges();
      if (!this.#isIndexCurrent()) {
        await this.#awaitIndex();
        continue;
      }
      this.#noteCachedChanges(commitIndex + 1);
      const end = replica.overlay.nextOffset;
      const { absent, doubtful } = this.#searchMemory(this.#unchanged(candidates), end);
      if (doubtful.length === 0) write(new Set(absent.map(({ start }) => start)));
      await this.#run.committed();
      if (doubtful.length === 0) break;
      candidates = absent.concat(await this.#withoutSuccessor(doubtful, end));
    }
    this.#records.length = 0;
  }

  /** Appends the queued records at these positions. Their keys must have been found unchanged in this turn. */
  append(positions: readonly { readonly start: number }[]): void {
    const records = this.#records.view();
    for (const { start } of positions) {
      const size = recordEnd(records, start) - start;
      requireFits(size);
      if (this.#builder.size + size > COPY_BATCH_SIZE) this.#appendBatch();
      this.#builder.addEncoded(records, start, start + size);
    }
    this.#appendBatch();
  }

  /** Reads the newest records without waiting. In a busy log, some key of a block would change during every wait. */
  #noteCachedChanges(fromIndex: number): void {
    const { log } = this.#run.replica;
    for (const bytes of readCachedData(log, fromIndex, Infinity, log.lastIndex)?.buffers ?? []) {
      for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) {
        const base = baseOffset(bytes, at);
        if (base !== this.#knownEnd || batchCompression(bytes, at) !== Compression.NONE) continue;
        const records = bytes.subarray(at + BATCH_HEADER_SIZE, at + batchSize(bytes, at));
        this.#noteChanges({ bytes, at, records, baseOffset: base, nextOffset: base + batchCount(bytes, at) });
      }
    }
  }

  async #readChanges(): Promise<void> {
    const end = this.#run.replica.committedEnd;
    while (!this.#isTableFull && this.#changes.offset < end) {
      await this.#run.step(this.#changes, end, (batch) => this.#noteChanges(batch));
    }
  }

  #noteChanges({ bytes, at, records, nextOffset }: ScannedBatch): void {
    const liveKeys = this.#liveKeys;
    const end = isCopy(bytes, at) ? 0 : records.length;
    for (let start = 0; start < end && !this.#isTableFull; start = recordEnd(records, start)) {
      const key = keyedRecordAt(records, start);
      if (key !== null) this.#isTableFull = !liveKeys.table.set(liveKeys.hashOf(key), key, 0, 0);
    }
    if (!this.#isTableFull) this.#knownEnd = Math.max(this.#knownEnd, nextOffset);
  }

  #queued(): Candidate[] {
    const records = this.#records.view();
    const candidates: Candidate[] = [];
    for (let start = 0; start < records.length; start = recordEnd(records, start))
      candidates.push({ start, searchedTo: 0 });
    return candidates;
  }

  #unchanged(candidates: readonly Candidate[]): Candidate[] {
    const liveKeys = this.#liveKeys;
    const records = this.#records.view();
    for (const candidate of candidates) candidate.searchedTo = Math.max(candidate.searchedTo, this.#knownEnd);
    return candidates.filter(({ start }) => {
      const key = liveKeys.table.isEmpty ? null : keyedRecordAt(records, start);
      return key === null || !liveKeys.table.has(liveKeys.hashOf(key), key);
    });
  }

  /** `absent` has the candidates for which memory alone rules out a later record below `end`. */
  #searchMemory(candidates: readonly Candidate[], end: number): Record<'absent' | 'doubtful', Candidate[]> {
    const { replica, index } = this.#run;
    assert(end === replica.overlay.nextOffset, 'the search for later records reaches the end of the log');
    assert(index.endOffset >= end, 'the key index covers the uncommitted records');
    const absent: Candidate[] = [];
    const doubtful: Candidate[] = [];
    for (const candidate of candidates) {
      const { searchedTo } = candidate;
      if (searchedTo < end) candidate.searchedTo = this.#searchFor(candidate).absentUntil(searchedTo, end);
      if (candidate.searchedTo < end) doubtful.push(candidate);
      else absent.push(candidate);
    }
    return { absent, doubtful };
  }

  #appendBatch(): void {
    const run = this.#run;
    if (this.#builder.count === 0) return;
    run.requireLeading();
    this.count += this.#builder.count;
    const batch = this.#builder.finish(COPY_BATCH);
    run.replica.append(batch, 0, batch.length, run.replica.nextAppendTime, batch.length);
    run.copiedBytes += batch.length;
  }

  /** Returns the candidates whose key has no later record below `end`, and those that must be searched again. */
  async #withoutSuccessor(candidates: readonly Candidate[], end: number): Promise<Candidate[]> {
    const remaining: Candidate[] = [];
    for (const candidate of candidates) {
      try {
        if ((await this.#searchFor(candidate).first(candidate.searchedTo, end)) !== null) continue;
        candidate.searchedTo = end;
      } catch (error) {
        if (!(error instanceof IndexNotReadyError)) throw error;
      }
      remaining.push(candidate);
    }
    this.#run.requireLeading();
    return remaining;
  }

  #searchFor({ start }: Candidate): KeySearch {
    const { index } = this.#run;
    if (index.parts === null) throw new IndexNotReadyError();
    return new KeySearch(index, keyedRecordAt(this.#records.view(), start)!.key()!);
  }

  #isIndexCurrent(): boolean {
    const { index, replica } = this.#run;
    this.#run.requireLeading();
    index.catchUp();
    return index.parts !== null && index.endOffset >= replica.overlay.nextOffset;
  }

  #awaitIndex(): Promise<void> {
    const { failure, changed } = this.#run.index;
    if (failure !== null) throw failure;
    return changed.wait();
  }

  /** Copies ignore the log's budget, and may use the part of the disk's reserve that the node keeps for them. */
  async #awaitRoom(bytes: number): Promise<void> {
    const { space, clock } = this.#run.replica.context;
    const deadlineMs = clock.monotonicMs() + ROOM_WAIT_MS;
    while (!space.admits(RoomFor.SMALL_STATE, bytes)) {
      if (clock.monotonicMs() >= deadlineMs) {
        throw new ProtocolError(ErrorCode.STORAGE_FULL, { message: 'the disk has no room for copies' });
      }
      await this.#run.nextTick();
    }
  }
}

/** Only a record from a compressed batch can be too large. */
export function requireFits(size: number): void {
  if (BATCH_HEADER_SIZE + size <= BATCH_SIZE_MAX) return;
  const message = `a record of ${size} bytes does not fit into a batch: write a smaller value for its key`;
  throw new ProtocolError(ErrorCode.BATCH_TOO_LARGE, { message });
}
