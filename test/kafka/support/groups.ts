// The group requests of a raw client.
import { encodeAssignment, encodeSubscription } from '../../../src/kafka/groups/consumer-protocol.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { JOIN_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import type { KafkaClient, RequestOf } from './client.ts';

export interface Member {
  readonly group: string;
  readonly generation: number;
  readonly memberId: string;
}

/** A consumer that commits without joining its group. */
export const nonMember = (group: string): Member => ({ group, generation: -1, memberId: '' });

export function joinRequest(group: string, topics: string[], memberId = ''): RequestOf<typeof JOIN_GROUP> {
  const protocols = [{ name: 'range', metadata: encodeSubscription(topics) }];
  const timeouts = { sessionTimeoutMs: 300_000, rebalanceTimeoutMs: 300_000 };
  return { group, ...timeouts, memberId, protocolType: 'consumer', protocols };
}

/** Joins as the group's only member, and takes the first partition of each topic. */
export async function joinGroup(client: KafkaClient, group: string, topics: string[]): Promise<Member> {
  const invited = await client.call(JOIN_GROUP, joinRequest(group, topics));
  if (invited.error !== KafkaCode.MEMBER_ID_REQUIRED) throw new Error(`JoinGroup got error ${invited.error}`);
  const { error, generation, memberId } = await client.call(
    JOIN_GROUP,
    joinRequest(group, topics, invited.memberId),
  );
  if (error !== 0) throw new Error(`JoinGroup failed with error ${error}`);
  const member = { group, generation, memberId };
  const assignment = encodeAssignment(topics.map((topic) => ({ topic, index: 0 })));
  const synced = await client.call(SYNC_GROUP, { ...member, assignments: [{ memberId, assignment }] });
  if (!synced.assignment.equals(assignment)) throw new Error(`the member was not assigned ${topics}`);
  return member;
}

/** Returns Kafka's error code. */
export async function commit(
  client: KafkaClient,
  member: Member,
  name: string,
  offset: number,
): Promise<number> {
  const request = { ...member, topics: [{ name, partitions: [{ index: 0, offset }] }] };
  return (await client.call(OFFSET_COMMIT, request)).topics[0]!.partitions[0]!.error;
}

export async function committed(
  client: KafkaClient,
  group: string,
  name: string,
): Promise<{ error: number; offset: number }> {
  const { topics } = await client.call(OFFSET_FETCH, { group, topics: [{ name, partitions: [0] }] });
  const { error, offset } = topics[0]!.partitions[0]!;
  return { error, offset };
}
