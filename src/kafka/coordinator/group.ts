// What the groups of both protocols share: their members, the partitions that each one holds, and the rule for commits.
//
// Invariant: a member holds a partition from its assignment until another member is assigned it. Every change that a
// client can learn of increases `revision`, and the caller stores the group before it responds.
import { assert } from '../../wire/assert.ts';
import { NONE } from '../../wire/limits.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { type CallResponse, type DescribedGroup, OTHERS_PARTITION, type Sender } from './messages.ts';
import { type Holding, HoldingState, type MemberRecord } from './records.ts';

/** The sizes of a member, a string and a partition in a group's record, without their texts. */
const MEMBER_SIZE = 80;
const STRING_SIZE = 2;
const HOLDING_SIZE = 48;

/** The time, and what the coordinator's node knows about topics and permissions. */
export interface GroupContext {
  readonly nowMs: number;
  /** Changes whenever one of the next four methods may return something else. */
  readonly version: number;
  /** Returns 0 for an unknown topic. */
  partitionCountOf(topic: string): number;
  /** Returns '' if the partition has no log. */
  logUidOf(partition: TopicPartition): string;
  mayConsume(identity: string, topic: string): boolean;
  mayConsumeSomeTopic(identity: string): boolean;
  /** A client that cannot fetch the offset of one new partition starts none, so such a partition is withheld. */
  isOffline(partition: TopicPartition): boolean;
  /** Throws KafkaError unless the group may grow to this many members, and this size of its record. */
  requireRoom(memberCount: number, size: number): void;
}

export interface Member extends Omit<MemberRecord, 'holdings'> {
  /** By `keyOf`. */
  holdings: Map<string, Holding>;
  seenMs: number;
}

/** Where the member that holds a partition began to read it. See first-fetches.ts. */
export interface FirstFetch {
  readonly assignedMs: number;
  isAwaited: boolean;
  /** The Fetch requests that may be the member's, and their offset. It is NONE unless they agree. */
  fetchCount: number;
  offset: number;
}

type Verdict = CallResponse<'stamp'>['verdicts'][number];

export const keyOf = ({ topic, index }: TopicPartition): string => `${index} ${topic}`;

export function assignedOf({ holdings }: Member): TopicPartition[] {
  return [...holdings.values()].flatMap(({ topic, index, state }) =>
    state === HoldingState.ASSIGNED ? { topic, index } : [],
  );
}

export function toRecord<M extends Member>(member: M): Omit<M, 'holdings'> & MemberRecord {
  return { ...member, holdings: [...member.holdings.values()] };
}

/** The member gets a full session timeout to find the new coordinator. */
export function fromRecord<R extends MemberRecord>(record: R, nowMs: number): Omit<R, 'holdings'> & Member {
  const holdings = new Map(record.holdings.map((holding) => [keyOf(holding), holding]));
  return { ...record, holdings, seenMs: nowMs };
}

/** A character takes up to three bytes, except in a topic's name. */
export function profileSizeOf(member: Member): number {
  const { memberId, instanceId, clientId, clientHost, identity } = member;
  let size = MEMBER_SIZE + 3 * (memberId.length + clientId.length + clientHost.length + identity.length);
  for (const topic of member.topics) size += STRING_SIZE + topic.length;
  return size + 3 * (instanceId?.length ?? 0);
}

export abstract class Group<M extends Member = Member> {
  /** In the order in which they joined. */
  readonly members = new Map<string, M>();
  /** Not stored, so a holding from an earlier coordinator has no entry. */
  readonly firstFetches = new WeakMap<Holding, FirstFetch>();
  generation = 0;
  revision = 0;
  /** Counts the joins, which can change the group's size without a new revision. */
  admissionCount = 0;
  #checkedVersion: number | null = null;

  /** Removes the members that are late, or whose topics have changed under them. */
  advance(context: GroupContext): void {
    const isChanged = this.#checkedVersion !== context.version;
    this.#checkedVersion = context.version;
    const removed = [...this.members.values()].filter(
      (member) =>
        context.nowMs - member.seenMs >= member.sessionMs ||
        this.isOverdue(member, context.nowMs) ||
        (isChanged && !checkTopics(member, context)),
    );
    if (removed.length > 0) this.remove(removed, context);
    if (isChanged) this.topicsChanged(context);
  }

  /** Runs once per tick of the coordinator, whereas `advance` also precedes each call. */
  tick(context: GroupContext): void {
    this.advance(context);
  }

  /** Another identity may remove a member if it may consume all of the member's topics, as Kafka's tools do. */
  leave(identity: string, { memberId, instanceId }: Omit<Sender, 'generation'>, context: GroupContext): void {
    const member = instanceId === null ? this.members.get(memberId) : this.findInstance(instanceId);
    if (member === undefined || !mayReplace(identity, member, context))
      throw new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
    if (memberId !== '' && memberId !== member.memberId) throw new KafkaError(KafkaCode.FENCED_INSTANCE_ID);
    this.remove([member], context);
  }

  /**
   * Kafka refuses every commit that a rebalance has overtaken, and the next reader then repeats records. Here such a
   * commit is accepted unless the partition has since gone to another member, or the member has committed it in a
   * later generation.
   */
  judgeCommit(member: M, generation: number, partition: TopicPartition): Verdict {
    assert(this.#has(member), 'only a current member may commit');
    const key = keyOf(partition);
    const holding = member.holdings.get(key);
    const current = this.generationOf(member);
    const isAllowed =
      holding === undefined
        ? generation === current && ![...this.members.values()].some(({ holdings }) => holdings.has(key))
        : holding.since <= generation && generation <= current;
    if (isAllowed && holding !== undefined && holding.since < generation) {
      holding.since = generation;
      this.revision++;
    }
    if (isAllowed) return { code: KafkaCode.NONE, logUid: holding?.logUid ?? '' };
    const isOthers = holding === undefined && generation === current;
    return { code: this.staleCommitCode(generation === current), logUid: isOthers ? OTHERS_PARTITION : '' };
  }

  /** Returns the sender's member, and extends its session. @throws KafkaError */
  touch(identity: string, { memberId, instanceId }: Omit<Sender, 'generation'>, nowMs: number): M {
    const member = this.members.get(memberId);
    if (member?.identity === identity) {
      member.seenMs = nowMs;
      return member;
    }
    // After its own session timeout, librdkafka can send a request without its id.
    const isReplaced = memberId !== '' && this.findInstance(instanceId) !== undefined;
    throw new KafkaError(isReplaced ? KafkaCode.FENCED_INSTANCE_ID : KafkaCode.UNKNOWN_MEMBER_ID);
  }

  /** An estimate of the size of the group's record, once every partition of its topics is assigned. */
  sizeWith(members: Iterable<M>, context: Pick<GroupContext, 'partitionCountOf'>): number {
    const topics = new Set<string>();
    let size = 0;
    let heldSize = 0;
    for (const member of members) {
      size += this.sizeOf(member);
      for (const topic of member.topics) topics.add(topic);
      for (const { topic } of member.holdings.values()) heldSize += HOLDING_SIZE + topic.length;
    }
    let wantedSize = 0;
    for (const topic of topics) wantedSize += context.partitionCountOf(topic) * (HOLDING_SIZE + topic.length);
    return size + Math.max(heldSize, wantedSize);
  }

  /** Returns the members as they are, whoever asks. */
  abstract describe(): DescribedGroup;
  /** Returns the sections of the group's record. */
  abstract encode(logUid: string): Buffer[];

  protected abstract generationOf(member: M): number;
  protected abstract staleCommitCode(isCurrentGeneration: boolean): KafkaCode;
  protected abstract sizeOf(member: M): number;
  /** Whether the member has not done its part of a rebalance in time. */
  protected abstract isOverdue(member: M, nowMs: number): boolean;
  protected abstract membersChanged(context: GroupContext): void;
  protected abstract topicsChanged(context: GroupContext): void;

  protected findInstance(instanceId: string | null): M | undefined {
    if (instanceId === null) return undefined;
    return [...this.members.values()].find((member) => member.instanceId === instanceId);
  }

  /** Returns the static member whose place a new one takes. @throws KafkaError if that belongs to somebody else */
  protected findPredecessor(
    identity: string,
    instanceId: string | null,
    context: GroupContext,
  ): M | undefined {
    const member = this.findInstance(instanceId);
    if (member === undefined || mayReplace(identity, member, context)) return member;
    const message =
      'a client of another identity uses this group.instance.id in the group: choose another one';
    throw new KafkaRefusal(KafkaCode.GROUP_AUTHORIZATION_FAILED, message);
  }

  /** Adds a member, or puts it in the place of `former`. @throws KafkaError if a limit is reached */
  protected admit(member: M, former: M | undefined, context: GroupContext): void {
    assert(former === undefined || this.#has(former), 'a member takes the place of a current one');
    assert(
      !this.members.has(member.memberId) || member.memberId === former?.memberId,
      'a member id is in use only once',
    );
    const before = [...this.members.values()];
    const after = former === undefined ? [...before, member] : before.map((m) => (m === former ? member : m));
    context.requireRoom(after.length, this.sizeWith(after, context));
    this.admissionCount++;
    // The successor of a static member also takes its place in the order.
    const isRenamed = former !== undefined && former.memberId !== member.memberId;
    if (isRenamed) this.members.clear();
    for (const one of isRenamed ? after : [member]) this.members.set(one.memberId, one);
  }

  protected remove(members: readonly M[], context: GroupContext): void {
    for (const { memberId } of members) this.members.delete(memberId);
    this.revision++;
    this.membersChanged(context);
  }

  /** Assigns a partition to a member in the given generation. */
  protected grant(member: M, partition: TopicPartition, generation: number, context: GroupContext): void {
    assert(this.#has(member), 'a partition goes to a current member');
    assert(generation === this.generation, 'a partition is assigned in the current generation');
    const key = keyOf(partition);
    const held = member.holdings.get(key);
    if (held?.state === HoldingState.ASSIGNED) return;
    const logUid = context.logUidOf(partition);
    const since = held?.logUid === logUid ? held.since : generation;
    const holding: Holding = { ...partition, state: HoldingState.ASSIGNED, since, logUid };
    member.holdings.set(key, holding);
    this.firstFetches.set(holding, {
      assignedMs: context.nowMs,
      isAwaited: true,
      fetchCount: 0,
      offset: NONE,
    });
  }

  /** Ends the former holdings of the partitions that other members now have, and of topics that are no longer read. */
  protected endFormerHoldings(): void {
    const assigned = new Set([...this.members.values()].flatMap((member) => assignedOf(member).map(keyOf)));
    for (const member of this.members.values()) {
      const topics = new Set(member.topics);
      for (const [key, { topic, state }] of member.holdings)
        if (state === HoldingState.FORMER && (assigned.has(key) || !topics.has(topic)))
          member.holdings.delete(key);
    }
  }

  #has(member: M): boolean {
    return this.members.get(member.memberId) === member;
  }
}

function mayReplace(identity: string, member: Member, context: GroupContext): boolean {
  if (identity === member.identity) return true;
  return member.topics.length > 0 && member.topics.every((topic) => context.mayConsume(identity, topic));
}

/**
 * Returns false if the member has lost a permission, or reads a log that was replaced. A client drops its offset in
 * such a log only when it is expelled. Also records the uids that were unknown at the assignment.
 */
function checkTopics(member: Member, context: GroupContext): boolean {
  for (const holding of member.holdings.values()) {
    const logUid = context.logUidOf(holding);
    holding.logUid ||= logUid;
    if (logUid !== '' && logUid !== holding.logUid && holding.state !== HoldingState.FORMER) return false;
  }
  if (member.topics.length === 0) return context.mayConsumeSomeTopic(member.identity);
  return member.topics.every((topic) => context.mayConsume(member.identity, topic));
}
