// A group under the protocol of KIP-848. The coordinator computes a target for each member, and moves each member
// towards it in its heartbeats, so members never wait for a common rebalance.
//
// Invariant: a partition is assigned to a member only after its previous reader has confirmed that it gave it up, or
// has left the group.
import { assert } from '../../wire/assert.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import { PROTOCOL_TYPE } from '../groups/consumer-protocol.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
import { NO_BYTES } from '../../kafka-wire/schema.ts';
import {
  assignedOf,
  fromRecord,
  Group,
  type GroupContext,
  keyOf,
  type Member,
  profileSizeOf,
  toRecord,
} from './group.ts';
import type { CallRequest, CallResponse, DescribedGroup } from './messages.ts';
import { assignRanges } from './ranges.ts';
import {
  type ConsumerRecord,
  consumerMember,
  consumerRecord,
  encodeSections,
  GroupKind,
  HoldingState,
  memberWithAssignor,
  recordWithAssignors,
} from './records.ts';
import { assignUniformly } from './uniform.ts';

/** The epochs with which a member joins, leaves, and leaves for a restart under the same `group.instance.id`. */
export const Epoch = { JOIN: 0, LEAVE: -1, RESTART: -2 } as const;
/** Kafka's default. Under this protocol a client cannot choose it. */
export const CONSUMER_SESSION_MS = 45_000;
const HEARTBEAT_MS = 2_000;
/** The interval for a member that has no partition, and waits for one. */
const WAITING_HEARTBEAT_MS = 200;
/** Kafka's default, for a member that has yet to confirm a change of its partitions. It confirms without waiting. */
const CHANGING_HEARTBEAT_MS = 5_000;
/** A larger group gets new targets only in a tick, because computing them for each join would take quadratic time. */
export const PROMPT_MEMBERS_MAX = 32;

type Heartbeat = CallRequest<'reconcileWithAssignor'>;
type AssignorChoice = Pick<Heartbeat, 'assignor' | 'defaultAssignor'>;

/** For a group that was stored at active version 7, and for the call `reconcile`. */
export const NO_ASSIGNOR: AssignorChoice = { assignor: null, defaultAssignor: null };

interface ConsumerMember extends Member, AssignorChoice {
  epoch: number;
  /** A member whose response was lost still has this epoch. */
  previousEpoch: number;
  /** Whether the member has reported exactly the partitions that it is assigned. */
  hasAcknowledged: boolean;
  /** The member is expelled unless it has given up its revoked partitions by then. */
  revokeByMs: number;
}

export class ConsumerGroup extends Group<ConsumerMember> {
  #targets = new Map<string, TopicPartition[]>();
  /** Whether members have changed since the targets were computed. */
  #areTargetsStale = false;

  static restore(record: ConsumerRecord, nowMs: number): ConsumerGroup {
    const group = new ConsumerGroup();
    group.generation = record.generation;
    for (const member of record.members) {
      const isRevoking = member.holdings.some(({ state }) => state === HoldingState.REVOKING);
      const revokeByMs = isRevoking ? nowMs + member.rebalanceMs : Infinity;
      group.members.set(member.memberId, {
        ...NO_ASSIGNOR,
        ...fromRecord(member, nowMs),
        hasAcknowledged: false,
        revokeByMs,
      });
    }
    return group;
  }

  /** The majority of the members that name an assignor decides, or else that of the nodes' defaults. */
  get #assignor(): 'range' | 'uniform' {
    const members = [...this.members.values()];
    const named = members.flatMap(({ assignor }) => assignor ?? []);
    const votes = named.length > 0 ? named : members.map(({ defaultAssignor }) => defaultAssignor);
    return 2 * votes.filter((vote) => vote === 'uniform').length > votes.length ? 'uniform' : 'range';
  }

  override tick(context: GroupContext): void {
    this.advance(context);
    if (this.#areTargetsStale) this.#setTargets(this.#computeTargets(context));
  }

  heartbeat(identity: string, request: Heartbeat, context: GroupContext): CallResponse<'reconcile'> {
    const { generation: epoch, owned } = request;
    if (epoch < 0) {
      this.#depart(this.touch(identity, request, context.nowMs), epoch, context);
      return { generation: epoch, heartbeatMs: 0, assigned: null };
    }
    const member = this.#update(identity, request, context);
    const isComplete = this.#reconcile(member, owned, context);
    const assigned = assignedOf(member);
    if (owned !== null)
      member.hasAcknowledged = owned.length === assigned.length && isAssigned(member, owned);
    // After an error or a lost response, a client sends all fields, and expects all fields.
    const isFull = request.topics !== null && owned !== null;
    return {
      generation: member.epoch,
      heartbeatMs: heartbeatMsOf(member, assigned.length, isComplete && !this.#areTargetsStale),
      assigned: member.hasAcknowledged && !isFull ? null : assigned,
    };
  }

  describe(): DescribedGroup {
    const members = [...this.members.values()].map((member) => {
      const [assigned, target] = [assignedOf(member), this.#targetOf(member)];
      return {
        ...member,
        generation: member.epoch,
        assigned,
        target,
        metadata: NO_BYTES,
        assignment: NO_BYTES,
      };
    });
    const isStable = members.every(
      ({ epoch, assigned, target }) => epoch === this.generation && assigned.length === target.length,
    );
    const state = isStable && !this.#areTargetsStale ? 'Stable' : 'Reconciling';
    const { generation } = this;
    return {
      type: 'consumer',
      state,
      protocolType: PROTOCOL_TYPE,
      protocol: this.#assignor,
      generation,
      members,
    };
  }

  encode(logUid: string): Buffer[] {
    const record = { generation: this.generation, members: [...this.members.values()].map(toRecord) };
    if (record.members.every(({ defaultAssignor }) => defaultAssignor === null))
      return encodeSections({ kind: GroupKind.CONSUMER, logUid }, consumerRecord, consumerMember, record);
    const head = { kind: GroupKind.CONSUMER_WITH_ASSIGNORS, logUid };
    return encodeSections(head, recordWithAssignors, memberWithAssignor, record);
  }

  protected generationOf({ epoch }: ConsumerMember): number {
    return epoch;
  }

  protected staleCommitCode(): KafkaCode {
    return KafkaCode.STALE_MEMBER_EPOCH;
  }

  protected sizeOf(member: ConsumerMember): number {
    return profileSizeOf(member);
  }

  protected isOverdue({ revokeByMs }: ConsumerMember, nowMs: number): boolean {
    return nowMs >= revokeByMs;
  }

  protected membersChanged(context: GroupContext): void {
    this.#areTargetsStale = true;
    if (this.members.size <= PROMPT_MEMBERS_MAX) this.#setTargets(this.#computeTargets(context));
    else this.#beginGeneration();
  }

  protected topicsChanged(context: GroupContext): void {
    const targets = this.#computeTargets(context);
    if (JSON.stringify([...targets]) !== JSON.stringify([...this.#targets])) this.#setTargets(targets);
  }

  protected override grant(
    member: ConsumerMember,
    partition: TopicPartition,
    epoch: number,
    context: GroupContext,
  ): void {
    const key = keyOf(partition);
    assert(this.#isFree(key), 'the previous reader has given the partition up');
    super.grant(member, partition, epoch, context);
  }

  #setTargets(targets: Map<string, TopicPartition[]>): void {
    this.#targets = targets;
    this.#areTargetsStale = false;
    this.#beginGeneration();
  }

  #beginGeneration(): void {
    this.generation++;
    this.revision++;
  }

  /**
   * A member that has no target keeps what it is assigned. That is so after a change of the coordinator, and when it
   * has joined or has replaced a static member. A stale target may include topics that the member has left.
   */
  #targetOf(member: Member): TopicPartition[] {
    const target = this.#targets.get(member.memberId) ?? assignedOf(member);
    if (!this.#areTargetsStale) return target;
    const topics = new Set(member.topics);
    return target.filter(({ topic }) => topics.has(topic));
  }

  #computeTargets({ partitionCountOf }: GroupContext): Map<string, TopicPartition[]> {
    if (this.#assignor === 'range') return assignRanges(this.members.values(), partitionCountOf);
    return assignUniformly(this.members.values(), partitionCountOf, (member) => this.#targetOf(member));
  }

  /** A static member that restarts keeps its partitions until its session ends. */
  #depart(member: ConsumerMember, epoch: number, context: GroupContext): void {
    if (epoch !== Epoch.RESTART || member.instanceId === null) {
      this.remove([member], context);
      return;
    }
    member.epoch = Epoch.RESTART;
    this.#endRevocation(member);
    this.revision++;
  }

  /** Returns the sender's member, with the changes that its heartbeat has. */
  #update(identity: string, request: Heartbeat, context: GroupContext): ConsumerMember {
    const isJoin = request.generation === Epoch.JOIN;
    const isNew = isJoin && !this.members.has(request.memberId);
    const former = isNew
      ? this.findPredecessor(identity, request.instanceId, context)
      : this.touch(identity, request, context.nowMs);
    if (isNew && former !== undefined && former.epoch !== Epoch.RESTART) {
      const message = 'another member with this group.instance.id has not left the group';
      throw new KafkaError(KafkaCode.UNRELEASED_INSTANCE_ID, message);
    }
    if (!isJoin) requireEpoch(former!, request);
    const topics = request.topics?.toSorted() ?? former!.topics;
    const isSubscribed = topics === former?.topics || topics.join() === former?.topics.join();
    const rebalanceMs = request.rebalanceMs < 0 ? former!.rebalanceMs : request.rebalanceMs;
    const kept = isJoin ? NO_ASSIGNOR : former!;
    const assignor = request.assignor ?? kept.assignor;
    const defaultAssignor = kept.defaultAssignor ?? request.defaultAssignor;
    const hasSameAssignor = assignor === kept.assignor && defaultAssignor === kept.defaultAssignor;
    if (!isJoin && isSubscribed && hasSameAssignor) return Object.assign(former!, { rebalanceMs });
    const { memberId, instanceId, clientId, clientHost } = request;
    const member: ConsumerMember = {
      ...{
        instanceId,
        holdings: new Map(),
        epoch: Epoch.JOIN,
        previousEpoch: Epoch.JOIN,
        revokeByMs: Infinity,
      },
      ...former,
      ...{ memberId, clientId, clientHost, identity, topics, rebalanceMs, sessionMs: CONSUMER_SESSION_MS },
      assignor,
      defaultAssignor,
      seenMs: context.nowMs,
      hasAcknowledged: false,
    };
    this.admit(member, former, context);
    this.membersChanged(context);
    return member;
  }

  /** Takes the member's next step towards its target. Returns whether it has reached the target. */
  #reconcile(member: ConsumerMember, owned: Heartbeat['owned'], context: GroupContext): boolean {
    const stateOf = (partition: TopicPartition): number | undefined =>
      member.holdings.get(keyOf(partition))?.state;
    if (member.revokeByMs < Infinity) {
      if (owned === null || owned.some((partition) => stateOf(partition) === HoldingState.REVOKING))
        return false;
      this.#endRevocation(member);
    }
    // A member that joins reads nothing, so it need not confirm a revocation.
    const isReading = owned?.length !== 0 || member.epoch > 0;
    const isReadable = (partition: TopicPartition): boolean =>
      (isReading && stateOf(partition) === HoldingState.ASSIGNED) || !context.isOffline(partition);
    const target = this.#targetOf(member).filter(isReadable);
    const wanted = new Set(target.map(keyOf));
    const unwanted = assignedOf(member).filter((partition) => !wanted.has(keyOf(partition)));
    for (const partition of unwanted)
      member.holdings.get(keyOf(partition))!.state = isReading ? HoldingState.REVOKING : HoldingState.FORMER;
    if (unwanted.length > 0 && isReading) {
      Object.assign(member, { revokeByMs: context.nowMs + member.rebalanceMs, hasAcknowledged: false });
      this.revision++;
      return false;
    }
    if (member.epoch !== this.generation) {
      Object.assign(member, { previousEpoch: member.epoch, epoch: this.generation });
      this.revision++;
    }
    const missing = target.filter((partition) => stateOf(partition) !== HoldingState.ASSIGNED);
    const free = missing.filter((partition) => this.#isFree(keyOf(partition)));
    for (const partition of free) this.grant(member, partition, member.epoch, context);
    if (free.length > 0) {
      member.hasAcknowledged = false;
      this.endFormerHoldings();
      this.revision++;
    }
    return free.length === missing.length;
  }

  #endRevocation(member: ConsumerMember): void {
    for (const holding of member.holdings.values())
      if (holding.state === HoldingState.REVOKING) holding.state = HoldingState.FORMER;
    member.revokeByMs = Infinity;
    this.revision++;
  }

  #isFree(key: string): boolean {
    for (const { holdings } of this.members.values())
      if ((holdings.get(key)?.state ?? HoldingState.FORMER) !== HoldingState.FORMER) return false;
    return true;
  }
}

/**
 * librdkafka also uses the interval as the timeout of a heartbeat, and then fails all requests on the connection. It
 * does not retry an OffsetFetch if its partitions have changed since, and never reads them or confirms a revocation.
 */
function heartbeatMsOf(member: ConsumerMember, assignedCount: number, isComplete: boolean): number {
  if (member.revokeByMs < Infinity) return CHANGING_HEARTBEAT_MS;
  if (assignedCount > 0) return member.hasAcknowledged ? HEARTBEAT_MS : CHANGING_HEARTBEAT_MS;
  return isComplete ? HEARTBEAT_MS : WAITING_HEARTBEAT_MS;
}

function isAssigned({ holdings }: Member, partitions: readonly TopicPartition[]): boolean {
  return partitions.every((partition) => holdings.get(keyOf(partition))?.state === HoldingState.ASSIGNED);
}

/** The previous epoch is accepted from a member that has missed a response, and reads only what it still holds. */
function requireEpoch(member: ConsumerMember, { generation: epoch, owned }: Heartbeat): void {
  if (epoch === member.epoch) return;
  const isHeld = (partition: TopicPartition): boolean =>
    (member.holdings.get(keyOf(partition))?.state ?? HoldingState.FORMER) !== HoldingState.FORMER;
  if (member.epoch > 0 && epoch === member.previousEpoch && (owned ?? []).every(isHeld)) return;
  throw new KafkaError(KafkaCode.FENCED_MEMBER_EPOCH, `the member's epoch is ${member.epoch}, not ${epoch}`);
}
