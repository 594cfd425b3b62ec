// The names of a partitioned topic's logs. The topic `orders` is an empty head log of that name, and its records are
// in the logs `orders.p0` to `orders.pN`.
//
// A name alone proves nothing, because a plain log may have such a name too. The settings decide (node/topics.ts).

export const PARTITIONS_MAX = 64;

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
  const match = /\.p(0|[1-9]\d?)$/.exec(log);
  if (match === null || Number(match[1]) >= PARTITIONS_MAX) return null;
  return { topic: log.slice(0, match.index), index: Number(match[1]) };
}
