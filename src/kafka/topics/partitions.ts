// Maps Kafka's topics and partitions to logs, and back, without opening a log. A plain log is a topic with one
// partition. A partitioned topic is a head log and one log per partition (wire/partitions.ts).
//
// Permissions follow the topic. The service's policy applies `permissionNameOf` itself, so `caller.may` accepts the
// name of a topic or of a partition's log.
import type { Directory } from '../../node/directory.ts';
import { countingHeadOf, findPartition, type LogFinder, partitionOfLog } from '../../node/topics.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import { describeHead, describeOffline, type TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { requireWithinReach } from '../connection/cut-off.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';

/** Returns null if this node knows no such topic, and 0 while the topic is being created. */
export function partitionCountOf(directory: LogFinder, topic: string): number | null {
  const log = directory.find(topic)?.log;
  if (log === undefined || partitionOfLog(log) !== null) return null;
  return log.settings.partitionCount ?? 1;
}

/** Returns the name of each partition's log, by index. The name of an offline partition is null. */
export function logsOfTopic(directory: LogFinder, topic: string): (string | null)[] {
  const length = partitionCountOf(directory, topic) ?? 0;
  return Array.from({ length }, (_, index) => findLogOfPartition(directory, topic, index));
}

/** Returns null if this node knows no such partition, or if it is offline. */
export function findLogOfPartition(directory: LogFinder, topic: string, index: number): string | null {
  const log = directory.find(topic)?.log;
  if (log === undefined || partitionOfLog(log) !== null) return null;
  const count = log.settings.partitionCount;
  if (count === undefined) return index === 0 ? topic : null;
  return index < count ? (findPartition(directory, log, index)?.log.name ?? null) : null;
}

/** Returns null for a log that is no topic's partition: a head, or a partition that its head does not count. */
export function partitionOf(directory: LogFinder, name: string): TopicPartition | null {
  const log = directory.find(name)?.log;
  if (log === undefined || log.settings.partitionCount !== undefined) return null;
  const partition = partitionOfLog(log);
  if (partition === null) return { topic: name, index: 0 };
  return countingHeadOf(directory, log) === null ? null : partition;
}

/** Returns the names of all topics, in order. */
export function listTopics(directory: Pick<Directory, 'list'>): string[] {
  return directory.list('').flatMap(({ log }) => (partitionOfLog(log) === null ? log.name : []));
}

/**
 * @throws KafkaError if no topic can have this name or a partition's log has it, and a transient ProtocolError if this
 * node is cut off from the topic
 */
export function requireTopic(caller: KafkaCaller, topic: string): void {
  if (!isNameText(topic)) throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  if (caller.front.isCutOff && caller.may('describe', topic)) requireWithinReach(caller, topic);
  const log = caller.front.service.find(topic, null)?.log;
  const owner = log === undefined ? undefined : partitionOfLog(log)?.topic;
  if (owner === undefined || !caller.may('describe', topic)) return;
  const message = `${topic} is not a topic, but the log of a partition: use the topic ${owner}`;
  throw new KafkaRefusal(KafkaCode.INVALID_TOPIC_EXCEPTION, message);
}

/**
 * Returns the name of a partition's log, as far as this node knows. For partition 0 of a topic that is unknown or
 * that the client may not see, it returns the topic's name, so that the service refuses the request.
 * @throws KafkaError if there is no such partition, and a transient ProtocolError if it is offline
 */
export function logOfPartition(caller: KafkaCaller, topic: string, index: number): string {
  const { directory } = caller.front.service.parts;
  const log = findLogOfPartition(directory, topic, index);
  if (caller.front.isCutOff && caller.may('describe', topic)) requireWithinReach(caller, log ?? topic);
  if (log === topic) return log;
  if (!isNameText(topic)) throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  const mayDescribe = caller.may('describe', topic);
  if (index === 0 && (!mayDescribe || directory.find(topic) === null)) return topic;
  if (!mayDescribe) throw new KafkaError(KafkaCode.TOPIC_AUTHORIZATION_FAILED);
  if (log !== null) return log;
  const count = partitionCountOf(directory, topic);
  if (count === null || index < 0 || (count > 0 && index >= count))
    throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  const message = count === 0 ? describeHead(topic, 0) : describeOffline(topic, index);
  throw new ProtocolError(ErrorCode.NO_LEADER, { message });
}
