// The state module that has a log's soft positions. replica/soft-positions/ has the rules that use them.
//
// Invariants: a soft position is never below the log's start, because a trim moves it and counts the records that it
// yields. No name has both a position and a soft position.
import { type Reader, readList, type Writer, writeList } from '../../wire/bytes.ts';
import { str, struct, u64, u64OrNone, type Values } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { NEEDS_SOFT_POSITIONS, softReader } from '../../wire/operations/soft-positions.ts';
import type { ModuleState, StateModule } from './module.ts';

const rowCodec = struct({
  name: str,
  reader: softReader,
  /** In a change, NONE deletes the row. */
  offset: u64OrNone,
  /** The clock's stamp of the time at which the reader was last known to be present. */
  seenMs: u64,
  /** The records that were deleted before the reader passed them, since the reader last moved this position. */
  yielded: u64,
});
export type SoftPosition = Readonly<Values<typeof rowCodec>>;

/** It has no `lowestOffset`, because a soft position does not count as a reader of its log. */
export class SoftPositionTable implements ModuleState<SoftPosition> {
  /** The records that the log has deleted before all of its soft positions had passed them. */
  yieldedTotal = 0;
  readonly #rows = new Map<string, SoftPosition>();

  get isEmpty(): boolean {
    return this.#rows.size === 0 && this.yieldedTotal === 0;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(name: string): SoftPosition | undefined {
    return this.#rows.get(name);
  }

  /** Returns the rows in any order. */
  values(): IterableIterator<SoftPosition> {
    return this.#rows.values();
  }

  /** Returns the rows by name. */
  list(): SoftPosition[] {
    return [...this.#rows.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  apply(row: SoftPosition): void {
    if (row.offset === NONE) this.#rows.delete(row.name);
    else this.#rows.set(row.name, row);
  }

  trimmed(logStart: number): void {
    let lowest = logStart;
    for (const row of this.#rows.values()) {
      if (row.offset >= logStart) continue;
      lowest = Math.min(lowest, row.offset);
      this.apply({ ...row, offset: logStart, yielded: row.yielded + logStart - row.offset });
    }
    this.yieldedTotal += logStart - lowest;
  }

  /** A position replaces the soft position of its name, and the deletion of that name removes both. */
  positionsUpdated(updates: readonly { readonly name: string }[]): void {
    for (const { name } of updates) this.#rows.delete(name);
  }

  write(w: Writer): void {
    w.u64(this.yieldedTotal);
    writeList(w, this.list(), rowCodec.write);
  }

  read(r: Reader): void {
    this.yieldedTotal = r.u64('yielded_total');
    for (const row of readList(r, 'positions', rowCodec.read)) this.apply(row);
  }
}

export const SOFT_POSITIONS: StateModule<SoftPositionTable, SoftPosition> = {
  id: 44,
  activeVersion: NEEDS_SOFT_POSITIONS.version,
  codec: rowCodec,
  create: (): SoftPositionTable => new SoftPositionTable(),
};
