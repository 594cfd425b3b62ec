// JoinGroup below active version 7, where every member is told that another one leads the group, and is assigned the
// logs whose leases it holds (member.ts). Also the last steps of such a member after the version was raised.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
import { decodeSubscription, needsOwnAssignor } from '../groups/consumer-protocol.ts';
import { confirmCoordinator, hasCoordinator, REFUSAL_DELAY_MS } from '../groups/coordinator-calls.ts';
import type { GroupMember } from './member.ts';
import { positionNameOf } from '../groups/names.ts';

/** A request waits this long for the leaders of the member's logs, so that one of them cannot delay the others. */
const LEASE_WAIT_MS = 500;

export interface LeasedJoin {
  readonly group: string;
  readonly memberId: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocolType: string;
  readonly protocols: readonly { readonly name: string; readonly metadata: Buffer }[];
}

type MemberName = Pick<LeasedJoin, 'group' | 'memberId'>;

export function findLeasedMember(
  { front, identity }: KafkaCaller,
  { group, memberId }: MemberName,
): GroupMember | null {
  return front.members.find(identity.name, positionNameOf(group), memberId);
}

/** Whether a member's request is served with leases. One that has leases keeps them until it rejoins. */
export async function usesLeases(caller: KafkaCaller, name: MemberName): Promise<boolean> {
  if (hasCoordinator(caller) && caller.front.members.size === 0) return false;
  return findLeasedMember(caller, name) !== null || !(await confirmCoordinator(caller));
}

/**
 * An unknown member also gets ILLEGAL_GENERATION, where Kafka sends UNKNOWN_MEMBER_ID. The client then rejoins under
 * the same id, and so does not wait for the lease that it held on another node.
 */
export function requireLeasedMember(
  caller: KafkaCaller,
  request: MemberName & { generation: number },
): GroupMember {
  const member = findLeasedMember(caller, request);
  if (member?.generation !== request.generation) throw new KafkaError(KafkaCode.ILLEGAL_GENERATION);
  member.keepAlive();
  return member;
}

export function waitForLeases({ alarms, front }: KafkaCaller, work: Promise<unknown>): Promise<void> {
  return alarms.waitUntil(front.nowMs + LEASE_WAIT_MS, work);
}

export function requirePlainConsumer({ protocolType, protocols }: LeasedJoin): void {
  if (!needsOwnAssignor(protocolType, protocols[0]!.name)) return;
  const message =
    'Kafka Streams, Faust and distributed Connect need active version 7: run "sidelog upgrade finalize"';
  throw new KafkaRefusal(KafkaCode.INCONSISTENT_GROUP_PROTOCOL, message);
}

export async function joinWithLeases(caller: KafkaCaller, request: LeasedJoin): Promise<GroupMember> {
  const { front, logs, clientId } = caller;
  const { memberId, sessionTimeoutMs: leaseMs } = request;
  const group = positionNameOf(request.group);
  const { name, metadata } = request.protocols[0]!;
  const subscription = decodeSubscription(metadata);
  const owned = new Set(subscription.owned.map(({ topic }) => topic));
  // A log cannot have any other name. The client learns that from Metadata.
  const wanted = new Set([...subscription.topics].filter(isNameText));
  const claimant = { group, memberId, clientId, clientHost: caller.address, leaseMs };
  const member = front.members.join(caller.identity.name, claimant, wanted.size);
  member.beginJoin(name, Math.max(request.rebalanceTimeoutMs, leaseMs));
  await waitForLeases(caller, Promise.all([member.subscribe(logs, wanted), member.refresh(logs)]));
  if (hasCoordinator(caller)) return retire(caller, member, owned);
  const refusal = member.refusals.find(
    (error) => hasCode(error, ErrorCode.FORBIDDEN) || hasCode(error, ErrorCode.UNSUPPORTED_FEATURE),
  );
  if (refusal !== undefined) {
    void front.members.remove(member);
    await caller.alarms.waitUntil(front.nowMs + REFUSAL_DELAY_MS);
    throw refusal.status === ErrorCode.FORBIDDEN
      ? new KafkaRefusal(KafkaCode.GROUP_AUTHORIZATION_FAILED, refusal.message)
      : refusal;
  }
  member.assign(owned);
  return member;
}

/**
 * A cooperative member that still reads gets an empty assignment, so that it commits and joins again. Any other member
 * has committed already. It releases its leases, and joins the coordinator's group under a new id.
 */
async function retire(
  caller: KafkaCaller,
  member: GroupMember,
  owned: ReadonlySet<string>,
): Promise<GroupMember> {
  member.assign(owned);
  member.isRetiring = true;
  if ([...owned].some((log) => (member.subscriptions.get(log)?.assigned ?? null) !== null)) return member;
  await waitForLeases(caller, caller.front.members.remove(member));
  throw new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
}
