// A member of a consumer group. It reads its logs, commits, freezes, moves between nodes, leaves and crashes.
import { KafkaCode } from '../../../src/kafka/protocol/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { batchHeader } from '../../../src/kafka/records/format.ts';
import { MessageReader } from '../../../src/kafka/protocol/schema.ts';
import { fetchRequest } from '../../kafka/support/client.ts';
import { demand } from '../core/failure.ts';
import type { CommitHistory } from './commits.ts';
import { assignedTopics, commitRequest, GROUP, joinRequest, type Membership } from './group-requests.ts';
import { type ClientWorld, KafkaLink } from './link.ts';

const EARLIEST = -2;
const BUSY_CODES = [KafkaCode.COORDINATOR_LOAD_IN_PROGRESS, KafkaCode.COORDINATOR_NOT_AVAILABLE];
const MEMBER_CODES = [...BUSY_CODES, KafkaCode.ILLEGAL_GENERATION];
const READ_CODES = [KafkaCode.UNKNOWN_TOPIC_OR_PARTITION, KafkaCode.NOT_LEADER_OR_FOLLOWER];

interface OwnedLog {
  readonly log: string;
  readonly sinceMs: number;
  /** Null until the member has read the committed offset. */
  offset: number | null;
}

export interface ConsumerOptions {
  readonly name: string;
  readonly logs: readonly string[];
  /** A cooperative member keeps its offsets while it rejoins. An eager one drops them. */
  readonly isCooperative: boolean;
  readonly sessionMs: number;
  readonly commits: CommitHistory;
  /** If it is set, the member sometimes freezes until this has given its logs to another member. */
  readonly takeOver?: (logs: readonly string[]) => Promise<void>;
}

export class Consumer {
  readonly #world: ClientWorld;
  readonly #options: ConsumerOptions;
  readonly #link: KafkaLink;
  readonly #owned = new Map<string, OwnedLog>();
  #member: Membership = { group: GROUP, memberId: '', generation: -1 };
  #mustJoin = true;

  constructor(world: ClientWorld, options: ConsumerOptions) {
    this.#world = world;
    this.#options = options;
    this.#link = new KafkaLink(world, options.name);
  }

  /** One turn of the poll loop. As in Kafka's clients, a member commits once more before it rejoins. */
  async step(): Promise<void> {
    const { prng } = this.#link;
    if (this.#mustJoin) return this.#join();
    for (const owned of this.#owned.values()) {
      if (owned.offset === null || prng.chance(0.6)) await this.#read(owned);
    }
    if (this.#world.isFaulty) await this.#misbehave();
    if (this.#mustJoin) return;
    if (this.#owned.size === 0 || prng.chance(0.5)) {
      const heartbeat = await this.#link.call(HEARTBEAT, this.#member);
      this.#handle('Heartbeat', heartbeat?.error ?? null, [KafkaCode.REBALANCE_IN_PROGRESS]);
    }
    for (const owned of this.#owned.values()) await this.#commit(owned);
  }

  async leave(): Promise<void> {
    const response = await this.#link.call(LEAVE_GROUP, this.#member);
    this.#link.expect('LeaveGroup', response?.error ?? null, [...BUSY_CODES, KafkaCode.UNKNOWN_MEMBER_ID]);
    this.#restart();
  }

  #restart(): void {
    this.#link.disconnect();
    this.#owned.clear();
    this.#member = { group: GROUP, memberId: '', generation: -1 };
    this.#mustJoin = true;
  }

  async #misbehave(): Promise<void> {
    const link = this.#link;
    const { takeOver } = this.#options;
    if (takeOver !== undefined && this.#owned.size > 0 && link.prng.chance(0.2))
      return takeOver([...this.#owned.keys()]);
    if (!link.prng.chance(this.#owned.size > 0 ? 0.1 : 0.03)) return;
    const fault = link.prng.pick(['freeze', 'freeze', 'move', 'leave', 'crash']);
    link.note(`member ${fault}`);
    if (fault === 'freeze') await this.#world.stage.sleep(link.prng.next(3 * this.#options.sessionMs));
    else if (fault === 'move') link.disconnect();
    else if (fault === 'leave') await this.leave();
    else this.#restart();
  }

  async #join(): Promise<void> {
    const link = this.#link;
    const { logs: topics, isCooperative, sessionMs } = this.#options;
    if (!isCooperative) this.#owned.clear();
    const { memberId } = this.#member;
    const request = joinRequest({ memberId, sessionMs, topics, owned: [...this.#owned.keys()] });
    const joined = await link.call(JOIN_GROUP, request);
    link.expect('JoinGroup', joined?.error ?? null, [...BUSY_CODES, KafkaCode.MEMBER_ID_REQUIRED]);
    if (joined === null) return;
    this.#member = { group: GROUP, memberId: joined.memberId, generation: joined.generation };
    if (joined.error === KafkaCode.MEMBER_ID_REQUIRED) return this.#join();
    if (joined.error !== KafkaCode.NONE) return;

    const synced = await link.call(SYNC_GROUP, this.#member);
    link.expect('SyncGroup', synced?.error ?? null, MEMBER_CODES);
    if (synced?.error !== KafkaCode.NONE) return;
    const assigned = assignedTopics(synced.assignment);
    this.#mustJoin = false;
    for (const log of this.#owned.keys()) if (!assigned.includes(log)) this.#owned.delete(log);
    for (const log of assigned.filter((name) => !this.#owned.has(name))) {
      link.note('assignment', log);
      this.#owned.set(log, { log, sinceMs: this.#world.stage.nowMs, offset: null });
    }
  }

  async #read(owned: OwnedLog): Promise<void> {
    const link = this.#link;
    const { log } = owned;
    owned.offset ??= await this.#committedOffset(log);
    const { offset } = owned;
    if (offset === null) return;
    const response = await link.call(FETCH, fetchRequest({ [log]: offset }, { maxWaitMs: 100 }));
    const result = response?.topics[0]?.partitions[0];
    link.expect(
      'Fetch',
      result?.error ?? null,
      [...READ_CODES, KafkaCode.OFFSET_OUT_OF_RANGE],
      `${log} ${offset}`,
    );
    if (result?.error === KafkaCode.OFFSET_OUT_OF_RANGE)
      owned.offset = Math.max(offset, await this.#start(log));
    if (result === undefined || result.records.length === 0) return;
    const { baseOffset, count } = batchHeader.read(new MessageReader(result.records));
    demand(baseOffset === offset, 'fetch', () => `a Fetch of ${log} at ${offset} begins at ${baseOffset}`);
    owned.offset = offset + count;
    this.#world.stage.counters.recordsRead += count;
  }

  /** Resolves with null if the attempt fails. */
  async #committedOffset(log: string): Promise<number | null> {
    const { commits } = this.#options;
    const latest = commits.acknowledged(log).at(-1);
    const response = await this.#link.call(OFFSET_FETCH, {
      group: GROUP,
      topics: [{ name: log, partitions: [0] }],
    });
    const result = response?.topics[0]?.partitions[0];
    this.#link.expect(
      'OffsetFetch',
      result?.error ?? response?.error ?? null,
      BUSY_CODES,
      `${log} ${result?.offset}`,
    );
    if (result?.error !== KafkaCode.NONE) return null;
    if (latest !== undefined && !this.#world.mayLosePosition(log, latest.sentMs))
      commits.checkRead(latest, result.offset);
    return Math.max(0, result.offset);
  }

  /** Resolves with the log's start, or with −1 if the attempt fails. */
  async #start(name: string): Promise<number> {
    const topics = [{ name, partitions: [{ index: 0, timestamp: EARLIEST }] }];
    const result = (await this.#link.call(LIST_OFFSETS, { topics }))?.topics[0]?.partitions[0];
    this.#link.expect('ListOffsets', result?.error ?? null, READ_CODES);
    return result?.offset ?? -1;
  }

  async #commit({ log, offset, sinceMs }: OwnedLog): Promise<void> {
    if (offset === null) return;
    const { stage } = this.#world;
    const commit = {
      client: this.#link.name,
      log,
      offset,
      generation: this.#member.generation,
      ownedSinceMs: sinceMs,
      sentMs: stage.nowMs,
      ackedMs: Infinity,
      hasResponse: false,
    };
    this.#options.commits.add(commit);
    const response = await this.#link.call(OFFSET_COMMIT, commitRequest(this.#member, log, offset));
    const code = response?.topics[0]?.partitions[0]?.error ?? null;
    commit.hasResponse = code !== null;
    if (code === KafkaCode.NONE) commit.ackedMs = stage.nowMs;
    this.#handle('OffsetCommit', code, [KafkaCode.UNKNOWN_TOPIC_OR_PARTITION], `${log} ${offset}`);
  }

  #handle(what: string, code: number | null, expected: readonly number[], details = ''): void {
    this.#link.expect(what, code, [...MEMBER_CODES, ...expected], details);
    if (code === KafkaCode.ILLEGAL_GENERATION || code === KafkaCode.REBALANCE_IN_PROGRESS)
      this.#mustJoin = true;
  }
}
