// A queue of claimable slots that hides the slots of the keys that are at their concurrency limit. Each key has
// its own heap, so hiding a key takes the same time however many slots it has.
import { Heap, type HeapItem, type PriorityQueue } from '../heap.ts';
import type { Slot } from '../slots.ts';

class KeySlots extends Heap<Slot> implements HeapItem {
  rank = 0;
  place = 0;
  isVisible = false;
}

export class KeyedQueue implements PriorityQueue<Slot> {
  /** The number of slots, including the hidden ones. */
  size = 0;
  readonly #byKey = new Map<number, KeySlots>();
  readonly #visible = new Heap<KeySlots>();
  readonly #onChange: (key: number) => void;

  /** `onChange` is called when a key gains or loses a slot. It must call `setVisible` for that key. */
  constructor(onChange: (key: number) => void) {
    this.#onChange = onChange;
  }

  get first(): Slot | undefined {
    return this.#visible.first?.first;
  }

  /** Returns the first slot of a key, even if it is hidden. */
  firstOf(key: number): Slot | undefined {
    return this.size === 0 ? undefined : this.#byKey.get(key)?.first;
  }

  keys(): IterableIterator<number> {
    return this.#byKey.keys();
  }

  find(matches: (slot: Slot) => boolean): Slot | undefined {
    return this.#visible.find((slots) => slots.find(matches) !== undefined)?.find(matches);
  }

  add(slot: Slot): void {
    const { key } = slot.row;
    this.setVisible(key, false);
    if (!this.#byKey.has(key)) this.#byKey.set(key, new KeySlots());
    this.#byKey.get(key)!.add(slot);
    this.size++;
    this.#onChange(key);
  }

  remove(slot: Slot): void {
    const { key } = slot.row;
    this.setVisible(key, false);
    const slots = this.#byKey.get(key)!;
    slots.remove(slot);
    if (slots.size === 0) this.#byKey.delete(key);
    this.size--;
    this.#onChange(key);
  }

  setVisible(key: number, isVisible: boolean): void {
    const slots = this.size === 0 ? undefined : this.#byKey.get(key);
    if (slots === undefined || slots.isVisible === isVisible) return;
    slots.isVisible = isVisible;
    slots.rank = slots.first!.rank;
    if (isVisible) this.#visible.add(slots);
    else this.#visible.remove(slots);
  }
}
