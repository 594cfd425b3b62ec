// The names of a partitioned topic's logs. The topic `orders` is an empty head log of that name, and its records are
// in the logs `orders.p0` to `orders.pN`. A plain log that has grown is both the head and partition 0.
//
// A name alone proves nothing, because a plain log may have such a name too. The settings decide (node/topics.ts).
import { ErrorCode, type ErrorOptions, ProtocolError } from './errors.ts';
import { NAME_SIZE_MAX } from './limits.ts';

export const PARTITIONS_MAX = 256;
/** The limit of release 0.8. A topic reserves at least this many names for its partitions. */
export const FORMER_PARTITIONS_MAX = 64;

/** The settings that make a log part of a partitioned topic. A plain log has none of them. */
export interface TopicFields {
  /** A random id, in hex, that all logs of one topic share. Unlike a uid, it survives a restore and an undelete. */
  readonly series?: string | undefined;
  /** Only the head has it. It is 0 until the first partitions exist, and never decreases. */
  readonly partitionCount?: number | undefined;
  /** Only a partition has it: its index. */
  readonly partition?: number | undefined;
  /** The head was a plain log. It stores partition 0, and serves those records only under that partition's name. */
  readonly isGrown?: true | undefined;
}

export interface TopicPartition {
  readonly topic: string;
  readonly index: number;
}

export function partitionName(topic: string, index: number): string {
  return `${topic}.p${index}`;
}

export function partitionNames(topic: string, count: number, except: readonly number[] = []): string[] {
  return Array.from({ length: count }, (_, i) => partitionName(topic, i)).filter(
    (_, i) => !except.includes(i),
  );
}

/** Returns the name under which a stored log serves its records. */
export function servedNameOf({
  name,
  settings,
}: {
  readonly name: string;
  readonly settings: TopicFields;
}): string {
  return settings.isGrown ? partitionName(name, 0) : name;
}

/** Whether a log has gained partitions since `known` were its settings. */
export function lacksGrowth(known: TopicFields, current: TopicFields): boolean {
  return (known.partitionCount ?? 0) < (current.partitionCount ?? 0);
}

/** Returns the topic whose partition 0 would have this name, or null. */
export function topicOfFirstPartition(log: string): string | null {
  return log.endsWith('.p0') ? log.slice(0, -'.p0'.length) : null;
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
  if (count === 1) {
    const remedy = `if its growth has failed, run "sidelog log alter ${topic} --partitions N"`;
    return `the topic ${topic} has not finished growing, and its records are in ${partitionName(topic, 0)}: ${remedy}`;
  }
  const range = `${partitionName(topic, 0)} to ${partitionName(topic, count - 1)}`;
  return `${topic} is a topic with ${count} partitions: name one of ${range}`;
}

/** Says how to create a missing log. A plain log with a partition's name would block its topic. */
export function creationAdvice(log: string, options = ''): string {
  const topic = parsePartitionName(log)?.topic;
  if (topic === undefined) return `run "sidelog log create ${log}${options}"`;
  const operands = `${topic} --partitions N`;
  return `run "sidelog log create ${operands}${options}" or, if that topic exists, "sidelog log alter ${operands}"`;
}

export function headError(topic: string, count: number): ProtocolError {
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, {
    ...GROWN_REFUSAL,
    message: describeHead(topic, count),
  });
}

/** The details of INVALID_ARGUMENT for a producer or a subscription whose log has grown while it was in use. */
export const GROWN_REFUSAL = {
  field: 'log',
  reason: 'partitioned',
  message: 'the log has become a partitioned topic: append .p0 to its name for the records so far',
} as const;

/** A queued refusal of a PRODUCE stores only a field's name. The reason of GROWN_REFUSAL can take its place. */
export function optionsOfField(field: string): ErrorOptions {
  return field === GROWN_REFUSAL.reason ? GROWN_REFUSAL : { field };
}

/** The error is not LOG_EXISTS, which tells an application that its topic is ready. */
export function nameTakenError(partition: string): ProtocolError {
  const message = `an unrelated log has the name of the partition ${partition}: delete it, or use another topic name`;
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, { field: 'log', message });
}

export function describeOffline(topic: string, index: number): string {
  const recreate = `replace it with an empty one: sidelog log alter ${topic} --recreate-partition ${index}`;
  return `the partition ${partitionName(topic, index)} is offline: undelete or restore it, or ${recreate}`;
}
