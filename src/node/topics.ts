// Finds the logs of partitioned topics (wire/partitions.ts) in the directory, without opening a log.
//
// Invariant: a log is a topic's partition only if its name, its index and its series all match the head.
import {
  describeHead,
  describeOffline,
  parsePartitionName,
  partitionName,
  type TopicPartition,
  type TopicRole,
} from '../wire/partitions.ts';
import type { Directory, LogFacts, Place } from './directory.ts';

export type LogFinder = Pick<Directory, 'find'>;

/** Returns null if the partition's log is missing, or if an unrelated log has its name. */
export function findPartition(
  directory: LogFinder,
  head: Pick<LogFacts, 'name' | 'settings'>,
  index: number,
): Place | null {
  const place = directory.find(partitionName(head.name, index));
  if (place === null) return null;
  const { series, partition } = place.log.settings;
  return series === head.settings.series && partition === index ? place : null;
}

/** Returns the head of the topic to which a partition belongs. Returns null for any other log, or without a head. */
export function findHead(directory: LogFinder, log: LogFacts): Place | null {
  const name = partitionOfLog(log);
  const head = name === null ? null : directory.find(name.topic);
  if (head?.log.settings.partitionCount === undefined) return null;
  return head.log.settings.series === log.settings.series ? head : null;
}

/** Like `findHead`, but also returns null for a partition that an unfinished change has left beyond the count. */
export function countingHeadOf(directory: LogFinder, log: LogFacts): LogFacts | null {
  const head = findHead(directory, log)?.log;
  return head !== undefined && log.settings.partition! < head.settings.partitionCount! ? head : null;
}

/** Returns null unless the log was created as a partition. Its head may be missing. */
export function partitionOfLog({ name, settings }: LogFacts): TopicPartition | null {
  const parsed = settings.partition === undefined ? null : parsePartitionName(name);
  return parsed !== null && parsed.index === settings.partition ? parsed : null;
}

/** Returns the name against which a permission on `log` is checked: its topic's if it is a partition. */
export function permissionNameOf(directory: LogFinder, log: string): string {
  const parsed = parsePartitionName(log);
  if (parsed === null) return log;
  const place = directory.find(log);
  if (place !== null) return partitionOfLog(place.log)?.topic ?? log;
  return parsed.index < (directory.find(parsed.topic)?.log.settings.partitionCount ?? 0) ? parsed.topic : log;
}

/** Returns null for a plain log. */
export function topicRoleOf(directory: LogFinder, log: LogFacts): TopicRole | null {
  const partitions = log.settings.partitionCount;
  if (partitions === undefined) {
    const name = partitionOfLog(log);
    return name === null ? null : { topic: name.topic, partition: name.index };
  }
  const indexes = Array.from({ length: partitions }, (_, index) => index);
  return { partitions, offlinePartitions: indexes.filter((i) => findPartition(directory, log, i) === null) };
}

/** Returns a note for status pages about each topic that is unfinished or lacks a partition. */
export function topicNotes(directory: Pick<Directory, 'find' | 'list'>): string[] {
  return directory.list('').flatMap(({ log }) => {
    const role = log.settings.partitionCount === undefined ? null : topicRoleOf(directory, log);
    if (role === null || !('partitions' in role)) return [];
    if (role.partitions === 0) return describeHead(log.name, 0);
    return role.offlinePartitions.slice(0, 1).map((index) => describeOffline(log.name, index));
  });
}
