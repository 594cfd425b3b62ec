// The subscriptions and assignments that consumers embed in the requests of the group protocol.
import { tryOr } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import { MalformedError } from '../../kafka-wire/errors.ts';
import {
  array,
  bytes,
  encodeMessage,
  int16,
  int32,
  MessageReader,
  NO_BYTES,
  preset,
  string,
  struct,
  type Topics,
  topicsOf,
} from '../../kafka-wire/schema.ts';

export const PROTOCOL_TYPE = 'consumer';
/** A member is told that this one leads its group if no client is to compute the assignment. */
export const ABSENT_LEADER = 'sidelog';
/** Kafka Streams and Faust are consumers too, but fail on an assignment that their own assignor has not computed. */
const OWN_ASSIGNORS = ['stream', 'faust'];
/** These assignors of kafkajs and NestJS deal the leader's topics to all members, whatever those subscribe to. */
export const LEADER_TOPICS_ASSIGNORS = ['RoundRobinAssigner', 'NestReplyPartitionAssigner'];

const userData = preset(bytes, NO_BYTES);
export const subscriptionSchema = struct({ version: int16, topics: array(string), userData });
export const assignmentSchema = struct({ version: preset(int16, 0), topics: topicsOf(int32), userData });
/** These follow a subscription from its version 1 on. */
export const ownedPartitions = topicsOf(int32);

export interface ConsumerSubscription {
  readonly topics: ReadonlySet<string>;
  /** The partitions that the consumer still reads while it joins. */
  readonly owned: readonly TopicPartition[];
}

export function needsOwnAssignor(protocolType: string, protocol: string): boolean {
  return protocolType !== PROTOCOL_TYPE || OWN_ASSIGNORS.includes(protocol);
}

/** @throws MalformedError */
export function decodeSubscription(metadata: Buffer): ConsumerSubscription {
  const r = new MessageReader(metadata);
  const { version, topics } = subscriptionSchema.read(r);
  const owned = version >= 1 && r.remaining > 0 ? ownedPartitions.read(r) : [];
  return { topics: new Set(topics), owned: partitionsIn(owned) };
}

export function encodeSubscription(topics: readonly string[]): Buffer {
  return encodeMessage(subscriptionSchema, { version: 0, topics });
}

/** Returns no partitions for bytes that are not an assignment, because only the members have to understand them. */
export function decodeAssignment(assignment: Buffer): TopicPartition[] {
  const reader = new MessageReader(assignment);
  return tryOr(() => partitionsIn(assignmentSchema.read(reader).topics), [], MalformedError);
}

export function encodeAssignment(partitions: readonly TopicPartition[]): Buffer {
  return encodeMessage(assignmentSchema, { topics: byTopic(partitions) });
}

/** Leaves out the names that no topic can have, which bounds the size of the result. */
export function partitionsIn(topics: Topics<number>): TopicPartition[] {
  return topics.flatMap(({ name, partitions }) =>
    isNameText(name) ? partitions.map((index) => ({ topic: name, index })) : [],
  );
}

export function byTopic(partitions: readonly TopicPartition[]): Topics<number> {
  const indexes = new Map<string, number[]>();
  for (const { topic, index } of partitions) {
    if (!indexes.has(topic)) indexes.set(topic, []);
    indexes.get(topic)!.push(index);
  }
  return [...indexes].map(([name, partitions]) => ({ name, partitions }));
}
