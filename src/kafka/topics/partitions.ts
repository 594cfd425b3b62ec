// Maps Kafka's topics and partitions to logs, and back, without opening a log. A plain log is a topic with one
// partition. A partitioned topic is a head log and one log per partition (wire/partitions.ts).
//
// Permissions follow the topic. The service's policy applies `permissionNameOf` itself, so `caller.may` accepts the
// name of a topic or of a partition's log.
import type { Directory } from '../../node/directory.ts';
import { findHead, findPartition, type LogFinder, partitionOfLog } from '../../node/topics.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import { PARTITIONS_MAX, partitionName, type TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';

/** Returns null if this node knows no such topic, and 0 while the topic is being created. */
export function partitionCountOf(directory: LogFinder, topic: string): number | null {
  const log = directory.find(topic)?.log;
  if (log === undefined || partitionOfLog(log) !== null) return null;
  return log.settings.partitionCount ?? 1;
}

/** Returns the name of each partition's log, by index. The name of an offline partition is null. */
export function logsOfTopic(directory: LogFinder, topic: string): (string | null)[] {
  const log = directory.find(topic)?.log;
  if (log === undefined || partitionOfLog(log) !== null) return [];
  if (log.settings.partitionCount === undefined) return [topic];
  return Array.from(
    { length: log.settings.partitionCount },
    (_, index) => findPartition(directory, log, index)?.log.name ?? null,
  );
}

/** Returns null for a log that is no topic's partition: a head, or a partition that its head does not count. */
export function partitionOf(directory: LogFinder, name: string): TopicPartition | null {
  const log = directory.find(name)?.log;
  if (log === undefined || log.settings.partitionCount !== undefined) return null;
  const partition = partitionOfLog(log);
  if (partition === null) return { topic: name, index: 0 };
  return partition.index < (findHead(directory, log)?.log.settings.partitionCount ?? 0) ? partition : null;
}

/** Returns the names of all topics, in order. */
export function listTopics(directory: Pick<Directory, 'list'>): string[] {
  return directory.list('').flatMap(({ log }) => (partitionOfLog(log) === null ? log.name : []));
}

/**
 * Returns the name of a partition's log, as far as this node knows. For partition 0 of a topic that is unknown or
 * that the client may not see, it returns the topic's name, so that the service refuses the request.
 * @throws KafkaError if there is no such partition, and a transient ProtocolError if it is offline
 */
export function logOfPartition(caller: KafkaCaller, topic: string, index: number): string {
  const { directory } = caller.front.service.parts;
  if (!isNameText(topic)) throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  const log = directory.find(topic)?.log;
  if (index === 0 && log?.settings.series === undefined) return topic;
  if (!caller.may('describe', topic)) {
    if (index === 0) return topic;
    throw new KafkaError(KafkaCode.TOPIC_AUTHORIZATION_FAILED);
  }
  const count = log?.settings.partitionCount;
  if (count === 0)
    throw new ProtocolError(ErrorCode.NO_LEADER, { message: `the topic ${topic} is being created` });
  if (log === undefined || index < 0 || index >= (count ?? 0))
    throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  const name = partitionName(topic, index);
  if (findPartition(directory, log, index) !== null) return name;
  throw new ProtocolError(ErrorCode.NO_LEADER, { message: `the partition ${name} is offline` });
}

/**
 * Like `logOfPartition`, but asks the cluster before it reports a missing partition, because another node may just
 * have created it. Use it where a client does not retry after UNKNOWN_TOPIC_OR_PARTITION.
 */
export async function confirmedLogOfPartition(
  caller: KafkaCaller,
  topic: string,
  index: number,
): Promise<string> {
  const { directory } = caller.front.service.parts;
  const isPossible = index >= 0 && index < PARTITIONS_MAX && isNameText(topic);
  if (isPossible && index >= (partitionCountOf(directory, topic) ?? 0) && caller.may('describe', topic))
    await directory.refresh();
  return logOfPartition(caller, topic, index);
}
