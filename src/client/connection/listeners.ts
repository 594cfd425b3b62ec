// The listeners of a link, in the order in which they were added. Every request is a listener while it is
// open, so they form a linked list: a Set took a tenth of the CPU time of an append.

/** The place of a listener in the list. */
export interface ListenerEntry<T> {
  readonly listener: T;
  previous: ListenerEntry<T> | null;
  next: ListenerEntry<T> | null;
}

export class Listeners<T> {
  #last: ListenerEntry<T> | null = null;
  /** The entries of the listeners that were added with `add`. */
  readonly #entries = new Map<T, ListenerEntry<T>>();

  /** Does nothing if the listener was already added. */
  add(listener: T): void {
    if (!this.#entries.has(listener)) this.#entries.set(listener, this.addEntry(listener));
  }

  /** Does nothing if the listener was not added with `add`. */
  delete(listener: T): void {
    const entry = this.#entries.get(listener);
    if (entry === undefined) return;
    this.#entries.delete(listener);
    this.deleteEntry(entry);
  }

  /** A cheaper `add`. The caller must pass the result to `deleteEntry` exactly once. */
  addEntry(listener: T): ListenerEntry<T> {
    const entry = { listener, previous: this.#last, next: null };
    if (this.#last !== null) this.#last.next = entry;
    this.#last = entry;
    return entry;
  }

  deleteEntry(entry: ListenerEntry<T>): void {
    const { previous, next } = entry;
    if (previous !== null) previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
    // Otherwise a deleted entry in the old generation would keep all later entries alive.
    entry.previous = entry.next = null;
  }

  /** Iterates over a copy, oldest first, so listeners may be added and deleted meanwhile. */
  [Symbol.iterator](): Iterator<T> {
    const listeners: T[] = [];
    for (let entry = this.#last; entry !== null; entry = entry.previous) listeners.push(entry.listener);
    return listeners.reverse().values();
  }
}
