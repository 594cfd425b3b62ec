// Reads a log's entries in order and adds them to its index: from the log's tail in memory where possible, and
// otherwise from the segment files.
//
// Invariant: after `reconcile`, every row describes a record that the log has now, or had before a trim.
import { DamageError } from '../../segment/damage.ts';
import type { DirectReader, Stretch } from '../../segment/direct-reader.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { TrimmedError } from '../../segment/reader.ts';
import { baseOffset, batchCompression, batchCount, batchSize, isControl } from '../../wire/batch.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { Compression } from '../../wire/ops.ts';
import type { Parts } from './parts.ts';
import { recordsOf } from './records.ts';
import type { Run } from './run.ts';
import type { Table } from './table.ts';

export class Scanner {
  readonly #log: SegmentedLog;
  readonly #reader: DirectReader;
  readonly #parts: Parts;
  readonly #discard: (runs: readonly Run[]) => void;
  #generation: number;

  constructor(
    log: SegmentedLog,
    reader: DirectReader,
    parts: Parts,
    discard: (runs: readonly Run[]) => void,
  ) {
    this.#log = log;
    this.#reader = reader;
    this.#parts = parts;
    this.#discard = discard;
    this.#generation = log.generation;
  }

  get nextIndex(): number {
    return this.#parts.active.coverage.lastIndex + 1;
  }

  /** Brings the index in line with truncations and trims of the log. Call this before every use of the parts. */
  reconcile(): void {
    const log = this.#log;
    if (log.generation !== this.#generation) {
      this.#generation = log.generation;
      this.#parts.dropUnfinalTables(log.start);
    }
    if (this.nextIndex < log.firstIndex) this.#discard(this.#parts.dropAfter(0, log.start));
  }

  /** Indexes uncompressed entries that are in memory, until about `bytesMax` are done or `mayGrow` is false. */
  scanMemory(bytesMax: number, mayGrow: () => boolean): void {
    for (let left = bytesMax; left > 0 && mayGrow();) {
      const stretch = this.#reader.borrow(this.nextIndex);
      if (stretch === null) return;
      const end = this.#addUncompressed(stretch, 0);
      if (end < stretch.bytes.length) return;
      left -= end;
    }
  }

  /** Indexes the next entries, wherever they are. Rejects with DiskError. */
  async scanStep(scratch: Buffer): Promise<void> {
    const { nextIndex } = this;
    if (nextIndex > this.#log.lastIndex) return;
    const isUnchanged = this.#watchEnd();
    try {
      const cached = this.#reader.borrow(nextIndex);
      const { endPosition } = this.#parts.active.coverage;
      const stretch =
        cached === null ? await this.#reader.readFrom(nextIndex, endPosition, scratch) : copyOf(cached);
      if (isUnchanged()) await this.#addAll(stretch);
    } catch (error) {
      if (error instanceof DamageError) await this.#skipDamage(error, isUnchanged);
      else if (!(error instanceof TrimmedError)) throw error;
    }
  }

  /** Returns a function that tells whether the end of the index is still where it is now. */
  #watchEnd(): () => boolean {
    const table: Table = this.#parts.active;
    const { nextIndex } = this;
    return () => {
      this.reconcile();
      return this.#parts.active === table && this.nextIndex === nextIndex;
    };
  }

  /** Adds batches from `start` on, and returns where the first compressed one begins. */
  #addUncompressed({ bytes, position }: Stretch, start: number): number {
    let at = start;
    while (at < bytes.length && batchCompression(bytes, at) === Compression.NONE) {
      const end = at + batchSize(bytes, at);
      if (!isControl(bytes, at))
        this.#parts.addRows(bytes, at, position + at, bytes, at + BATCH_HEADER_SIZE, end);
      this.#parts.cover(bytes, at, position + at);
      at = end;
    }
    return at;
  }

  /** Stops early once a table is full, because compressed batches can hold very many rows. */
  async #addAll(stretch: Stretch): Promise<void> {
    const { bytes, position } = stretch;
    const table = this.#parts.active;
    for (let at = this.#addUncompressed(stretch, 0); at < bytes.length && this.#parts.active === table;) {
      const batch = bytes.subarray(at, at + batchSize(bytes, at));
      const isUnchanged = this.#watchEnd();
      const records = await recordsOf(batch).catch(onlyProtocolError);
      if (!isUnchanged()) return;
      if (records instanceof ProtocolError) {
        this.#parts.skip(this.nextIndex, baseOffset(batch, 0) + batchCount(batch, 0), records);
      } else {
        this.#parts.addRows(batch, 0, position + at, records, 0, records.length);
      }
      this.#parts.cover(batch, 0, position + at);
      at = this.#addUncompressed(stretch, at + batch.length);
    }
  }

  async #skipDamage(damage: DamageError, isUnchanged: () => boolean): Promise<void> {
    const log = this.#log;
    const lastIndex = Math.min(Math.max(damage.lastIndex, this.nextIndex), log.lastIndex);
    const endOffset = await log.ask(() => (isUnchanged() ? log.offsetAtIndex(lastIndex + 1) : 0));
    if (isUnchanged()) this.#parts.skip(lastIndex, endOffset, damage);
  }
}

function copyOf({ bytes, position }: Stretch): Stretch {
  return { bytes: Buffer.from(bytes), position };
}

function onlyProtocolError(error: unknown): ProtocolError {
  if (!(error instanceof ProtocolError)) throw error;
  return error;
}
