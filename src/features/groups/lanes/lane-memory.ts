// The share of the node's memory budget that the lanes of all groups use.
import type { MemoryBudget, MemoryHolder } from '../../../node/memory-budget.ts';
import { CopyCache } from './record-copies.ts';

const BYTES_MAX = 128 * 1024 * 1024;
const BUFFER_SHARE = 1 / 3;
/** Every group may use this much, so that the backlog of one group cannot stop the others. */
const GROUP_BYTES_MIN = 64 * 1024;
const COPIES_SIZE_MAX = 8 * 1024 * 1024;
const COPIES_CACHE_SHARE = 1 / 4;

export class LaneMemory implements MemoryHolder {
  bytes = 0;
  readonly copies: CopyCache;
  /** The limit for the record copies of one group. */
  readonly copiesSizeMax: number;
  readonly #bytesMax: number;

  constructor(budget: MemoryBudget) {
    this.#bytesMax = Math.min(BYTES_MAX, budget.plan.bufferBytes * BUFFER_SHARE);
    this.copiesSizeMax = Math.min(COPIES_SIZE_MAX, budget.plan.cacheBytes * COPIES_CACHE_SHARE);
    this.copies = new CopyCache(budget.check);
    budget.addHolder('lanes', this);
    budget.addCache('records', this.copies);
  }

  /** Returns the limit for a group whose lanes currently account for `groupBytes`. */
  limitFor(groupBytes: number): number {
    return Math.max(GROUP_BYTES_MIN, this.#bytesMax - (this.bytes - groupBytes));
  }
}
