// Finds the logs of partitioned topics (wire/partitions.ts) in the directory, without opening a log.
//
// Invariant: a log is a topic's partition only if its name, its index and its series all match the head.
import { asFirstPartition } from '../replica/settings.ts';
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

/** Returns the place of a grown log under the name of partition 0, with the same uid and replica. */
export function firstPartitionOf<Found extends Place>(head: Found): Found {
  return { ...head, log: asFirstPartition(head.log) };
}

/** Returns the logs whose names begin with `prefix`, in order. A grown log appears under both of its names. */
export function listByName<Found extends Place>(places: readonly Found[], prefix: string): Found[] {
  return [...places, ...places.filter(({ log }) => log.settings.isGrown).map(firstPartitionOf)]
    .filter(({ log }) => log.name.startsWith(prefix))
    .sort((a, b) => (a.log.name < b.log.name ? -1 : 1));
}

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

/** Returns a grown log as its topic's head, given either of its names. Returns null for any other log. */
export function grownHeadOf(directory: LogFinder, name: string): Place | null {
  const place = directory.find(name);
  const head = place?.log.settings.partition === 0 ? findHead(directory, place.log) : place;
  return head?.log.settings.isGrown ? head : null;
}

/** Like `findHead`, but also returns null for a partition that an unfinished change has left beyond the count. */
export function countingHeadOf(directory: LogFinder, log: LogFacts): LogFacts | null {
  const head = findHead(directory, log)?.log;
  return head !== undefined && log.settings.partition! < head.settings.partitionCount! ? head : null;
}

/** Returns null unless the log was created as a partition. Its head may be missing. */
export function partitionOfLog({
  name,
  settings,
}: Pick<LogFacts, 'name' | 'settings'>): TopicPartition | null {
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
    if (role.partitions < 2) return describeHead(log.name, role.partitions);
    return role.offlinePartitions.slice(0, 1).map((index) => describeOffline(log.name, index));
  });
}
