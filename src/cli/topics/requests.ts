// Creates, grows and finds partitioned topics for `sidelog log`. The binary protocol knows only their logs, so these
// requests use HTTP.
import type { LogSettings } from '../../client/client.ts';
import type { FullDescription, TopicDescription } from '../../http/logs/log-settings.ts';
import { TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { PARTITIONS_MAX } from '../../wire/partitions.ts';
import { CliError, type OptionValues } from '../command.ts';
import { connectOptions, parsedOption } from '../connection.ts';
import { writeWarning } from '../output/stdout.ts';
import { fetchPage } from '../page.ts';

/** The server responds after at most two steps, each of which has its own timeout. */
const CHANGE_TIMEOUT_MS = 2 * TIMEOUT_MS_DEFAULT + 5_000;

export interface PartitionChanges {
  readonly partitions: number | undefined;
  readonly recreatePartition: number | undefined;
}

type ChangedTopic = FullDescription & { readonly warning?: string };

interface LogsPage {
  readonly logs: readonly ({ readonly log: string } & TopicDescription)[];
  readonly next: string | null;
}

/** Throws CliError (usage). */
export function partitionChanges(values: OptionValues): PartitionChanges {
  const whole = (name: string, min: number, max: number): number | undefined =>
    parsedOption(values, name, (text) => {
      if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
      throw new RangeError(`a whole number from ${min} to ${max}`);
    });
  return {
    partitions: whole('partitions', 1, PARTITIONS_MAX),
    recreatePartition: whole('recreate-partition', 0, PARTITIONS_MAX - 1),
  };
}

/** Also finishes an interrupted creation. Resolves with the head's uid. Rejects with CliError. */
export async function createTopic(
  values: OptionValues,
  log: string,
  settings: LogSettings & { partitions: number },
): Promise<string> {
  if ((await findTopicLogs(values, log)).get(log)?.partitions)
    throw new CliError(`the topic "${log}" already exists (LOG_EXISTS)`);
  return (await changeTopic(values, log, 'PUT', settings)).logUid;
}

/** Converts a plain log to a topic if it gets more than one partition. Rejects with CliError. */
export async function growTopic(values: OptionValues, log: string, partitions: number): Promise<void> {
  await changeTopic(values, log, 'PATCH', { partitions, convert: partitions > 1 });
}

/** Prints the server's warning, if it has one. */
export async function changeTopic(
  values: OptionValues,
  log: string,
  method: 'PUT' | 'PATCH',
  fields: object,
): Promise<FullDescription> {
  const options = { ...connectOptions(values), timeoutMs: CHANGE_TIMEOUT_MS };
  const body = JSON.stringify(fields);
  const changed = await fetchPage<ChangedTopic>(options, `/v1/logs/${log}`, 'replicas', method, body);
  if (changed.warning !== undefined) writeWarning(changed.warning);
  return changed;
}

/** Returns the heads and partitions whose names begin with `prefix`. A failed listing gives none, unless required. */
export async function findTopicLogs(
  values: OptionValues,
  prefix: string,
  isRequired = false,
): Promise<Map<string, TopicDescription>> {
  const found = new Map<string, TopicDescription>();
  try {
    for (let after: string | null = ''; after !== null;) {
      const query = new URLSearchParams({ prefix, after });
      const page: LogsPage = await fetchPage<LogsPage>(connectOptions(values), `/v1/logs?${query}`, 'logs');
      for (const { log, partitions, offlinePartitions, topic, partition } of page.logs) {
        if (partitions !== undefined)
          found.set(log, { partitions, offlinePartitions: offlinePartitions ?? [] });
        if (topic !== undefined) found.set(log, { topic, partition: partition ?? 0 });
      }
      after = page.next;
    }
  } catch (error) {
    if (isRequired || !(error instanceof CliError)) throw error;
  }
  return found;
}
