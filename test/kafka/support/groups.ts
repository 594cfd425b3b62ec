// The group requests of a raw client.
import { assignmentSchema, encodeSubscription } from '../../../src/kafka/groups/consumer-protocol.ts';
import { MessageReader } from '../../../src/kafka/protocol/schema.ts';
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

export function joinRequest(group: string, topics: string[], memberId = 'm'): RequestOf<typeof JOIN_GROUP> {
  const protocols = [{ name: 'range', metadata: encodeSubscription(topics) }];
  const timeouts = { sessionTimeoutMs: 300_000, rebalanceTimeoutMs: 300_000 };
  return { group, ...timeouts, memberId, protocolType: 'consumer', protocols };
}

/** Joins until the member is assigned all of `topics`, because a JoinGroup waits only briefly for the leases. */
export async function joinGroup(
  client: KafkaClient,
  ...args: Parameters<typeof joinRequest>
): Promise<Member> {
  const [group, topics] = args;
  for (let attempt = 0; attempt < 20; attempt++) {
    const { error, generation, memberId } = await client.call(JOIN_GROUP, joinRequest(...args));
    if (error !== 0) throw new Error(`JoinGroup failed with error ${error}`);
    const member = { group, generation, memberId };
    const { assignment } = await client.call(SYNC_GROUP, member);
    if (assignmentSchema.read(new MessageReader(assignment)).topics.length === topics.length) return member;
  }
  throw new Error(`the member was not assigned ${topics}`);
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
