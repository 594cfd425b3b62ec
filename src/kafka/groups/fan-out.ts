// Runs the partitions of a request about offsets concurrently. With a bucket, each write and each confirmed read takes
// a round trip, which concurrent ones share. They need little memory, so their limit is far above that of `mapLimited`.
import type { KafkaCaller } from '../connection/caller.ts';
import { mapLimited } from '../requests/api.ts';

const CONCURRENCY = 1024;

export function fanOut<Item, Result>(
  caller: KafkaCaller,
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  return mapLimited(caller, items, work, CONCURRENCY);
}
