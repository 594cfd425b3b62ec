// Runs a step of a position command on each partition of a topic.
import type { Client } from '../../client/client.ts';
import { partitionsOf } from '../../client/partitions.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { writeWarning } from '../output/stdout.ts';

const PARTITIONS_AT_ONCE = 16;

export interface Partition {
  readonly log: string;
  /** Null if the command names a plain log or a single partition. */
  readonly partition: number | null;
}

export async function findPartitions(client: Client, log: string): Promise<Partition[]> {
  const logs = await partitionsOf(client.logs, log);
  return logs.map((name, index) => ({ log: name, partition: name === log ? null : index }));
}

/** Skips an offline partition with a warning, because it has no log. */
export async function mapPartitions<Result>(
  partitions: readonly Partition[],
  step: (partition: Partition) => Promise<Result>,
): Promise<Result[]> {
  const unlessOffline = async (one: Partition): Promise<Result[]> => {
    try {
      return [await step(one)];
    } catch (error) {
      if (one.partition === null || !hasCode(error, ErrorCode.LOG_NOT_FOUND)) throw error;
      writeWarning(`the partition ${one.log} is offline, and is left out`);
      return [];
    }
  };
  const results: Result[] = [];
  for (let at = 0; at < partitions.length; at += PARTITIONS_AT_ONCE) {
    const some = partitions.slice(at, at + PARTITIONS_AT_ONCE);
    results.push(...(await Promise.all(some.map(unlessOffline))).flat());
  }
  return results;
}
