// A group under Kafka's classic protocol. In each rebalance, all members join, one of them computes the assignment,
// and the others wait for it.
//
// Invariant: a client assigns the partitions only if every member may consume all topics of the group. Otherwise the
// coordinator does, so that no member learns or decides anything about the topics of another identity.
import { unpooled } from '../../wire/bytes.ts';
import { assert } from '../../wire/assert.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import {
  ABSENT_LEADER,
  decodeAssignment,
  encodeAssignment,
  LEADER_TOPICS_ASSIGNORS,
  needsOwnAssignor,
  PROTOCOL_TYPE,
} from '../groups/consumer-protocol.ts';
import { issueTimeOf } from '../groups/member-ids.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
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
import type { CallRequest, CallResponse, DescribedGroup, Sender } from './messages.ts';
import { assignRanges } from './ranges.ts';
import {
  type ClassicRecord,
  classicMember,
  classicRecord,
  encodeSections,
  GroupKind,
  HoldingState,
} from './records.ts';

/** The size of a protocol in a group's record, without its name and metadata. */
const PROTOCOL_SIZE = 6;
const NO_TICKET = -1;
/** The leader of a group whose partitions the coordinator assigns. */
const NO_LEADER = '';

/** The states have Kafka's names, and follow each other in this order. A rebalance can begin in any of them. */
type ClassicState =
  /** The group waits for its members to join. */
  | 'PreparingRebalance'
  /** The group has a new generation, and waits for its assignment. */
  | 'CompletingRebalance'
  | 'Stable';

type JoinRequest = CallRequest<'join'>;

interface ClassicMember
  extends Member,
    Pick<ClassicRecord['members'][number], 'protocols' | 'assignment' | 'ticket'> {
  /** The JoinGroup request that waits for the other members, or null. */
  waiting: Pick<JoinRequest, 'ticket' | 'owned'> | null;
  /** Whether the client may have received an assignment under this id. */
  hasSynced: boolean;
}

interface Share {
  readonly assignment: Buffer;
  readonly partitions: readonly TopicPartition[];
}

export class ClassicGroup extends Group<ClassicMember> {
  #assignedGeneration = 0;
  #isPreparing = false;
  #protocolType = '';
  #protocol = '';
  #leader = NO_LEADER;
  /** When the current step of a rebalance ends. */
  #deadlineMs = Infinity;
  /** Whether the assignment may no longer fit the topics. */
  #mayBeOutdated = false;
  /** The subscribed topics that did not exist when a client assigned the partitions. They are not stored. */
  #missingTopics: readonly string[] = [];

  static restore(record: ClassicRecord, nowMs: number): ClassicGroup {
    const group = new ClassicGroup();
    group.generation = record.generation;
    group.#assignedGeneration = record.assignedGeneration;
    group.#isPreparing = record.isPreparing;
    group.#protocolType = record.protocolType;
    group.#protocol = record.protocol;
    group.#leader = record.leader;
    for (const member of record.members)
      group.members.set(member.memberId, { ...fromRecord(member, nowMs), waiting: null, hasSynced: true });
    group.#startDeadline(nowMs);
    return group;
  }

  get #state(): ClassicState {
    if (this.#isPreparing) return 'PreparingRebalance';
    return this.#isAssigned ? 'Stable' : 'CompletingRebalance';
  }

  /** Whether the current generation has its assignment, which stays valid while the next rebalance is prepared. */
  get #isAssigned(): boolean {
    return this.#assignedGeneration === this.generation;
  }

  /** `isInvited` says whether an unknown member may use its id. Returns null while the member has to wait. */
  join(
    identity: string,
    request: JoinRequest,
    isInvited: boolean,
    context: GroupContext,
  ): CallResponse<'join'> | null {
    const isNew = isInvited && !this.members.has(request.memberId);
    const known = isNew ? undefined : this.touch(identity, request, context.nowMs);
    // A generation that awaits its assignment is void once the next rebalance has begun.
    const isUsable =
      this.#state !== 'PreparingRebalance' || (this.#isAssigned && request.memberId !== this.#leader);
    const isRepeated = request.ticket === (known?.waiting?.ticket ?? (isUsable ? known?.ticket : null));
    if (!isRepeated) {
      if (known?.hasSynced) this.#requireHeld(known, request.owned, context);
      const former = known ?? this.findPredecessor(identity, request.instanceId, context);
      // A static member may have given up on this request, and joined through another node. If it has not,
      // it retries with a new id.
      if (former !== undefined && issueTimeOf(former.memberId) > issueTimeOf(request.memberId))
        throw new KafkaError(KafkaCode.COORDINATOR_LOAD_IN_PROGRESS);
      this.#enter(identity, request, former, context);
    }
    const member = this.members.get(request.memberId)!;
    if (member.waiting !== null) return null;
    const members = member.memberId === this.#leader ? [...this.members.values()] : [];
    return {
      generation: this.generation,
      protocol: this.#protocolOf(member),
      leader: this.#leader || ABSENT_LEADER,
      skipsAssignment: members.length > 0 && this.#isAssigned,
      members: members.map((one) => ({ ...one, metadata: this.#metadataOf(one) })),
    };
  }

  /** Returns null while the leader's assignment is awaited. */
  sync(identity: string, request: CallRequest<'sync'>, context: GroupContext): CallResponse<'sync'> | null {
    const member = this.#touchCurrent(identity, request, context.nowMs);
    switch (this.#state) {
      case 'PreparingRebalance':
        if (!this.#isAssigned) throw new KafkaError(KafkaCode.REBALANCE_IN_PROGRESS);
        break;
      case 'CompletingRebalance':
        if (member.memberId !== this.#leader) return null;
        this.#adoptFromLeader(request.assignments, context);
        break;
      case 'Stable':
        break;
    }
    assert(this.#isAssigned, 'a member receives the assignment of its own generation');
    member.hasSynced = true;
    return {
      protocolType: this.#protocolType,
      protocol: this.#protocolOf(member),
      assignment: member.assignment,
    };
  }

  heartbeat(identity: string, sender: Sender, context: GroupContext): void {
    this.#touchCurrent(identity, sender, context.nowMs);
    if (this.#mayBeOutdated && this.#state === 'Stable') {
      if (this.#leader === NO_LEADER) this.#checkRanges(context);
      else this.#checkMissingTopics(context);
    }
    if (this.#state === 'PreparingRebalance') throw new KafkaError(KafkaCode.REBALANCE_IN_PROGRESS);
  }

  describe(): DescribedGroup {
    return {
      type: 'classic',
      state: this.#state,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      generation: this.generation,
      members: [...this.members.values()].map((member) => {
        const [assigned, metadata] = [assignedOf(member), this.#metadataOf(member)];
        return { ...member, generation: this.generation, assigned, target: assigned, metadata };
      }),
    };
  }

  encode(logUid: string): Buffer[] {
    const record = {
      generation: this.generation,
      assignedGeneration: this.#assignedGeneration,
      isPreparing: this.#isPreparing,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      leader: this.#leader,
      members: [...this.members.values()].map(toRecord),
    };
    return encodeSections({ kind: GroupKind.CLASSIC, logUid }, classicRecord, classicMember, record);
  }

  protected generationOf(): number {
    return this.generation;
  }

  /** After ILLEGAL_GENERATION a client gives up all of its partitions, which a current member need not do. */
  protected staleCommitCode(isCurrentGeneration: boolean): KafkaCode {
    return isCurrentGeneration ? KafkaCode.REBALANCE_IN_PROGRESS : KafkaCode.ILLEGAL_GENERATION;
  }

  protected sizeOf(member: ClassicMember): number {
    return member.protocols.reduce(
      (size, { name, metadata }) => size + PROTOCOL_SIZE + 3 * name.length + metadata.length,
      profileSizeOf(member) + member.assignment.length,
    );
  }

  protected isOverdue({ memberId, waiting }: ClassicMember, nowMs: number): boolean {
    if (nowMs < this.#deadlineMs) return false;
    switch (this.#state) {
      case 'PreparingRebalance':
        return waiting === null;
      case 'CompletingRebalance':
        return memberId === this.#leader;
      case 'Stable':
        return false;
    }
  }

  /** Begins a rebalance, and ends its first step if all members have joined. */
  protected membersChanged(context: GroupContext): void {
    if (this.#state !== 'PreparingRebalance') {
      this.#isPreparing = true;
      this.revision++;
      this.#startDeadline(context.nowMs);
    }
    const members = [...this.members.values()];
    if (members.length === 0 || members.some(({ waiting }) => waiting === null)) return;
    this.generation++;
    this.revision++;
    this.#isPreparing = false;
    this.#startDeadline(context.nowMs);
    const protocol = electProtocol(members);
    this.#protocol = protocol ?? members[0]!.protocols[0]!.name;
    if (protocol === null || missesTopics(protocol, members) || !isShared(members, context)) {
      this.#leader = NO_LEADER;
      this.#assignRanges(members, context);
    } else if (!this.members.has(this.#leader)) {
      this.#leader = members[0]!.memberId;
    }
    for (const member of members)
      Object.assign(member, { ticket: member.waiting!.ticket, waiting: null, seenMs: context.nowMs });
  }

  protected topicsChanged(): void {
    this.#mayBeOutdated = true;
  }

  /** `former` is the same member before this request, or the static member that it replaces. */
  #enter(
    identity: string,
    request: JoinRequest,
    former: ClassicMember | undefined,
    context: GroupContext,
  ): void {
    const { memberId, clientId, clientHost, sessionMs, rebalanceMs, topics, protocols, ticket, owned } =
      request;
    const member: ClassicMember = {
      ...{ memberId, clientId, clientHost, identity, sessionMs, rebalanceMs, topics, protocols },
      instanceId: former === undefined ? request.instanceId : former.instanceId,
      holdings: former?.holdings ?? new Map(),
      assignment: former?.assignment ?? NO_BYTES,
      seenMs: context.nowMs,
      ticket: NO_TICKET,
      hasSynced: former?.memberId === memberId && former.hasSynced,
      waiting: { ticket, owned },
    };
    this.#requireFit(member, former, request.protocolType, context);
    const isSettled =
      former !== undefined && this.#state !== 'PreparingRebalance' && this.#keepsGeneration(former, member);
    this.admit(member, former, context);
    this.#protocolType = request.protocolType;
    if (former !== undefined && former.memberId !== memberId) this.revision++;
    if (former?.memberId === this.#leader) this.#leader = memberId;
    if (isSettled) Object.assign(member, { ticket, waiting: null });
    else this.membersChanged(context);
  }

  /**
   * A delayed JoinGroup can take a member through a generation without its knowledge. If that has moved a partition
   * which the member still reads, it is expelled, so that it drops its offset.
   */
  #requireHeld(member: ClassicMember, owned: readonly TopicPartition[], context: GroupContext): void {
    if (owned.every((partition) => member.holdings.has(keyOf(partition)))) return;
    this.remove([member], context);
    throw new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
  }

  /** Whether a member that joins again can continue in the current generation. */
  #keepsGeneration(former: ClassicMember, member: ClassicMember): boolean {
    if (former.memberId !== member.memberId) {
      const names = ({ protocols, topics }: ClassicMember): string =>
        JSON.stringify([protocols.map(({ name }) => name), topics.toSorted()]);
      return (
        this.#state === 'Stable' && former.identity === member.identity && names(former) === names(member)
      );
    }
    // The leader rejoins with the same metadata when a topic has gained partitions.
    if (this.#state === 'Stable' && member.memberId === this.#leader) return false;
    return (
      former.protocols.length === member.protocols.length &&
      former.protocols.every(
        ({ name, metadata }, i) =>
          name === member.protocols[i]!.name && metadata.equals(member.protocols[i]!.metadata),
      )
    );
  }

  /** Plain consumers always fit together, because the coordinator can assign their partitions. */
  #requireFit(
    member: ClassicMember,
    former: Member | undefined,
    protocolType: string,
    context: GroupContext,
  ): void {
    const all = [...this.members.values()].filter((other) => other !== former).concat(member);
    if (all.length > 1 && protocolType !== this.#protocolType) {
      const message = 'the group has members of another kind of application: choose another group.id';
      throw new KafkaRefusal(KafkaCode.INCONSISTENT_GROUP_PROTOCOL, message);
    }
    if (!all.some(({ protocols }) => needsOwnAssignor(protocolType, protocols[0]!.name))) return;
    if (electProtocol(all) === null) {
      const message = 'the members of the group have no assignor in common: choose another group.id';
      throw new KafkaRefusal(KafkaCode.INCONSISTENT_GROUP_PROTOCOL, message);
    }
    if (isShared(all, context)) return;
    const message =
      'in a group with its own assignor, every member must have consume on the topics of all members';
    throw new KafkaRefusal(KafkaCode.GROUP_AUTHORIZATION_FAILED, message);
  }

  #adoptFromLeader(assignments: CallRequest<'sync'>['assignments'], context: GroupContext): void {
    const given = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
    const shares = new Map<string, Share>();
    const members = [...this.members.values()];
    const planned = members.map((member) => {
      const assignment = given.get(member.memberId) ?? NO_BYTES;
      const all = this.#protocolType === PROTOCOL_TYPE ? decodeAssignment(assignment) : [];
      const partitions = all.filter(({ topic }) => context.mayConsume(member.identity, topic));
      shares.set(member.memberId, { assignment, partitions });
      const holding = { state: HoldingState.ASSIGNED, since: 0, logUid: '' };
      const holdings = new Map(
        partitions.map((partition) => [keyOf(partition), { ...partition, ...holding }]),
      );
      return { ...member, assignment, holdings };
    });
    context.requireRoom(members.length, this.sizeWith(planned, context));
    this.#adopt(shares, context);
    const unassigned = new Set(members.flatMap(({ topics }) => topics));
    for (const { topic } of members.flatMap(assignedOf)) unassigned.delete(topic);
    this.#missingTopics = [...unassigned].filter((topic) => context.partitionCountOf(topic) === 0);
  }

  /**
   * The recreation of one topic expels its readers, so the group can rebalance while another topic is still deleted.
   * librdkafka would notice that topic's return only after five minutes.
   */
  #checkMissingTopics(context: GroupContext): void {
    this.#mayBeOutdated = false;
    if (this.#missingTopics.some((topic) => context.partitionCountOf(topic) > 0))
      this.membersChanged(context);
  }

  /**
   * A cooperative member still reads the partitions that it claims. Such a partition moves in two rebalances, so that
   * its reader can commit first. A member whose claim is stale loses the partition too, and so drops its offset.
   */
  #assignRanges(members: readonly ClassicMember[], context: GroupContext): void {
    const ranges = assignRanges(members, context.partitionCountOf);
    const withheld = new Set<string>();
    for (const { memberId, holdings, waiting } of members) {
      const range = new Set(ranges.get(memberId)!.map(keyOf));
      const owned = new Set(waiting!.owned.map(keyOf));
      for (const key of owned) if (holdings.has(key) !== range.has(key)) withheld.add(key);
      for (const key of ranges.get(memberId)!.filter(context.isOffline).map(keyOf))
        if (!owned.has(key)) withheld.add(key);
    }
    const shares = new Map<string, Share>();
    for (const [memberId, range] of ranges) {
      const partitions = range.filter((partition) => !withheld.has(keyOf(partition)));
      shares.set(memberId, { assignment: encodeAssignment(partitions), partitions });
    }
    this.#adopt(shares, context);
    this.#mayBeOutdated = withheld.size > 0;
  }

  /** Begins a rebalance unless the members have their ranges, apart from the partitions that are still offline. */
  #checkRanges(context: GroupContext): void {
    const ranges = assignRanges(this.members.values(), context.partitionCountOf);
    this.#mayBeOutdated = false;
    for (const { memberId, assignment, holdings } of this.members.values()) {
      const range = ranges.get(memberId)!;
      const due = range.filter(
        (one) => holdings.get(keyOf(one))?.state === HoldingState.ASSIGNED || !context.isOffline(one),
      );
      if (due.length < range.length) this.#mayBeOutdated = true;
      if (!assignment.equals(encodeAssignment(due))) this.membersChanged(context);
    }
  }

  #adopt(shares: ReadonlyMap<string, Share>, context: GroupContext): void {
    assert(
      this.#state === 'CompletingRebalance',
      'a generation is assigned once, after all members have joined',
    );
    for (const member of this.members.values()) {
      const { assignment, partitions } = shares.get(member.memberId)!;
      const kept = new Set(partitions.map(keyOf));
      member.assignment = unpooled(assignment);
      for (const [key, holding] of member.holdings) if (!kept.has(key)) holding.state = HoldingState.FORMER;
      for (const partition of partitions) this.grant(member, partition, this.generation, context);
    }
    this.endFormerHoldings();
    this.#assignedGeneration = this.generation;
    this.revision++;
  }

  #startDeadline(nowMs: number): void {
    this.#deadlineMs =
      nowMs + Math.max(1, ...[...this.members.values()].map(({ rebalanceMs }) => rebalanceMs));
  }

  #touchCurrent(identity: string, sender: Sender, nowMs: number): ClassicMember {
    const member = this.touch(identity, sender, nowMs);
    if (sender.generation !== this.generation) throw new KafkaError(KafkaCode.ILLEGAL_GENERATION);
    return member;
  }

  /** If the coordinator assigns the partitions, each member is told that its favorite assignor did. */
  #protocolOf({ protocols }: ClassicMember): string {
    return this.#leader === NO_LEADER ? protocols[0]!.name : this.#protocol;
  }

  #metadataOf(member: ClassicMember): Buffer {
    const protocol = this.#protocolOf(member);
    return (member.protocols.find(({ name }) => name === protocol) ?? member.protocols[0]!).metadata;
  }
}

/** Each member votes for its favorite among the protocols that all members have. Returns null if there is none. */
function electProtocol(members: readonly ClassicMember[]): string | null {
  const offers = members.map(({ protocols }) => new Set(protocols.map(({ name }) => name)));
  const common = [...offers[0]!].filter((name) => offers.every((offer) => offer.has(name)));
  const favorites = offers.map((offer) => [...offer].find((name) => common.includes(name)));
  const votesOf = (name: string): number => favorites.filter((favorite) => favorite === name).length;
  return common.sort((a, b) => votesOf(b) - votesOf(a))[0] ?? null;
}

/** Whether the clients' assignor would leave some partitions without a reader. */
function missesTopics(protocol: string, members: readonly Member[]): boolean {
  if (!LEADER_TOPICS_ASSIGNORS.includes(protocol)) return false;
  return new Set(members.map(({ topics }) => topics.toSorted().join())).size > 1;
}

/** Whether every member may consume the topics of all members. */
function isShared(members: readonly Member[], context: GroupContext): boolean {
  const identities = new Set(members.map(({ identity }) => identity));
  const topics = [...new Set(members.flatMap((member) => member.topics))];
  return [...identities].every((identity) => topics.every((topic) => context.mayConsume(identity, topic)));
}
