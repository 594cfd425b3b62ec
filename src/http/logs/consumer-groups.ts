// Collects the groups that read a topic, with their lag over all partitions.
import { nullIf } from '../../wire/errors.ts';
import {
  type ActiveGroup,
  KAFKA_GROUPS,
  LIST_CONSUMERS,
  unreadRecordsOf,
} from '../../wire/operations/consumers.ts';
import type { ListedPosition } from '../../wire/operations/position-list.ts';
import { partitionName } from '../../wire/partitions.ts';
import type { Logs, LogState } from '../../wire/session/logs.ts';
import { lagOf } from './position-routes.ts';

const PARTITIONS_AT_ONCE = 16;

/** A partition in which a consumer has no position. */
export interface UnreadPartition {
  readonly partition: number;
  /** Where the group's member began to read. If that is unknown, `unread` is an upper bound. */
  readonly startOffset: number | null;
  readonly unread: number;
}

export interface ConsumerGroup extends Omit<ActiveGroup, 'starts'> {
  readonly lag: number;
  /** Whether it has members, or a position that a Kafka client has committed. */
  readonly kafka: boolean;
  readonly unread: number;
  readonly unreadPartitions: readonly UnreadPartition[];
}

interface Partition {
  readonly index: number;
  readonly log: string;
}

interface PartitionState extends Partition {
  /** With the start and end that Kafka's clients see. */
  readonly state: LogState;
  readonly positions: ReadonlyMap<string, ListedPosition>;
}

/** `log` is a topic, one of its partitions, or a plain log. The groups are sorted by name. Rejects with ProtocolError. */
export async function listConsumerGroups(logs: Logs, log: string): Promise<ConsumerGroup[]> {
  await logs.state({ log });
  const { topic, partitions } = partitionsOf(logs, log);
  const { groups, mayListCommits } = await logs.invoke(LIST_CONSUMERS, { log: topic });
  const active = new Map(groups.map((group) => [group.group, group]));
  const kafkaGroups = new Set(active.keys());
  const states: PartitionState[] = [];
  for (let at = 0; at < partitions.length; at += PARTITIONS_AT_ONCE) {
    const some = partitions.slice(at, at + PARTITIONS_AT_ONCE);
    states.push(...(await Promise.all(some.map((partition) => readPartition(logs, partition)))));
  }
  for (const { log: name, positions } of states) {
    for (const position of positions.values()) if (position.kafka) kafkaGroups.add(position.name);
    if (mayListCommits === 0 || [...positions.keys()].every((group) => kafkaGroups.has(group))) continue;
    for (const group of await listCommitted(logs, name)) kafkaGroups.add(group);
  }
  const names = new Set([...active.keys(), ...states.flatMap(({ positions }) => [...positions.keys()])]);
  return [...names].sort().map((group) => {
    const known = active.get(group) ?? { group, state: 'Empty', members: [], starts: [] };
    return summarize(known, kafkaGroups.has(group), states);
  });
}

function partitionsOf(logs: Logs, log: string): { topic: string; partitions: Partition[] } {
  const role = logs.topicRoleOf(log);
  if (role === null) return { topic: log, partitions: [{ index: 0, log }] };
  if ('topic' in role) return { topic: role.topic, partitions: [{ index: role.partition, log }] };
  const all = Array.from({ length: role.partitions }, (_, index) => ({
    index,
    log: partitionName(log, index),
  }));
  return { topic: log, partitions: all.filter(({ index }) => !role.offlinePartitions.includes(index)) };
}

async function readPartition(logs: Logs, partition: Partition): Promise<PartitionState> {
  const { log } = partition;
  // Only the positions of forwards and job groups have a colon.
  const named = (await logs.positions({ log })).filter(({ name }) => !name.includes(':'));
  const state = await logs.state({ log });
  const positions = new Map(named.map((position) => [position.name, position]));
  return { ...partition, state: { ...state, ...state.kafkaRange }, positions };
}

/** A log that accepts no writes refuses this request, but must still show its lag. */
async function listCommitted(logs: Logs, log: string): Promise<string[]> {
  const listing = logs.invoke(KAFKA_GROUPS, { log, onlyCommitted: true });
  const committed = await listing.catch(nullIf('LOG_STOPPED', 'STORAGE_FULL'));
  return committed?.positions.map(({ group }) => group) ?? [];
}

/** A consumer of another interface may want only some partitions, so only those with records are listed for it. */
function summarize(
  { starts, ...group }: ActiveGroup,
  kafka: boolean,
  states: readonly PartitionState[],
): ConsumerGroup {
  let lag = 0;
  const unreadPartitions: UnreadPartition[] = [];
  for (const { index, state, positions } of states) {
    const position = positions.get(group.group);
    if (position !== undefined) lag += lagOf(position.offset, state);
    if (position !== undefined) continue;
    const startOffset = starts.find((start) => start.index === index)?.offset ?? null;
    const unread = unreadRecordsOf(startOffset, state);
    if (kafka || unread > 0) unreadPartitions.push({ partition: index, startOffset, unread });
  }
  const unread = unreadPartitions.reduce((sum, one) => sum + one.unread, 0);
  return { ...group, lag, kafka, unread, unreadPartitions };
}
