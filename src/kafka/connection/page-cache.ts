// The memory of the pages that a node has read ahead for its consumers (read-ahead.ts).
//
// Invariant: the pages are a cache of the memory budget, so no request ever waits for the memory that they take.
import type { Cache, MemoryBudget } from '../../node/memory-budget.ts';

const BYTES_MAX = 32 * 1024 * 1024;
/** No page is added beyond this share of the memory that in-flight data leaves. */
const AVAILABLE_SHARE = 0.25;

export interface CachedPage {
  readonly dueMs: number;
  /** Frees the page's records. The cache calls it once, when it removes the page. */
  discard(): void;
}

export class PageCache implements Cache {
  bytes = 0;
  readonly bytesMax = BYTES_MAX;
  /** The number of pages that consumers have received. */
  servedCount = 0;
  readonly #budget: MemoryBudget;
  /** The size of each page, oldest first. */
  readonly #sizes = new Map<CachedPage, number>();

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
    budget.addCache('kafka', this);
  }

  hasRoom(size: number): boolean {
    return this.bytes + size <= Math.min(BYTES_MAX, AVAILABLE_SHARE * this.#budget.availableBytes);
  }

  has(page: CachedPage): boolean {
    return this.#sizes.has(page);
  }

  sizeOf(page: CachedPage): number {
    return this.#sizes.get(page) ?? 0;
  }

  /** Adds a page, or corrects its size. */
  set(page: CachedPage, size: number): void {
    this.bytes += size - this.sizeOf(page);
    this.#sizes.set(page, size);
    this.#budget.check();
  }

  delete(page: CachedPage): void {
    this.bytes -= this.sizeOf(page);
    if (this.#sizes.delete(page)) page.discard();
  }

  evictOne(): boolean {
    const [oldest] = this.#sizes.keys();
    if (oldest !== undefined) this.delete(oldest);
    return oldest !== undefined;
  }

  tick(nowMs: number): void {
    for (const page of this.#sizes.keys()) if (nowMs >= page.dueMs) this.delete(page);
  }
}
