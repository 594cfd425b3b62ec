// Runs the partitions of a request about offsets concurrently. With a bucket, each write and each confirmed read takes
// a round trip, which concurrent ones share. They need little memory, so their limit is far above that of `mapLimited`.
import type { KafkaCaller } from '../connection/caller.ts';
import { ITEM_COST_BYTES } from '../connection/pace.ts';
import { UNPACED_ITEMS } from '../requests/api.ts';

const CONCURRENCY = 1024;

/** Like `Promise.all` over `items.map(work)`. The calls begin in order, and a limited number of them in each turn. */
export async function fanOut<Item, Result>(
  { front: { pace } }: KafkaCaller,
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
  concurrency: number = CONCURRENCY,
): Promise<Result[]> {
  const results = new Array<Result>(items.length);
  let next = 0;
  const run = async (): Promise<void> => {
    const worker = {};
    for (let i = next++; i < items.length; i = next++) {
      if (i >= UNPACED_ITEMS) {
        while (!pace.hasRoom) await pace.wait(worker);
        pace.add(worker, ITEM_COST_BYTES);
      }
      results[i] = await work(items[i]!);
    }
  };
  await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, run));
  return results;
}
