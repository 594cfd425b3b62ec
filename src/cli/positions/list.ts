// `sidelog position list`: the positions of a log, or of all partitions of a topic.
import type { Client } from '../../client/client.ts';
import { lostRecordsOf } from '../../wire/operations/position-list.ts';
import { type CommandInput, Exit, type ExitCode } from '../command.ts';
import { withClient } from '../connection.ts';
import { type Columns, printRows, wantsJson } from '../output/output.ts';
import { type ConsumerGroup, tryListConsumerGroups } from '../topics/consumers.ts';
import { findPartitions, mapPartitions, type Partition } from './partitions.ts';

interface Row {
  readonly name: string;
  /** Only the rows of a topic have these two fields. */
  readonly log?: string;
  readonly partition?: number;
  /** These two are null where a consumer has no position. */
  readonly offset: number | null;
  readonly updated: number | null;
  readonly lag: number;
  readonly lost: number;
  readonly mayHaveMissedDeletions?: boolean;
  readonly soft?: true;
  /** Set if `lag` counts from the log's start, although the consumer may begin at the end. */
  readonly isUpperBound?: boolean;
}

export function listPositions({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, wanted] = operands as [string, string?];
  return withClient(values, async (client) => {
    const partitions = await findPartitions(client, log);
    const isTopic = partitions[0]!.partition !== null;
    const stored = (await mapPartitions(partitions, (one) => storedRows(client, one))).flat();
    // Scripts rely on an offset in each line for a single log.
    const groups = isTopic || !wantsJson(values) ? await tryListConsumerGroups(values, log) : null;
    // In JSON, only the lines of a Kafka group may lack an offset.
    const listed = (groups ?? []).filter(({ kafka }) => kafka || !wantsJson(values));
    const missing = listed.flatMap((group) => uncommittedRows(group, partitions, stored));
    const rows = [...stored, ...missing].filter(({ name }) => name === (wanted ?? name)).sort(compareRows);
    const none = wanted === undefined ? 'no positions' : `no position "${wanted}"`;
    printRows(values, rows, columnsOf(rows, isTopic, groups ?? []), `Log "${log}" has ${none}.`);
    return Exit.ok;
  });
}

const fieldsOf = ({ log, partition }: Partition): Partial<Row> =>
  partition === null ? {} : { log, partition };

async function storedRows(client: Client, partition: Partition): Promise<Row[]> {
  const positions = await client.positions.list(partition.log);
  // Asked for last, so that no reader is ahead of the end.
  const { logStart, committedEnd } = await client.logs.describe(partition.log);
  return positions.map(({ kafka, ...entry }) => ({
    ...fieldsOf(partition),
    ...entry,
    lag: Math.max(0, (kafka?.nextOffset ?? committedEnd) - entry.offset),
    lost: lostRecordsOf(entry.offset, kafka ?? { logStart }),
    ...(kafka?.mayHaveMissedDeletions && { mayHaveMissedDeletions: true }),
  }));
}

function uncommittedRows(
  { group: name, unreadPartitions = [] }: ConsumerGroup,
  partitions: readonly Partition[],
  stored: readonly Row[],
): Row[] {
  return unreadPartitions.flatMap(({ partition, startOffset, unread }) => {
    const fields = fieldsOf(partitions.find((one) => one.partition === partition) ?? partitions[0]!);
    // The group may have deleted a position since it was listed.
    if (stored.some((row) => row.name === name && row.partition === fields.partition)) return [];
    const isUpperBound = startOffset === null && unread > 0;
    return { ...fields, name, offset: null, updated: null, lag: unread, lost: 0, isUpperBound };
  });
}

function compareRows(a: Row, b: Row): number {
  if (a.name !== b.name) return a.name < b.name ? -1 : 1;
  return a.partition! - b.partition!;
}

function columnsOf(rows: readonly Row[], isTopic: boolean, groups: readonly ConsumerGroup[]): Columns<Row> {
  const members = new Map(groups.map((one) => [one.group, one.members]));
  const memberOf = ({ name, partition }: Row): string => {
    const member = members.get(name)?.find(({ partitions }) => partitions.includes(partition!));
    return member === undefined ? '-' : `${member.clientId} ${member.clientHost}`.trim() || '-';
  };
  return {
    POSITION: ({ name }) => name,
    ...(isTopic && { PARTITION: ({ partition }: Row) => partition! }),
    OFFSET: ({ offset, soft }) => (soft ? `${offset} (soft)` : (offset ?? 'none')),
    'RECORDS BEHIND': ({ lag, isUpperBound }) => (isUpperBound ? `up to ${lag}` : lag),
    STORED: ({ updated }) => (updated === null ? 'never' : new Date(updated).toISOString()),
    ...(rows.some(({ lost }) => lost > 0) && {
      LOST: ({ lost, mayHaveMissedDeletions }: Row) => (mayHaveMissedDeletions ? 'possibly deletions' : lost),
    }),
    ...(isTopic && rows.some((row) => memberOf(row) !== '-') && { MEMBER: memberOf }),
  };
}
