// A node's cache of the newest states of streams. An entry is only a hint: its user checks with the key index that
// the key has no newer record (stream-log.ts).
//
// The cache has two generations. A use moves an entry to the recent one, and an eviction drops the older one.
import type { Cache, MemoryBudget } from '../../node/memory-budget.ts';
import { type Head, streamOf } from './state.ts';

const CACHE_BYTES_MAX = 8 * 1024 * 1024;
/** The estimated heap sizes of an entry and of a producer, without their strings. */
const ENTRY_BYTES = 400;
const PRODUCER_BYTES = 80;

/** What a search has found out about the newest record of a key. */
export interface Found<Value> {
  readonly value: Value;
  /** The offset of the record, or NONE if there is none. */
  readonly offset: number;
  /** The key has no later record below this offset. */
  searchedTo: number;
  /** The log's generation at the time of the search. A truncation invalidates the result. */
  readonly generation: number;
}

class Generation {
  readonly entries = new Map<string, Found<Head>>();
  bytes = 0;
}

export class HeadCache implements Cache {
  readonly #budget: MemoryBudget;
  #recent = new Generation();
  #older = new Generation();

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
    budget.addCache('keys', this);
  }

  get bytes(): number {
    return this.#recent.bytes + this.#older.bytes;
  }

  get(name: string): Found<Head> | null {
    const recent = this.#recent.entries.get(name);
    if (recent !== undefined) return recent;
    const older = this.#older.entries.get(name) ?? null;
    if (older !== null) this.set(name, older);
    return older;
  }

  set(name: string, found: Found<Head>): void {
    if (this.#recent.bytes >= CACHE_BYTES_MAX / 2) this.sweep();
    const recent = this.#recent;
    const replaced = recent.entries.get(name);
    const growth = sizeOf(name, found) - (replaced === undefined ? 0 : sizeOf(name, replaced));
    recent.entries.set(name, found);
    recent.bytes += growth;
    if (growth > 0) this.#budget.check();
  }

  evictOne(): boolean {
    const hasEntries = this.bytes > 0;
    this.sweep();
    return hasEntries;
  }

  sweep(): void {
    this.#older = this.#recent;
    this.#recent = new Generation();
  }
}

function sizeOf(name: string, { value }: Found<Head>): number {
  const stream = streamOf(value);
  let bytes = ENTRY_BYTES + name.length;
  if (stream === null) return bytes;
  for (const { id } of stream.producers) bytes += PRODUCER_BYTES + id.length;
  return bytes + stream.streamSeq.length + stream.properties.contentType.length;
}
