// A sorted set of offsets, stored as ranges outside the JavaScript heap. A bulk import takes one range, and a job
// between those of other keys takes eight bytes.

/** Offsets are stored in 32 bits, relative to a base. */
const SPAN_MAX = 0xffff_fffe;
const CAPACITY_MIN = 8;

export class OffsetRanges {
  size = 0;
  /** The start and the exclusive end of each range, at the positions from `#head` to before `#tail`. */
  #bounds = new Uint32Array(CAPACITY_MIN);
  #base: number;
  #head = 0;
  #tail = 0;

  constructor(first: number) {
    this.#base = first;
    this.push(first);
  }

  get bytes(): number {
    return this.#bounds.length * Uint32Array.BYTES_PER_ELEMENT;
  }

  /** The lowest offset, or Infinity. */
  get first(): number {
    return this.size === 0 ? Infinity : this.#base + this.#bounds[this.#head]!;
  }

  /** Adds an offset above all others to a set that is not empty. Returns false if it is too far from the first. */
  push(offset: number): boolean {
    if (offset - this.#base > SPAN_MAX) {
      if (offset - this.first > SPAN_MAX) return false;
      this.#reallocate();
    }
    if (this.size === 0 || this.#base + this.#bounds[this.#tail - 1]! < offset) {
      if (this.#tail === this.#bounds.length) this.#reallocate();
      this.#bounds[this.#tail] = offset - this.#base;
      this.#tail += 2;
    }
    this.#bounds[this.#tail - 1] = offset + 1 - this.#base;
    this.size++;
    return true;
  }

  deleteBelow(below: number): void {
    const bounds = this.#bounds;
    while (this.first < below) {
      const end = Math.min(bounds[this.#head + 1]!, below - this.#base);
      this.size -= end - bounds[this.#head]!;
      bounds[this.#head] = end;
      if (end === bounds[this.#head + 1]) this.#head += 2;
    }
    if (this.size > 0 && bounds.length > 4 * (this.#tail - this.#head + CAPACITY_MIN)) this.#reallocate();
  }

  /** The set must contain the offset. */
  delete(offset: number): void {
    if (offset === this.first) {
      this.deleteBelow(offset + 1);
      return;
    }
    if (this.#tail === this.#bounds.length) this.#reallocate();
    const bounds = this.#bounds;
    const at = this.#positionOf(offset);
    const relative = offset - this.#base;
    const rest: number[] = [];
    if (bounds[at]! < relative) rest.push(bounds[at]!, relative);
    if (relative + 1 < bounds[at + 1]!) rest.push(relative + 1, bounds[at + 1]!);
    bounds.copyWithin(at + rest.length, at + 2, this.#tail);
    bounds.set(rest, at);
    this.#tail += rest.length - 2;
    this.size--;
  }

  /** Visits the offsets from `from` on, in ascending order, until `visit` returns false. */
  visitFrom(from: number, visit: (offset: number) => boolean): void {
    for (let at = this.#positionOf(from); at < this.#tail; at += 2) {
      const start = Math.max(this.#bounds[at]!, from - this.#base);
      for (let relative = start; relative < this.#bounds[at + 1]!; relative++) {
        if (!visit(this.#base + relative)) return;
      }
    }
  }

  /** Returns the position of the last range that starts at or below `offset`, or else of the first range. */
  #positionOf(offset: number): number {
    let low = this.#head / 2;
    for (let high = this.#tail / 2 - 1; low < high;) {
      const middle = (low + high + 1) >>> 1;
      if (this.#base + this.#bounds[2 * middle]! <= offset) low = middle;
      else high = middle - 1;
    }
    return 2 * low;
  }

  /** Moves the ranges to an array with room for 50% more, and makes the first offset the base. */
  #reallocate(): void {
    const used = this.#tail - this.#head;
    const bounds = new Uint32Array(used + Math.max(CAPACITY_MIN, 2 * (used >> 2)));
    const shift = this.#bounds[this.#head]!;
    for (let at = 0; at < used; at++) bounds[at] = this.#bounds[this.#head + at]! - shift;
    this.#bounds = bounds;
    this.#base += shift;
    this.#head = 0;
    this.#tail = used;
  }
}
