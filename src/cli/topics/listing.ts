// Shows a partitioned topic as one log in `sidelog log list` and `log describe`.
import type { Client, LogDescription } from '../../client/client.ts';
import type { TopicDescription } from '../../http/logs/log-settings.ts';
import { formatSize } from '../../text/units.ts';
import { NAME_SIZE_MAX } from '../../wire/limits.ts';
import { parsePartitionName, partitionNames } from '../../wire/partitions.ts';
import type { OptionValues } from '../command.ts';
import { formatTable } from '../output/terminal.ts';
import { findTopicLogs } from './requests.ts';

export interface TopicSummary extends TopicDescription {
  /** The total of the partitions. The topic's `bytes` are their total too. */
  readonly records?: number;
  readonly partitionLogs?: readonly LogDescription[];
}

/** Replaces the logs of each topic by one entry. A partition whose head is not listed keeps its own. */
export async function foldTopics<Log extends LogDescription>(
  values: OptionValues,
  prefix: string,
  logs: readonly Log[],
): Promise<(Log & TopicSummary)[]> {
  if (!logs.some(({ log }) => parsePartitionName(log) !== null)) return [...logs];
  const roles = await findTopicLogs(values, prefix);
  const byName = new Map(logs.map((log) => [log.log, log]));
  const all = logs.map((log) => summarize({ ...log, ...roles.get(log.log) }, byName));
  const folded = new Set(all.flatMap(({ partitionLogs = [] }) => partitionLogs.map(({ log }) => log)));
  return all.filter(({ log }) => !folded.has(log));
}

/** Adds the partitions to the description of a head, and returns any other description as it is. */
export async function withPartitions<Log extends LogDescription & TopicDescription>(
  client: Client,
  head: Log,
): Promise<Log & TopicSummary> {
  if (head.partitions === undefined) return head;
  const logs = await client.logs.list({ prefix: `${head.log}.p` });
  return summarize(head, new Map(logs.map((log) => [log.log, log])));
}

/** Returns the logs that have the records of `log`: its partitions, or the log itself. */
export async function recordLogsOf(client: Client, values: OptionValues, log: string): Promise<string[]> {
  const similar = await client.logs.list({ prefix: `${log}.p`.slice(0, NAME_SIZE_MAX) });
  if (!similar.some((one) => parsePartitionName(one.log)?.topic === log)) return [log];
  const role = (await findTopicLogs(values, log)).get(log);
  return role?.partitions === undefined
    ? [log]
    : partitionNames(log, role.partitions, role.offlinePartitions);
}

function summarize<Log extends LogDescription & TopicDescription>(
  head: Log,
  byName: ReadonlyMap<string, LogDescription>,
): Log & TopicSummary {
  if (head.partitions === undefined) return head;
  const online = partitionNames(head.log, head.partitions, head.offlinePartitions);
  const partitionLogs = online.flatMap((name) => byName.get(name) ?? []);
  const total = (of: (log: LogDescription) => number): number =>
    partitionLogs.reduce((sum, log) => sum + of(log), 0);
  const records = total(({ logStart, committedEnd }) => committedEnd - logStart);
  return { ...head, bytes: total(({ bytes }) => bytes) || head.bytes, records, partitionLogs };
}

export function partitionsCell({ partitions, offlinePartitions = [] }: TopicDescription): string {
  if (partitions === undefined) return '-';
  if (partitions < 2) return 'unfinished';
  return offlinePartitions.length === 0
    ? `${partitions}`
    : `${partitions} (${offlinePartitions.length} offline)`;
}

export function partitionTable(logs: readonly LogDescription[]): string {
  const rows = logs.map(({ log, leader, logStart, committedEnd, bytes }) => {
    return [log, leader || '-', `${logStart}`, `${committedEnd}`, formatSize(bytes)];
  });
  return formatTable([['PARTITION', 'LEADER', 'FROM', 'NEXT', 'SIZE'], ...rows]);
}
