// Counts, for the metrics and the dashboard, the records in this node's replicas in which a consumer has no position.
// It opens no log.
import type { Position } from '../../replica/positions.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { kafkaRangeOf } from '../../replica/modules/kafka/record-order.ts';
import type { NodeService } from '../../serve/service.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import { type UnreadRecords, unreadRecordsOf } from '../../wire/operations/consumers.ts';
import { servedNameOf } from '../../wire/partitions.ts';
import type { CallResponse } from '../coordinator/messages.ts';
import { callOnce, tracksFirstFetches } from '../coordinator/readers.ts';
import { partitionOf } from '../topics/partitions.ts';
import { isUnreachable } from '../topics/reachability.ts';

/** A scrape must stay small. */
const ROWS_MAX = 1000;
const DASHBOARD_ROWS_MAX = 100;

interface LocalPartition {
  readonly log: string;
  readonly index: number;
  readonly replica: LogReplica;
}

/** The known start in each partition, or null for a group without members. */
type Starts = ReadonlyMap<number, number> | null;

/** Lists Kafka's groups. Resolves with no rows unless the coordinator responds before `timeout` resolves. */
export async function findUnreadRecords(
  service: NodeService,
  timeout: Promise<unknown>,
): Promise<UnreadRecords[]> {
  const subscriptions = await findSubscriptions(service, timeout);
  return subscriptions === null
    ? []
    : countUnread(service, subscriptions, ({ details }) => details !== undefined);
}

/** Lists the consumers of all interfaces. If the coordinator does not respond, every group counts as stopped. */
export async function findAllUnreadRecords(
  service: NodeService,
  timeout: Promise<unknown>,
): Promise<UnreadRecords[]> {
  const rows = countUnread(service, (await findSubscriptions(service, timeout)) ?? [], () => true);
  return rows.filter(({ unread }) => unread > 0).slice(0, DASHBOARD_ROWS_MAX);
}

async function findSubscriptions(
  service: NodeService,
  timeout: Promise<unknown>,
): Promise<CallResponse<'subscriptions'> | null> {
  if (!tracksFirstFetches(service) || isUnreachable(service.parts.directory, KAFKA_GROUPS_LOG)) return null;
  return service.asServer((logs) => {
    const call = callOnce(logs, '', 'subscriptions', { topic: null }).catch(ignoreError(ProtocolError, null));
    return Promise.race([call, timeout.then(() => null)]);
  });
}

function countUnread(
  service: NodeService,
  subscriptions: CallResponse<'subscriptions'>,
  isCounted: (position: Position) => boolean,
): UnreadRecords[] {
  const running = runningGroupsByTopic(subscriptions);
  let rows: UnreadRecords[] = [];
  for (const [topic, partitions] of localTopics(service)) {
    const groups = new Map([...committedGroups(partitions, isCounted), ...(running.get(topic) ?? [])]);
    for (const partition of partitions) {
      for (const [group, starts] of groups) {
        if (!partition.replica.state.positions.get(group)) rows.push(rowOf(partition, group, starts));
      }
      if (rows.length > 2 * ROWS_MAX) rows = mostUrgent(rows);
    }
  }
  return mostUrgent(rows);
}

/** The alert needs the running groups. */
function mostUrgent(rows: UnreadRecords[]): UnreadRecords[] {
  rows.sort((a, b) => Number(b.isRunning) - Number(a.isRunning) || b.unread - a.unread);
  return rows.slice(0, ROWS_MAX);
}

function runningGroupsByTopic(
  subscriptions: CallResponse<'subscriptions'>,
): Map<string, Map<string, Starts>> {
  const byTopic = new Map<string, Map<string, Starts>>();
  for (const { group, topic, starts } of subscriptions) {
    if (!byTopic.has(topic)) byTopic.set(topic, new Map());
    byTopic.get(topic)!.set(group, new Map(starts.map(({ index, offset }) => [index, offset])));
  }
  return byTopic;
}

function committedGroups(
  partitions: readonly LocalPartition[],
  isCounted: (position: Position) => boolean,
): Map<string, Starts> {
  const groups = new Map<string, Starts>();
  if (partitions.length < 2) return groups;
  for (const { replica } of partitions) {
    for (const position of replica.state.positions.values())
      if (isCounted(position)) groups.set(position.name, null);
  }
  return groups;
}

function localTopics({ parts: { directory } }: NodeService): Map<string, LocalPartition[]> {
  const topics = new Map<string, LocalPartition[]>();
  for (const { here } of directory.list('')) {
    const replica = here?.replica;
    if (!replica) continue;
    const log = servedNameOf(replica.descriptor);
    const partition = partitionOf(directory, log);
    if (partition === null) continue;
    if (!topics.has(partition.topic)) topics.set(partition.topic, []);
    const known = topics.get(partition.topic)!;
    // The directory lists a grown log under two names.
    if (!known.some((one) => one.replica === replica)) known.push({ log, index: partition.index, replica });
  }
  return topics;
}

function rowOf({ log, index, replica }: LocalPartition, position: string, starts: Starts): UnreadRecords {
  const start = starts?.get(index) ?? null;
  const range = kafkaRangeOf(replica.state) ?? {
    logStart: replica.logStart,
    nextOffset: replica.committedEnd,
  };
  const unread = unreadRecordsOf(start, range);
  return { log, position, unread, isRunning: starts !== null, isStartKnown: start !== null };
}
