// Learns where a member began to read a partition. Until the group commits there, nothing else shows whether the
// partition's older records are a backlog (auto.offset.reset=earliest) or were skipped on purpose (latest).
//
// A Fetch names no group, so a client's first Fetch is matched with the members that have the same identity, client id
// and host, and have just been assigned the partition. The results are only in memory, and serve only monitoring.
import { NONE } from '../../wire/limits.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import { type FirstFetch, type Group, keyOf, type Member } from './group.ts';
import type { CallRequest, CallResponse } from './messages.ts';
import { HoldingState } from './records.ts';

/** A later Fetch is more likely to come from a new connection or another program than from the new reader. */
export const FIRST_FETCH_WAIT_MS = 15_000;

const withoutPort = (address: string): string => address.replace(/:\d+$/, '');

export function noteFirstFetches(
  groups: readonly Group[],
  identity: string,
  { clientId, clientHost, partitions }: CallRequest<'fetched'>,
  nowMs: number,
): void {
  const host = withoutPort(clientHost);
  const isMatch = (member: Member): boolean =>
    member.identity === identity && member.clientId === clientId && withoutPort(member.clientHost) === host;
  const matches = groups.flatMap((group) =>
    [...group.members.values()].filter(isMatch).map((member) => ({ group, member })),
  );
  for (const partition of partitions) {
    const awaited = matches
      .flatMap(({ group, member }) => firstFetchOf(group, member, partition) ?? [])
      .filter(({ isAwaited, assignedMs }) => isAwaited && nowMs - assignedMs < FIRST_FETCH_WAIT_MS);
    record(awaited, partition.offset);
  }
}

/** Members that begin together cannot be told apart, so their start is known only if all of them fetch one offset. */
function record(awaited: readonly FirstFetch[], offset: number): void {
  for (const one of awaited) {
    one.offset = one.fetchCount === 0 || one.offset === offset ? offset : NONE;
    one.fetchCount++;
  }
  const oldest = awaited.find(({ fetchCount }) => fetchCount >= awaited.length);
  if (oldest === undefined) return;
  for (const one of awaited) {
    one.isAwaited = false;
    one.offset = oldest.offset;
  }
}

function firstFetchOf(group: Group, member: Member, partition: TopicPartition): FirstFetch | undefined {
  const holding = member.holdings.get(keyOf(partition));
  if (holding === undefined || holding.state === HoldingState.FORMER) return undefined;
  return group.firstFetches.get(holding);
}

/** Returns the group's topics, or only `wanted`, with the offsets at which its members are known to have begun. */
export function subscriptionsOf(
  name: string,
  group: Group,
  wanted: string | null,
): CallResponse<'subscriptions'> {
  const members = [...group.members.values()];
  const topics = members.flatMap((member) => member.topics).filter((one) => (wanted ?? one) === one);
  const starts = new Map(topics.map((topic) => [topic, [] as { index: number; offset: number }[]]));
  for (const member of members) {
    for (const holding of member.holdings.values()) {
      const first = firstFetchOf(group, member, holding);
      if (first === undefined || first.isAwaited || first.offset === NONE) continue;
      starts.get(holding.topic)?.push({ index: holding.index, offset: first.offset });
    }
  }
  return [...starts].map(([topic, known]) => ({ group: name, topic, starts: known }));
}
