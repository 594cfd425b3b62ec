// Builds the requests of a consumer group's members.
import {
  assignmentSchema,
  byTopic,
  ownedPartitions,
  PROTOCOL_TYPE,
  subscriptionSchema,
} from '../../../src/kafka/groups/consumer-protocol.ts';
import { encodeMessage, MessageReader } from '../../../src/kafka-wire/schema.ts';
import type { JOIN_GROUP } from '../../../src/kafka/requests/membership.ts';
import type { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { parsePartitionName, partitionName, type TopicPartition } from '../../../src/wire/partitions.ts';
import type { RequestOf } from '../../kafka/support/client.ts';

export const GROUP = 'readers';

/** Every other topic is a plain log. */
export const PARTITIONED_TOPIC = 'shared';

export const partitionOf = (log: string): TopicPartition =>
  parsePartitionName(log) ?? { topic: log, index: 0 };
export const logOf = ({ topic, index }: TopicPartition): string =>
  topic === PARTITIONED_TOPIC ? partitionName(topic, index) : topic;

export interface Membership {
  readonly group: string;
  readonly memberId: string;
  readonly generation: number;
}

export interface JoinOptions {
  readonly memberId: string;
  readonly sessionMs: number;
  readonly topics: readonly string[];
  /** The logs that a cooperative member keeps reading. */
  readonly owned: readonly string[];
  readonly assignor?: string;
}

export function joinRequest({
  memberId,
  sessionMs,
  topics,
  owned,
  assignor = 'range',
}: JoinOptions): RequestOf<typeof JOIN_GROUP> {
  const partitions = byTopic(owned.map(partitionOf));
  const metadata = Buffer.concat([
    encodeMessage(subscriptionSchema, { version: 1, topics }),
    encodeMessage(ownedPartitions, partitions),
  ]);
  return {
    group: GROUP,
    memberId,
    sessionTimeoutMs: sessionMs,
    rebalanceTimeoutMs: 3 * sessionMs,
    protocolType: PROTOCOL_TYPE,
    protocols: [{ name: assignor, metadata }],
  };
}

export function assignedTopics(assignment: Buffer): string[] {
  return assignmentSchema.read(new MessageReader(assignment)).topics.map(({ name }) => name);
}

export const metadataOf = (offset: number): string => `at ${offset}`;

export function commitRequest(
  member: Membership,
  log: string,
  offset: number,
): RequestOf<typeof OFFSET_COMMIT> {
  const { topic: name, index } = partitionOf(log);
  return { ...member, topics: [{ name, partitions: [{ index, offset, metadata: metadataOf(offset) }] }] };
}
