// A binary min-heap whose items store their own index, so that any item can be removed in O(log n).
import { assert } from '../../wire/assert.ts';

export interface HeapItem {
  /** The sort key, lowest first. Must not change while the item is in a heap. */
  rank: number;
  /** The item's index in its heap. */
  place: number;
}

export type PriorityQueue<Item extends HeapItem> = Pick<
  Heap<Item>,
  'size' | 'first' | 'find' | 'add' | 'remove'
>;

export class Heap<Item extends HeapItem> {
  readonly #items: Item[] = [];

  get size(): number {
    return this.#items.length;
  }

  get first(): Item | undefined {
    return this.#items[0];
  }

  /** Returns any item that matches. This takes linear time unless the first item matches. */
  find(matches: (item: Item) => boolean): Item | undefined {
    return this.#items.find(matches);
  }

  add(item: Item): void {
    this.#items.push(item);
    this.#rise(item, this.#items.length - 1);
  }

  /** The item must be in this heap. */
  remove(item: Item): void {
    assert(this.#items[item.place] === item, 'a heap removes only its own item');
    const last = this.#items.pop()!;
    if (last === item) return;
    if (last.rank < item.rank) this.#rise(last, item.place);
    else this.#sink(last, item.place);
  }

  #rise(item: Item, from: number): void {
    let place = from;
    while (place > 0) {
      const parent = this.#items[(place - 1) >> 1]!;
      if (parent.rank <= item.rank) break;
      const parentPlace = parent.place;
      this.#put(parent, place);
      place = parentPlace;
    }
    this.#put(item, place);
  }

  #sink(item: Item, from: number): void {
    const items = this.#items;
    let place = from;
    for (let left = 2 * place + 1; left < items.length; left = 2 * place + 1) {
      const isRightLower = left + 1 < items.length && items[left + 1]!.rank < items[left]!.rank;
      const child = items[isRightLower ? left + 1 : left]!;
      if (child.rank >= item.rank) break;
      const childPlace = child.place;
      this.#put(child, place);
      place = childPlace;
    }
    this.#put(item, place);
  }

  #put(item: Item, place: number): void {
    this.#items[place] = item;
    item.place = place;
  }
}
