// The coordinator of all groups, as a pure state machine. task.ts runs it on the leader of `$kafka-groups`.
//
// Invariant: a group exists only while it has members. Its offsets are positions in the logs that it reads.
import { assert } from '../../wire/assert.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { MessageReader, NO_BYTES } from '../../kafka-wire/schema.ts';
import { ClassicGroup } from './classic-group.ts';
import { ConsumerGroup, Epoch, NO_ASSIGNOR } from './consumer-group.ts';
import { noteFirstFetches, subscriptionsOf } from './first-fetches.ts';
import type { Group, GroupContext, Member } from './group.ts';
import {
  type Call,
  type CallName,
  type CallRequest,
  type CallResponse,
  type DescribedGroup,
  decodeMessage,
} from './messages.ts';
import {
  classicRecord,
  consumerRecord,
  GroupKind,
  type Holding,
  HoldingState,
  recordHead,
  recordWithAssignors,
} from './records.ts';
import { faultOfGrowth, type GroupLimits } from './room.ts';

/** The number of member ids that were issued and not used yet. The oldest one is forgotten first. */
const ISSUED_MAX = 10_000;
/** The size of a group's record without its members, at most. */
const GROUP_SIZE = 1_024;
const NO_GROUP: DescribedGroup = {
  type: 'classic',
  state: 'Dead',
  protocolType: '',
  protocol: '',
  generation: 0,
  members: [],
};

export interface CoordinatorContext extends Omit<GroupContext, 'requireRoom'>, GroupLimits {
  /** The stamp for a commit. It increases whenever a group is stored. */
  readonly stamp: number;
  readonly term: number;
}

/** Who makes a call, and for which group. */
export interface Origin {
  readonly group: string;
  readonly identity: string;
}

export class Coordinator {
  /** The groups that have changed since they were stored. The caller removes the names that it stores. */
  readonly unstored = new Set<string>();
  /** The estimated size of the records of all groups. */
  totalSize = 0;
  readonly #groups = new Map<string, { readonly group: Group; size: number }>();
  /** The expiry of each issued id, by `issuedKeyOf`. */
  readonly #issued = new Map<string, number>();
  /** Increases with every stamp, so that two commits in one millisecond have an order. */
  #stampedMs = 0;

  get isEmpty(): boolean {
    return this.#groups.size === 0 && this.#issued.size === 0 && this.unstored.size === 0;
  }

  get memberCount(): number {
    return [...this.#groups.values()].reduce((count, { group }) => count + group.members.size, 0);
  }

  /** Returns a number that changes whenever a waiting call for this group may be able to finish. */
  revisionOf(name: string): number {
    return this.#groups.get(name)?.group.revision ?? -1;
  }

  get groupNames(): string[] {
    return [...this.#groups.keys()];
  }

  /** Returns the partitions that the group's members are assigned, or those of one member. */
  assignmentsOf(name: string, memberId?: string): Holding[] {
    const members = this.#groups.get(name)?.group.members ?? new Map<string, Member>();
    const wanted = memberId === undefined ? [...members.values()] : [members.get(memberId) ?? []].flat();
    const holdings = wanted.flatMap((member) => [...member.holdings.values()]);
    return holdings.filter(({ state }) => state === HoldingState.ASSIGNED);
  }

  /** Returns 0 for an unknown member. */
  sessionMsOf(name: string, memberId: string): number {
    return this.#groups.get(name)?.group.members.get(memberId)?.sessionMs ?? 0;
  }

  /**
   * Restores a group from its latest record. A record that was written under another uid belongs to the time before a
   * restore. Its members have moved on, so they are dropped.
   */
  load(name: string, record: Buffer, logUid: string, context: CoordinatorContext): void {
    const r = new MessageReader(record);
    const head = recordHead.read(r);
    const rest = r.take(r.remaining);
    if (head.logUid !== logUid) this.unstored.add(name);
    else this.#put(name, restoreGroup(head.kind, rest, context.nowMs), context);
  }

  /** Returns the sections of the group's record, or null if it has no members. */
  encode(name: string, logUid: string): Buffer[] | null {
    return this.#groups.get(name)?.group.encode(logUid) ?? null;
  }

  tick(context: CoordinatorContext): void {
    for (const [key, untilMs] of this.#issued) if (context.nowMs >= untilMs) this.#issued.delete(key);
    for (const [name, { group }] of this.#groups)
      this.#change(name, group, context, () =>
        group.tick(this.#groupContextOf({ group: name, identity: '' }, context)),
      );
  }

  /** Returns null if the caller must wait for a new revision, and then call again. @throws KafkaError */
  call(origin: Origin, call: Call, context: CoordinatorContext): CallResponse<CallName> | null {
    if (call.name === 'list') return this.#list(origin.identity, context);
    if (call.name === 'readers') return this.#readers(origin.identity, call.request.topic, context);
    if (call.name === 'subscriptions')
      return [...this.#groups].flatMap(([name, { group }]) =>
        subscriptionsOf(name, group, call.request.topic),
      );
    if (call.name === 'fetched') {
      const groups = [...this.#groups.values()].map(({ group }) => group);
      noteFirstFetches(groups, origin.identity, call.request, context.nowMs);
      return {};
    }
    const groupContext = this.#groupContextOf(origin, context);
    const known = this.#groups.get(origin.group)?.group;
    if (known !== undefined) this.#change(origin.group, known, context, () => known.advance(groupContext));
    const group =
      this.#groups.get(origin.group)?.group ??
      (call.name === 'reconcile' || call.name === 'reconcileWithAssignor'
        ? new ConsumerGroup()
        : new ClassicGroup());
    const run = (): CallResponse<CallName> | null => this.#run(origin, group, call, groupContext, context);
    return this.#change(origin.group, group, context, run);
  }

  #run(
    origin: Origin,
    group: Group,
    { name, request }: Exclude<Call, { name: 'list' | 'readers' | 'subscriptions' | 'fetched' }>,
    context: GroupContext,
    { stamp, term }: CoordinatorContext,
  ): CallResponse<CallName> | null {
    const { identity } = origin;
    switch (name) {
      case 'issue':
        if (this.#issued.size >= ISSUED_MAX) this.#issued.delete(this.#issued.keys().next().value!);
        this.#issued.set(issuedKeyOf(origin, request.memberId), context.nowMs + request.sessionMs);
        return {};
      case 'join': {
        const classic = asClassic(group, KafkaCode.INCONSISTENT_GROUP_PROTOCOL);
        this.#requireTopics(origin, request, context);
        const key = issuedKeyOf(origin, request.memberId);
        const joined = classic.join(identity, request, request.isNew || this.#issued.has(key), context);
        this.#issued.delete(key);
        return joined;
      }
      case 'sync':
        return asClassic(group, KafkaCode.UNKNOWN_MEMBER_ID).sync(identity, request, context);
      case 'heartbeat':
        asClassic(group, KafkaCode.UNKNOWN_MEMBER_ID).heartbeat(identity, request, context);
        return {};
      case 'leave':
        group.leave(identity, request, context);
        return {};
      case 'reconcile':
      case 'reconcileWithAssignor':
        if (!(group instanceof ConsumerGroup))
          throw mixedProtocols(request.generation === Epoch.JOIN ? KafkaCode.GROUP_ID_NOT_FOUND : null);
        this.#requireTopics(origin, request, context);
        return group.heartbeat(identity, { ...NO_ASSIGNOR, ...request }, context);
      case 'stamp': {
        this.#stampedMs = Math.max(this.#stampedMs + 1, Math.floor(context.nowMs));
        const stampedAt = { term, ms: this.#stampedMs };
        return { stamp, stampedAt, ...judgeCommits(group, identity, request, context) };
      }
      case 'fence':
        return { stamp, topics: [...topicsOf(group)] };
      case 'describe':
        return describeFor(identity, group, context);
    }
  }

  #list(identity: string, context: CoordinatorContext): CallResponse<'list'> {
    return [...this.#groups].flatMap(([name, { group }]) => {
      const { members, type, state, protocolType } = describeFor(identity, group, context);
      return members.length === 0 ? [] : { name, type, state, protocolType };
    });
  }

  #readers(identity: string, topic: string, context: CoordinatorContext): CallResponse<'readers'> {
    const count = context.partitionCountOf(topic);
    return [...this.#groups].flatMap(([name, { group }]) => {
      if (![...group.members.values()].some(({ topics }) => topics.includes(topic))) return [];
      const { state, members: all } = describeFor(identity, group, context);
      const members = all
        .filter(({ topics }) => topics.includes(topic))
        .map((member) => {
          const indexes = member.assigned.flatMap((one) => (one.topic === topic ? one.index : []));
          return {
            ...member,
            partitions: indexes.filter((index) => index >= 0 && index < count).sort((a, b) => a - b),
          };
        });
      return members.length === 0 ? [] : { group: name, state, members };
    });
  }

  #change<T>(name: string, group: Group, context: CoordinatorContext, work: () => T): T {
    const { generation, revision, admissionCount } = group;
    try {
      return work();
    } finally {
      assert(group.generation >= generation, 'the generation of a group never decreases');
      assert(group.generation === generation || group.revision !== revision, 'a new generation is stored');
      if (group.revision !== revision) this.unstored.add(name);
      if (group.revision !== revision || group.admissionCount !== admissionCount)
        this.#put(name, group, context);
    }
  }

  #put(name: string, group: Group, context: CoordinatorContext): void {
    this.totalSize -= this.#groups.get(name)?.size ?? 0;
    if (group.members.size === 0) {
      this.#groups.delete(name);
      return;
    }
    const size = GROUP_SIZE + group.sizeWith(group.members.values(), context);
    this.#groups.set(name, { group, size });
    this.totalSize += size;
  }

  #groupContextOf({ group: name, identity }: Origin, context: CoordinatorContext): GroupContext {
    const requireRoom = (memberCount: number, size: number): void => {
      const fault = faultOfGrowth(context, {
        memberCount,
        size: GROUP_SIZE + size,
        formerSize: this.#groups.get(name)?.size ?? 0,
        totalSize: this.totalSize,
        sizeOfIdentity: () => this.#sizeOfIdentity(identity, context),
      });
      if (fault !== null) throw new KafkaRefusal(KafkaCode.GROUP_MAX_SIZE_REACHED, fault);
    };
    return { ...context, requireRoom };
  }

  /** The size that the groups would have without the members of other identities. */
  #sizeOfIdentity(identity: string, context: CoordinatorContext): number {
    let size = 0;
    for (const { group } of this.#groups.values()) {
      const own = [...group.members.values()].filter((member) => member.identity === identity);
      if (own.length > 0) size += GROUP_SIZE + group.sizeWith(own, context);
    }
    return size;
  }

  /** Checks the permission and the quota for the topics that a member asks for. A member without any counts as one. */
  #requireTopics(
    { group: name, identity }: Origin,
    { memberId, topics, subscriptionsMax }: CallRequest<'join' | 'reconcile'>,
    context: GroupContext,
  ): void {
    const denied = topics?.find((topic) => !context.mayConsume(identity, topic));
    if (denied !== undefined)
      throw new KafkaRefusal(
        KafkaCode.GROUP_AUTHORIZATION_FAILED,
        `"${identity}" needs consume for ${denied}`,
      );
    if (topics === null || subscriptionsMax < 0) return;
    const own = this.#groups.get(name)?.group.members.get(memberId);
    if (own !== undefined && topics.length <= own.topics.length) return;
    let count = Math.max(1, topics.length);
    for (const { group } of this.#groups.values())
      for (const member of group.members.values())
        if (member.identity === identity && member !== own) count += Math.max(1, member.topics.length);
    if (count <= subscriptionsMax) return;
    const message = 'group members subscribe to more topics than --client-subscriptions allows';
    throw new KafkaRefusal(KafkaCode.GROUP_MAX_SIZE_REACHED, message);
  }
}

function restoreGroup(kind: number, record: Buffer, nowMs: number): Group {
  if (kind === GroupKind.CLASSIC) return ClassicGroup.restore(decodeMessage(classicRecord, record), nowMs);
  if (kind === GroupKind.CONSUMER) return ConsumerGroup.restore(decodeMessage(consumerRecord, record), nowMs);
  return ConsumerGroup.restore(decodeMessage(recordWithAssignors, record), nowMs);
}

/** Group names and the names of identities have no line feeds. */
function issuedKeyOf({ group, identity }: Origin, memberId: string): string {
  return `${identity}\n${group}\n${memberId}`;
}

function asClassic(group: Group, code: KafkaCode): ClassicGroup {
  if (group instanceof ClassicGroup) return group;
  throw mixedProtocols(code === KafkaCode.UNKNOWN_MEMBER_ID ? null : code);
}

/** `joinCode` is null for any request but a join, whose sender is simply unknown. */
function mixedProtocols(joinCode: KafkaCode | null): KafkaError {
  if (joinCode === null) return new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
  const message =
    'all members of a group must have the same group.protocol: stop them all before you change it';
  return new KafkaRefusal(joinCode, message);
}

function topicsOf(group: Group): ReadonlySet<string> {
  return new Set([...group.members.values()].flatMap((member) => member.topics));
}

/** A client that is not a member may commit in the topics that no member reads. */
function judgeCommits(
  group: Group,
  identity: string,
  request: CallRequest<'stamp'>,
  context: GroupContext,
): Omit<CallResponse<'stamp'>, 'stamp' | 'stampedAt'> {
  const { generation, partitions } = request;
  if (generation >= 0) {
    const member = group.touch(identity, request, context.nowMs);
    const verdicts = partitions.map((partition) => group.judgeCommit(member, generation, partition));
    return { sessionMs: member.sessionMs, verdicts };
  }
  const topics = topicsOf(group);
  const codeOf = (topic: string): KafkaCode =>
    topics.has(topic) ? KafkaCode.UNKNOWN_MEMBER_ID : KafkaCode.NONE;
  return { sessionMs: 0, verdicts: partitions.map(({ topic }) => ({ code: codeOf(topic), logUid: '' })) };
}

/** Shows an identity only the topics that it may consume, and the members that have such a topic. */
function describeFor(
  identity: string,
  group: Group,
  context: Pick<GroupContext, 'mayConsume'>,
): DescribedGroup {
  const isVisible = (topic: string): boolean => context.mayConsume(identity, topic);
  const described = group.describe();
  const members = described.members.flatMap((member) => {
    const topics = member.topics.filter(isVisible);
    if (topics.length === 0 && group.members.get(member.memberId)!.identity !== identity) return [];
    const assigned = member.assigned.filter(({ topic }) => isVisible(topic));
    if (topics.length === member.topics.length && assigned.length === member.assigned.length) return member;
    const target = member.target.filter(({ topic }) => isVisible(topic));
    return { ...member, topics, assigned, target, metadata: NO_BYTES, assignment: NO_BYTES };
  });
  return members.length === 0 ? NO_GROUP : { ...described, members };
}
