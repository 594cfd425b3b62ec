// The parts of one log's index, oldest first: runs, then frozen tables that wait to be written, then the active
// table that receives new rows.
//
// Invariants: the parts cover consecutive entries. Runs and final tables hold only entries that are committed and
// synced, so a truncation of the log affects only the other tables.
import { recordEnd } from '../../replica/records/unpack.ts';
import { AT_HEADER_CRC, baseOffset, batchCount, batchIndex, batchSize } from '../../wire/batch.ts';
import { NONE } from '../../wire/limits.ts';
import type { IndexContext } from './context.ts';
import type { KeyHasher } from './hash.ts';
import type { Coverage, Part } from './part.ts';
import { keyedRecordAt } from './records.ts';
import type { Run } from './run.ts';
import { Table } from './table.ts';

type Start = Pick<Coverage, 'firstIndex' | 'firstOffset'>;

export class Parts {
  readonly hasher: KeyHasher;
  readonly runs: Run[];
  readonly frozen: Table[] = [];
  active: Table;
  readonly #context: IndexContext;

  /** `start` is where the log's files begin. It is used only if there are no runs. */
  constructor(context: IndexContext, hasher: KeyHasher, runs: Run[], start: Start) {
    this.#context = context;
    this.hasher = hasher;
    this.runs = runs;
    this.active = this.#nextTable(start);
  }

  get all(): Part[] {
    return [...this.runs, ...this.frozen, this.active];
  }

  /** Returns the part that covers a record, or null. */
  partWith(offset: number): Part | null {
    const { active } = this;
    if (offset >= active.coverage.firstOffset) return offset < active.coverage.endOffset ? active : null;
    const beginsBefore = (part: Part): boolean => part.coverage.firstOffset <= offset;
    return this.frozen.findLast(beginsBefore) ?? this.runs.findLast(beginsBefore) ?? null;
  }

  /** Adds a row for each keyed record in records[start, end), which belong to the batch at bytes[at]. */
  addRows(bytes: Buffer, at: number, position: number, records: Buffer, start: number, end: number): void {
    const { active, hasher } = this;
    const size = batchSize(bytes, at);
    let offset = baseOffset(bytes, at);
    for (let next = start; next < end; next = recordEnd(records, next), offset++) {
      const record = keyedRecordAt(records, next);
      if (record === null) continue;
      hasher.compute(records, record.keyStart, record.keyEnd);
      active.add(hasher, offset, position, size);
      this.#context.listener.rowAdded(hasher, offset);
    }
  }

  /** Moves the end of the index past the batch at bytes[at], whose rows have been added. */
  cover(bytes: Buffer, at: number, position: number): void {
    const { active } = this;
    const { coverage } = active;
    const size = batchSize(bytes, at);
    coverage.lastIndex = batchIndex(bytes, at);
    coverage.endOffset = baseOffset(bytes, at) + batchCount(bytes, at);
    coverage.lastPosition = position;
    coverage.endPosition = position + size;
    coverage.lastChecksum = bytes.readUInt32BE(at + AT_HEADER_CRC);
    active.logBytes += size;
    const { tableRowsMax, tableLogBytesMax } = this.#context.limits;
    if (active.rowCount >= tableRowsMax || active.logBytes >= tableLogBytesMax) this.freeze();
  }

  /** Moves the end of the index past entries that cannot be read. */
  skip(lastIndex: number, endOffset: number, error: Error): void {
    const { coverage, gaps } = this.active;
    this.#context.listener.rowsUnknown(coverage.endOffset);
    if (endOffset > coverage.endOffset) gaps.push({ firstOffset: coverage.endOffset, endOffset, error });
    coverage.lastIndex = lastIndex;
    coverage.endOffset = Math.max(coverage.endOffset, endOffset);
    coverage.lastPosition = NONE;
    coverage.endPosition = NONE;
  }

  freeze(): void {
    this.frozen.push(this.active);
    this.active = new Table(this.active.coverage, this.#context.budget);
  }

  /** Discards the rows that a truncation of the log may have invalidated. */
  dropUnfinalTables(start: Start): void {
    this.#context.listener.rowsUnknown(0);
    const finalCount = this.frozen.findLastIndex((table) => table.isFinal) + 1;
    for (const table of [...this.frozen.splice(finalCount), this.active]) table.release();
    this.active = this.#nextTable(start);
  }

  /** Discards all tables and all but the first `keptCount` runs. Returns the discarded runs. */
  dropAfter(keptCount: number, start: Start): Run[] {
    for (const table of this.frozen.splice(0)) table.release();
    const dropped = this.runs.splice(keptCount);
    this.dropUnfinalTables(start);
    return dropped;
  }

  #nextTable({ firstIndex, firstOffset }: Start): Table {
    const previous = (this.frozen.at(-1) ?? this.runs.at(-1))?.coverage;
    const beforeStart = { lastIndex: firstIndex - 1, endOffset: firstOffset, endPosition: NONE };
    return new Table(previous ?? beforeStart, this.#context.budget);
  }
}
