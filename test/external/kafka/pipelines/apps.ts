// What the tests of Kafka Streams and Connect share.
import { existsSync } from 'node:fs';
import { hasProgram, skipUnless, until } from '../../../support/sidecar.ts';
import type { Driver } from '../faults/drivers.ts';
import type { KafkaNodes } from '../faults/nodes.ts';
import { APP_JARS } from '../programs.mjs';

/** With default settings, these programs take up to 45 s to notice a failure, and 60 s to commit. */
export const APP_WAIT_MS = 240_000;
const SHORT_RETENTION_MS = 8_000;
const DEFAULT_RETENTION_MS = 86_400_000;

export function hasApps(): boolean {
  return skipUnless(
    existsSync(APP_JARS) && hasProgram('javac'),
    "Kafka's jars are missing; .ci/long fetches them",
  );
}

/** Resolves when all programs are members of their group. Rejects as soon as one of them ends. */
export async function untilJoined(
  cluster: KafkaNodes,
  programs: readonly { driver: Driver }[],
): Promise<void> {
  const hasFailure = (): boolean => programs.some(({ driver }) => driver.fatalError !== null);
  await until(
    async () => hasFailure() || (await cluster.memberCounts()).includes(programs.length),
    APP_WAIT_MS,
  );
  for (const { driver } of programs) driver.assertAlive();
}

/** Returns the names of a topic's logs that have had a record. */
export async function usedLogsOf({ client }: KafkaNodes, topic: string): Promise<string[]> {
  const logs = await client.logs.list({ prefix: topic });
  return logs.flatMap(({ log, committedEnd }) => (committedEnd > 0 ? log : []));
}

/** Lowers the retention time of compacted topics until a pass has trimmed each of these logs, while `work` repeats. */
export async function compact(
  cluster: KafkaNodes,
  topics: readonly string[],
  logs: readonly string[],
  work: () => Promise<unknown> = async () => {},
): Promise<void> {
  const { client } = cluster;
  const retain = (retainMs: number): Promise<unknown> =>
    Promise.all(topics.map((topic) => client.logs.alter(topic, { retainMs })));
  await retain(SHORT_RETENTION_MS);
  await until(async () => {
    await work();
    return (await Promise.all(logs.map((log) => client.logs.describe(log)))).every(
      ({ logStart }) => logStart > 0,
    );
  }, APP_WAIT_MS);
  await retain(DEFAULT_RETENTION_MS);
}
