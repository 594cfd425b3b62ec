// Finds the partitions of a topic for a reader of the whole topic.
import { partitionNames } from '../wire/partitions.ts';
import type { LogAdmin } from './logs.ts';
import { setTimeout } from './timers.ts';

const POLL_MS = 2_000;

/** Returns the partitions of a topic, or else the log itself. */
export async function partitionsOf(admin: LogAdmin, log: string): Promise<string[]> {
  const { partitions } = await admin.describe(log, { linearizable: false });
  return partitions ? partitionNames(log, partitions) : [log];
}

/** Calls `serve` for the `known` logs now, and later for each added partition. The returned function stops that. */
export function watchPartitions(
  admin: LogAdmin,
  topic: string,
  known: readonly string[],
  serve: (log: string, index: number) => void,
): () => void {
  let count = 0;
  let isStopped = false;
  const update = (logs: readonly string[]): void => {
    if (isStopped) return;
    for (; count < logs.length; count++) serve(logs[count]!, count);
    if (known[0] === topic) return;
    // The reader's own requests report a lasting error.
    setTimeout(
      async () => update(isStopped ? [] : await partitionsOf(admin, topic).catch(() => [])),
      POLL_MS,
    ).unref();
  };
  update(known);
  return () => (isStopped = true);
}
