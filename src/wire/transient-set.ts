// A set that lives long, for items that come and go by the thousand: open requests, leases.
//
// A plain Set is costly for those. Once V8 has moved it to the old generation, each table that it outgrows
// stays there until a full collection, and keeps its items alive, with all that they refer to. So this one
// moves to a new Set now and then, which dies young.

const DELETIONS_PER_SET_MIN = 64;

export class TransientSet<T> {
  #items = new Set<T>();
  #deletions = 0;

  get size(): number {
    return this.#items.size;
  }

  add(item: T): void {
    this.#items.add(item);
  }

  /** False if it was not there. */
  delete(item: T): boolean {
    if (!this.#items.delete(item)) return false;
    // At least as many deletions as there are items to copy, so the cost of each is constant.
    if (++this.#deletions >= Math.max(DELETIONS_PER_SET_MIN, this.#items.size)) {
      this.#items = new Set(this.#items);
      this.#deletions = 0;
    }
    return true;
  }

  clear(): void {
    this.#items = new Set();
  }

  /** The items that are there at the start, in the order of their adding, without those deleted meanwhile. */
  *[Symbol.iterator](): Iterator<T> {
    for (const item of [...this.#items]) if (this.#items.has(item)) yield item;
  }
}
