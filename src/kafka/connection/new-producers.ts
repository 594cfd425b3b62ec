// The producer ids that this node has just issued, and whose first batch it has not stored yet. No log can have
// forgotten such a producer, so a gap before its first batch is a real one.

/** After this time the producer may have appended through another node. */
const NEW_FOR_MS = 60_000;
const IDS_MAX = 10_000;

export class NewProducers {
  /** When each id was issued, oldest first. */
  readonly #issuedMs = new Map<number, number>();

  add(producerId: number, nowMs: number): void {
    if (this.#issuedMs.size >= IDS_MAX) this.delete(this.#issuedMs.keys().next().value!);
    this.#issuedMs.set(producerId, nowMs);
  }

  has(producerId: number, nowMs: number): boolean {
    return nowMs - (this.#issuedMs.get(producerId) ?? -Infinity) < NEW_FOR_MS;
  }

  delete(producerId: number): void {
    this.#issuedMs.delete(producerId);
  }
}
