// A member under the protocol of KIP-848.
import { byTopic } from '../../../src/kafka/groups/consumer-protocol.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/kafka/requests/consumer-group-heartbeat.ts';
import { topicIdOf } from '../../../src/kafka/topics/ids.ts';
import type { RequestOf } from '../../kafka/support/client.ts';
import { GROUP, logOf, type Membership, partitionOf } from './group-requests.ts';
import type { ClientWorld, KafkaLink } from './link.ts';
import { BUSY_CODES, type Member, type MemberOptions, type Reader, topicsOf } from './member.ts';

const { NONE, UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, STALE_MEMBER_EPOCH } = KafkaCode;
/** With these subscriptions, a group is large enough to be stored in parts. */
const ABSENT_TOPICS = Array.from({ length: 22 }, (_, i) => `absent-${i}`.padEnd(200, '-'));

export class HeartbeatMember implements Member {
  membership: Membership;
  readonly #world: ClientWorld;
  readonly #link: KafkaLink;
  readonly #reader: Reader;
  readonly #options: MemberOptions;
  readonly #assignor: string | null;
  readonly #absentTopics: readonly string[];
  #skipsFirstTopic = false;
  /** The topics and the logs that the coordinator has certainly received. Both are null after a failure. */
  #sentTopics: string | null = null;
  #sentOwned: string | null = null;
  /** The id under which each topic was assigned. */
  readonly #ids = new Map<string, string>();

  constructor(world: ClientWorld, link: KafkaLink, reader: Reader, options: MemberOptions) {
    this.#world = world;
    this.#link = link;
    this.#reader = reader;
    this.#options = options;
    const number = link.prng.next32();
    this.#assignor = number % 3 === 0 ? 'uniform' : null;
    this.#absentTopics = number % 2 === 0 ? ABSENT_TOPICS : [];
    this.membership = {
      group: options.group ?? GROUP,
      memberId: `${link.name}-${number}`,
      generation: 0,
    };
  }

  get mustJoin(): boolean {
    return this.membership.generation === 0;
  }

  async poll(): Promise<void> {
    const reader = this.#reader;
    const topics = topicsOf(this.#options.logs, this.#skipsFirstTopic && this.#world.isFaulty);
    const owned = byTopic(reader.owned.map(partitionOf)).map(({ name, partitions }) => ({
      id: this.#ids.get(name)!,
      partitions,
    }));
    const request = {
      ...this.#request(this.membership.generation),
      topics: topics.join() === this.#sentTopics ? null : [...topics, ...this.#absentTopics],
      assignor: this.#assignor,
      owned: reader.owned.join() === this.#sentOwned ? null : owned,
    };
    [this.#sentTopics, this.#sentOwned] = [null, null];
    const response = await this.#link.call(CONSUMER_GROUP_HEARTBEAT, request);
    this.handle('ConsumerGroupHeartbeat', response?.error ?? null, [FENCED_MEMBER_EPOCH]);
    if (response?.error !== NONE) return;
    this.membership = { ...this.membership, generation: response.memberEpoch };
    this.#sentTopics = topics.join();
    if (response.assignment === null) {
      this.#sentOwned = reader.owned.join();
      return;
    }
    // A new topic's salt is its highest partition index, or 0 if it began as a plain log or below active version 8.
    const names = new Map(
      this.#options.logs.map(partitionOf).map(({ topic, index }) => [topicIdOf(topic, index), topic]),
    );
    for (const { id } of response.assignment.topics) this.#ids.set(names.get(id)!, id);
    const assigned = response.assignment.topics.flatMap(({ id, partitions }) =>
      partitions.map((index) => logOf({ topic: names.get(id)!, index })),
    );
    reader.assign(assigned);
    await reader.revoke(reader.owned.filter((log) => !assigned.includes(log)));
  }

  handle(what: string, code: number | null, expected: readonly number[], details = ''): void {
    this.#link.expect(
      what,
      code,
      [...BUSY_CODES, UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH, ...expected],
      details,
    );
    if (code !== UNKNOWN_MEMBER_ID && code !== FENCED_MEMBER_EPOCH) return;
    this.membership = { ...this.membership, generation: 0 };
    [this.#sentTopics, this.#sentOwned] = [null, null];
    this.#reader.loseAll();
  }

  changeSubscription(): void {
    this.#skipsFirstTopic = !this.#skipsFirstTopic;
  }

  async leave(): Promise<void> {
    const response = await this.#link.call(CONSUMER_GROUP_HEARTBEAT, this.#request(-1));
    this.#link.expect('ConsumerGroupHeartbeat', response?.error ?? null, [...BUSY_CODES, UNKNOWN_MEMBER_ID]);
  }

  #request(memberEpoch: number): RequestOf<typeof CONSUMER_GROUP_HEARTBEAT> {
    const rebalanceTimeoutMs = this.#options.sessionMs;
    return { ...this.membership, memberEpoch, rebalanceTimeoutMs, topics: null, owned: null };
  }
}
