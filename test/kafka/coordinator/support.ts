// The pure coordinator, with a clock, topics and permissions that a test sets.
import { Coordinator, type CoordinatorContext } from '../../../src/kafka/coordinator/coordinator.ts';
import type { Call, CallName, CallRequest, CallResponse } from '../../../src/kafka/coordinator/messages.ts';
import { decodeAssignment, encodeAssignment } from '../../../src/kafka/groups/consumer-protocol.ts';
import { KafkaError } from '../../../src/kafka-wire/errors.ts';
import type { TopicPartition } from '../../../src/wire/partitions.ts';

export const MEMBERS_MAX = 5;
export const SESSION_MS = 10_000;
export const REBALANCE_MS = 30_000;

/** `orders:0 orders:1` */
export const show = (partitions: readonly TopicPartition[]): string =>
  partitions.map(({ topic, index }) => `${topic}:${index}`).join(' ');
export const parse = (text: string): TopicPartition[] =>
  (text.match(/\S+/g) ?? []).map((one) => ({ topic: one.split(':')[0]!, index: Number(one.split(':')[1]) }));

/** Returns Kafka's error code, or 0. */
export function codeOf(work: () => unknown): number {
  try {
    work();
    return 0;
  } catch (error) {
    if (error instanceof KafkaError) return error.code;
    throw error;
  }
}

export class Harness {
  coordinator = new Coordinator();
  nowMs = 0;
  membersMax = MEMBERS_MAX;
  limits = { groupSizeMax: 1 << 20, totalSizeMax: 1 << 24 };
  /** The partitions that are offline, as `show` writes them. */
  offline: string[] = [];
  #version = 0;
  #counts: Record<string, number> = { orders: 4, audit: 1 };
  #uids: Record<string, string> = {};
  #grants: Record<string, readonly string[]> = {};
  readonly #records = new Map<string, Buffer[] | null>();

  get context(): CoordinatorContext {
    return {
      ...this.limits,
      nowMs: this.nowMs,
      version: this.#version,
      stamp: 0,
      term: 1,
      membersPerGroupMax: this.membersMax,
      partitionCountOf: (topic) => this.#counts[topic] ?? 0,
      logUidOf: ({ topic }) => (topic in this.#counts ? (this.#uids[topic] ?? 'first') : ''),
      isOffline: (partition) => this.offline.includes(show([partition])),
      mayConsume: (identity, topic) => this.#grants[identity]?.includes(topic) ?? true,
      mayConsumeSomeTopic: (identity) => this.#grants[identity]?.length !== 0,
    };
  }

  setTopic(topic: string, count: number, uid = 'first'): void {
    this.#counts[topic] = count;
    this.#uids[topic] = uid;
    this.#version++;
  }

  /** An identity without grants may consume everything. */
  grant(identity: string, ...topics: string[]): void {
    this.#grants[identity] = topics;
    this.#version++;
  }

  call<Name extends CallName>(
    name: Name,
    request: CallRequest<Name>,
    identity = 'app',
    group = 'g',
  ): CallResponse<Name> | null {
    try {
      return this.coordinator.call(
        { group, identity },
        { name, request } as Call,
        this.context,
      ) as CallResponse<Name> | null;
    } finally {
      this.#store();
    }
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.coordinator.tick(this.context);
    this.#store();
  }

  /** Replaces the coordinator with one that knows only what was stored. */
  failOver(logUid = 'uid'): void {
    this.coordinator = new Coordinator();
    for (const [name, record] of this.#records)
      if (record !== null) this.coordinator.load(name, Buffer.concat(record), logUid, this.context);
  }

  /** Returns the code for a commit in one partition. */
  commit(memberId: string, generation: number, partition: string, identity = 'app'): number {
    let code = 0;
    const request = { memberId, generation, instanceId: null, partitions: parse(partition) };
    return codeOf(() => (code = this.call('stamp', request, identity)!.verdicts[0]!.code)) || code;
  }

  #store(): void {
    for (const name of this.coordinator.unstored)
      this.#records.set(name, this.coordinator.encode(name, 'uid'));
    this.coordinator.unstored.clear();
  }
}

type JoinOptions = Partial<CallRequest<'join'>> & { identity?: string; group?: string };

/** A client of the classic protocol. */
export class ClassicClient {
  readonly id: string;
  generation = -1;
  joined: CallResponse<'join'> | null = null;
  readonly #harness: Harness;
  readonly #options: JoinOptions;
  #request!: CallRequest<'join'>;
  #ticket = 0;

  constructor(harness: Harness, id: string, options: JoinOptions = {}) {
    this.#harness = harness;
    this.id = id;
    this.#options = options;
  }

  get #sender(): CallRequest<'heartbeat'> {
    return { memberId: this.id, instanceId: this.#options.instanceId ?? null, generation: this.generation };
  }

  /** Sends a new JoinGroup. `owned` is what a cooperative member still reads. Returns whether it has a response. */
  join(owned = ''): boolean {
    this.#request = {
      ...{ memberId: this.id, instanceId: null, clientId: this.id, clientHost: '', subscriptionsMax: -1 },
      ...{ sessionMs: SESSION_MS, rebalanceMs: REBALANCE_MS, protocolType: 'consumer', topics: ['orders'] },
      protocols: [{ name: 'range', metadata: Buffer.from(`${this.id} ${owned}`) }],
      isNew: this.#ticket === 0,
      ticket: this.id.charCodeAt(0) * 1000 + ++this.#ticket,
      owned: parse(owned),
      ...this.#options,
    };
    return this.poll();
  }

  /** Repeats the JoinGroup that is waiting. */
  poll(): boolean {
    this.joined = this.#call('join', this.#request);
    this.#request = { ...this.#request, isNew: false };
    this.generation = this.joined?.generation ?? this.generation;
    return this.joined !== null;
  }

  /** Returns the member's partitions, or null while it waits. A leader passes the shares of all members. */
  sync(shares: Record<string, string> = {}): string | null {
    const assignments = Object.entries(shares).map(([memberId, share]) => ({
      memberId,
      assignment: encodeAssignment(parse(share)),
    }));
    const synced = this.#call('sync', { ...this.#sender, assignments });
    return synced === null ? null : show(decodeAssignment(synced.assignment));
  }

  heartbeat(): number {
    return codeOf(() => this.#call('heartbeat', this.#sender));
  }

  commit(partition: string, generation = this.generation): number {
    return this.#harness.commit(this.id, generation, partition, this.#options.identity);
  }

  leave(): void {
    this.#call('leave', this.#sender);
  }

  #call<Name extends CallName>(name: Name, request: CallRequest<Name>): CallResponse<Name> | null {
    return this.#harness.call(name, request, this.#options.identity, this.#options.group);
  }
}
