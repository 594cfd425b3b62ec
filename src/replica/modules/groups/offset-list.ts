// Items that are sorted and found by offset. An item takes one array element, about a sixth of
// what it takes in a Map whose entries are added and deleted all the time.
import { assert } from '../../../wire/assert.ts';

/** A list is compacted when it has this many more deleted items than remaining ones. */
const EXTRA_DELETED_MAX = 64;
/** An insertion looks this far back for the position of a deleted item, before it moves all later items. */
const REUSE_DISTANCE_MAX = 128;

export class OffsetList<Item extends { readonly offset: number }> {
  size = 0;
  /** A deleted item is replaced by its offset, so that a binary search still works. */
  #entries: (Item | number)[] = [];
  /** The position of the first item that is not deleted. */
  #first = 0;
  #lastOffset = -1;

  get first(): Item | undefined {
    return this.#entries[this.#first] as Item | undefined;
  }

  get(offset: number): Item | undefined {
    const entry = this.#entries[this.#seek(offset)];
    return typeof entry === 'object' && entry.offset === offset ? entry : undefined;
  }

  has(offset: number): boolean {
    return this.get(offset) !== undefined;
  }

  /** Returns the first item whose offset is at least `offset`. */
  firstFrom(offset: number): Item | undefined {
    let position = this.#seek(offset);
    while (typeof this.#entries[position] === 'number') position++;
    return this.#entries[position] as Item | undefined;
  }

  /** Yields the items in offset order. Items may be added and deleted meanwhile. */
  *values(): IterableIterator<Item> {
    for (let position = this.#first; position < this.#entries.length;) {
      const entry = this.#entries[position++]!;
      if (typeof entry === 'number') continue;
      yield entry;
      if (this.#entries[position - 1] !== entry) position = this.#seek(entry.offset + 1);
    }
  }

  /** Adding is fastest in offset order. */
  add(item: Item): void {
    if (item.offset > this.#lastOffset) {
      this.#lastOffset = item.offset;
      this.#entries.push(item);
    } else {
      this.#insert(item);
    }
    this.size++;
  }

  #insert(item: Item): void {
    const entries = this.#entries;
    const position = this.#seek(item.offset);
    const next = entries[position];
    if (typeof next === 'number') {
      entries[position] = item;
      return;
    }
    assert(next?.offset !== item.offset, 'an offset has only one item');
    const lowest = Math.max(0, position - REUSE_DISTANCE_MAX);
    let free = position - 1;
    while (free >= lowest && typeof entries[free] !== 'number') free--;
    if (free < lowest) {
      entries.splice(position, 0, item);
      return;
    }
    this.#first = Math.min(this.#first, free);
    for (; free < position - 1; free++) entries[free] = entries[free + 1]!;
    entries[free] = item;
  }

  delete(offset: number): void {
    const position = this.#seek(offset);
    const entry = this.#entries[position];
    if (typeof entry !== 'object' || entry.offset !== offset) return;
    this.#entries[position] = offset;
    this.size--;
    while (typeof this.#entries[this.#first] === 'number') this.#first++;
    if (this.#entries.length < 2 * this.size + EXTRA_DELETED_MAX) return;
    this.#entries = this.#entries.filter((kept) => typeof kept !== 'number');
    this.#first = 0;
  }

  /** Returns the first position whose offset is at least `offset`, or the end. */
  #seek(offset: number): number {
    let high = this.#entries.length;
    if (offset > this.#lastOffset) return high;
    // This lower bound is exact if the later offsets are consecutive, as those of recent items are.
    let low = Math.max(this.#first, high - 1 - (this.#lastOffset - offset));
    for (let probe = low; low < high; probe = (low + high) >>> 1) {
      const entry = this.#entries[probe]!;
      if ((typeof entry === 'number' ? entry : entry.offset) < offset) low = probe + 1;
      else high = probe;
    }
    return low;
  }
}
