// Finds the compacted logs for `sidelog log list`, whose response does not have that setting.
import type { Client, LogDescription } from '../../client/client.ts';
import { isCompacted } from './describe.ts';

const REQUESTS_MAX = 16;

export type ListedLog = LogDescription & { readonly compact?: true };

/** Asks only about the logs that refuse compression, as every compacted log does, because a request opens its log. */
export async function markCompacted(client: Client, logs: readonly LogDescription[]): Promise<ListedLog[]> {
  const marked: ListedLog[] = [...logs];
  const unasked = logs.entries();
  const ask = async (): Promise<void> => {
    for (const [at, description] of unasked) {
      if (mayBeCompacted(description) && (await isCompacted(client, description.log)))
        marked[at] = { ...description, compact: true };
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_MAX }, ask));
  return marked;
}

/** A log without bytes has no replica that responds, so a request would only wait. */
function mayBeCompacted({ bytes, durability, compressions }: LogDescription): boolean {
  return bytes > 0 && durability === 'fsync' && compressions.every((name) => name === 'none');
}
