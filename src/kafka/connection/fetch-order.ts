// The order in which one connection's Fetch reads its logs. A response here is smaller than most clients allow, and
// some clients always list their partitions in the same order. The logs that a full response left out therefore come
// first in the next one.
import type { Reading, Wanted } from '../requests/fetch-pages.ts';

export class FetchOrder {
  /** The rank of each log that was left out. The log that has waited longest has the rank 0. */
  readonly #ranks = new Map<string, number>();

  wasLeftOut({ log }: Wanted): boolean {
    return this.#ranks.has(log);
  }

  /** Returns the indexes of `wanted`, in the order of reading. */
  arrange(wanted: readonly Wanted[]): number[] {
    const indexes = [...wanted.keys()];
    const rankOf = (index: number): number => this.#ranks.get(wanted[index]!.log) ?? this.#ranks.size;
    return this.#ranks.size === 0 ? indexes : indexes.sort((a, b) => rankOf(a) - rankOf(b));
  }

  /** `readings` are in the order of reading, and `sizeMax` is the limit of the response. */
  served(readings: readonly Reading[], sizeMax: number): void {
    const hadPriority = readings.length > 0 && this.wasLeftOut(readings[0]!.wanted);
    this.#ranks.clear();
    // A log that had priority has had its turn, however small its page is.
    for (const { wanted, page } of readings.slice(hadPriority ? 1 : 0)) {
      if (page === null || page.nextOffset >= page.end) continue;
      // The remainder of a response does not count as a turn.
      const isLeftOut = 2 * page.size < Math.max(1, Math.min(wanted.maxBytes, sizeMax));
      if (isLeftOut) this.#ranks.set(wanted.log, this.#ranks.size);
    }
  }
}
