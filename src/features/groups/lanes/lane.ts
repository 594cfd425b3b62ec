// The unfinished jobs of one key, as far as the leader knows them.
import type { HeapItem } from '../heap.ts';
import type { LaneList } from './lane-order.ts';
import type { OffsetRanges } from './offset-ranges.ts';

export class JobLane implements HeapItem {
  /** The hash of the key. The jobs without a key share the lane NO_KEY. */
  readonly key: number;
  /** The number of rows, and of held rows. Both include the jobs that are picked and are about to get a row. */
  rows = 0;
  held = 0;
  /** The jobs that have no row, or null if there are none. */
  unopened: OffsetRanges | null = null;

  // These fields belong to LaneOrder.
  list: LaneList | null = null;
  rank = 0;
  place = 0;
  /** 0 while the lane is not listed. */
  turn = 0;
  earlier: JobLane | null = null;
  later: JobLane | null = null;

  constructor(key: number) {
    this.key = key;
  }

  get size(): number {
    return this.rows + (this.unopened?.size ?? 0);
  }
}
