// The names of a partitioned topic's logs. The topic `orders` is an empty head log of that name, and its records are
// in the logs `orders.p0` to `orders.pN`.
//
// A name alone proves nothing, because a plain log may have such a name too. The settings decide (node/topics.ts).
import { NAME_SIZE_MAX } from './limits.ts';

export const PARTITIONS_MAX = 256;
/** The limit below active version 8. A topic also reserves at least this many names for its partitions. */
export const FORMER_PARTITIONS_MAX = 64;

/** The settings that make a log part of a partitioned topic. A plain log has none of them. */
export interface TopicFields {
  /** A random id, in hex, that all logs of one topic share. Unlike a uid, it survives a restore and an undelete. */
  readonly series?: string | undefined;
  /** Only the head has it. It is 0 until the first partitions exist, and never decreases. */
  readonly partitionCount?: number | undefined;
  /** Only a partition has it: its index. */
  readonly partition?: number | undefined;
}

export interface TopicPartition {
  readonly topic: string;
  readonly index: number;
}

export function partitionName(topic: string, index: number): string {
  return `${topic}.p${index}`;
}

/** Returns null unless a partition could have this name. */
export function parsePartitionName(log: string): TopicPartition | null {
  const match = /\.p(0|[1-9]\d{0,2})$/.exec(log);
  if (match === null || Number(match[1]) >= PARTITIONS_MAX) return null;
  return { topic: log.slice(0, match.index), index: Number(match[1]) };
}

/** What the directory knows about a log of a topic. */
export type TopicRole =
  | { readonly partitions: number; readonly offlinePartitions: readonly number[] }
  | { readonly topic: string; readonly partition: number };

/** Returns why a partitioned topic cannot have this name and count, or null. */
export function faultOfTopic(topic: string, count: number): string | null {
  if (count < 2 || count > PARTITIONS_MAX)
    return `a partitioned topic must have 2 to ${PARTITIONS_MAX} partitions, not ${count}`;
  const lengthMax = NAME_SIZE_MAX - partitionName('', count - 1).length;
  if (topic.length <= lengthMax) return null;
  return `the name of a topic with ${count} partitions must have at most ${lengthMax} characters, not ${topic.length}`;
}

/** The message for a request that needs the records of one log, but names a head. */
export function describeHead(topic: string, count: number): string {
  if (count === 0) return `the topic ${topic} has no partitions yet: if its creation has failed, repeat it`;
  const range = `${partitionName(topic, 0)} to ${partitionName(topic, count - 1)}`;
  return `${topic} is a topic with ${count} partitions: name one of ${range}`;
}

export function describePlainLog(log: string): string {
  const steps = 'create a topic with partitions, copy the records to it, and move the clients';
  return `${log} is a plain log, which always has 1 partition: ${steps}`;
}

export function describeOffline(topic: string, index: number): string {
  const recreate = `replace it with an empty one: sidelog log alter ${topic} --recreate-partition ${index}`;
  return `the partition ${partitionName(topic, index)} is offline: undelete or restore it, or ${recreate}`;
}
