// The state module that lists the records which a forward or a group has skipped because their segment file was missing.
// Drop-read keeps these offsets, so that the reader can still get the records after the file is put back.
//
// A change replaces the reader's range, and an empty range removes it. The snapshot section is a list, sorted by reader.
import { type Reader, readList, type Writer, writeList } from '../../wire/bytes.ts';
import { str, struct, u64, type Values } from '../../wire/layout.ts';
import type { ModuleState, StateModule } from './module.ts';

/** `reader` is a name from readers.ts. `endOffset` is exclusive. */
const skippedRange = struct({ reader: str, firstOffset: u64, endOffset: u64 });
export type SkippedRange = Readonly<Values<typeof skippedRange>>;

class SkippedRanges implements ModuleState<SkippedRange> {
  readonly #ranges = new Map<string, SkippedRange>();

  get isEmpty(): boolean {
    return this.#ranges.size === 0;
  }

  get(reader: string): SkippedRange | undefined {
    return this.#ranges.get(reader);
  }

  list(): SkippedRange[] {
    return [...this.#ranges.values()].sort((a, b) => (a.reader < b.reader ? -1 : 1));
  }

  apply(range: SkippedRange): void {
    if (range.firstOffset < range.endOffset) this.#ranges.set(range.reader, range);
    else this.#ranges.delete(range.reader);
  }

  trimmed(logStart: number): void {
    for (const range of this.#ranges.values())
      this.apply({ ...range, firstOffset: Math.max(range.firstOffset, logStart) });
  }

  write(w: Writer): void {
    writeList(w, this.list(), skippedRange.write);
  }

  read(r: Reader): void {
    for (const range of readList(r, 'ranges', skippedRange.read)) this.apply(range);
  }
}

export const SKIPPED_RANGES: StateModule<SkippedRanges, SkippedRange> = {
  id: 33,
  activeVersion: 9,
  codec: skippedRange,
  create: (): SkippedRanges => new SkippedRanges(),
};
