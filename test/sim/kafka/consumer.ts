// A member of a consumer group. It reads its logs, commits, freezes, moves between nodes, leaves and crashes.
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { LIST_OFFSETS } from '../../../src/kafka/requests/list-offsets.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { batchHeader } from '../../../src/kafka-wire/format.ts';
import { MessageReader } from '../../../src/kafka-wire/schema.ts';
import { fetchRequest } from '../../kafka/support/client.ts';
import { demand } from '../core/failure.ts';
import type { CommitHistory } from './commits.ts';
import { ClassicMember } from './classic-member.ts';
import { commitRequest, partitionOf } from './group-requests.ts';
import { HeartbeatMember } from './heartbeat-member.ts';
import { type ClientWorld, KafkaLink } from './link.ts';
import { BUSY_CODES, type Member, type MemberOptions, type Reader } from './member.ts';

const EARLIEST = -2;
const READ_CODES = [KafkaCode.UNKNOWN_TOPIC_OR_PARTITION, KafkaCode.NOT_LEADER_OR_FOLLOWER];

interface OwnedLog {
  readonly log: string;
  readonly sinceMs: number;
  /** Null until the member has read the committed offset. */
  offset: number | null;
}

export interface ConsumerOptions extends MemberOptions {
  readonly name: string;
  readonly commits: CommitHistory;
  /** If it is set, the member sometimes freezes until this has given its logs to another member. */
  readonly takeOver?: (logs: readonly string[]) => Promise<void>;
  /** Called with the offsets of the records that the member has processed. */
  readonly onRecords?: (log: string, from: number, to: number) => void;
}

export class Consumer implements Reader {
  readonly #world: ClientWorld;
  readonly #options: ConsumerOptions;
  readonly #link: KafkaLink;
  readonly #owned = new Map<string, OwnedLog>();
  /** The last commit in each log that the member has given up. */
  readonly #lastCommits = new Map<string, ReturnType<typeof commitRequest>>();
  #member: Member;

  constructor(world: ClientWorld, options: ConsumerOptions) {
    this.#world = world;
    this.#options = options;
    this.#link = new KafkaLink(world, options.name);
    this.#member = this.#newMember();
  }

  get owned(): string[] {
    return [...this.#owned.keys()];
  }

  /** One turn of the poll loop. */
  async step(): Promise<void> {
    const { prng } = this.#link;
    if (this.#member.mustJoin) return this.#member.poll();
    await this.read();
    if (this.#world.isFaulty) await this.#misbehave();
    if (this.#member.mustJoin) return;
    if (this.#owned.size === 0 || prng.chance(0.5)) await this.#member.poll();
    // A repeated request stands for an attempt that was delayed on an abandoned connection.
    for (const [log, request] of this.#world.isFaulty ? [] : this.#lastCommits)
      if (!this.#owned.has(log) && prng.chance(0.3)) await this.#link.call(OFFSET_COMMIT, request);
    // Without faults, rare commits make each handover depend on the commit before it.
    if (!this.#world.isFaulty && prng.chance(0.8)) return;
    for (const owned of this.#owned.values()) await this.#commit(owned);
    for (const log of this.owned) if (prng.chance(0.3)) await this.#repeatOlderGeneration(log);
  }

  async leave(): Promise<void> {
    await this.revoke(this.owned);
    await this.#member.leave();
    this.#restart();
  }

  async read(): Promise<void> {
    for (const owned of this.#owned.values()) {
      if (owned.offset === null || this.#link.prng.chance(0.6)) await this.#read(owned);
    }
  }

  assign(logs: readonly string[]): void {
    for (const log of logs.filter((name) => !this.#owned.has(name))) {
      this.#link.note('assignment', log);
      this.#lastCommits.delete(log);
      this.#owned.set(log, { log, sinceMs: this.#world.stage.nowMs, offset: null });
    }
  }

  /** Under faults, a member makes one attempt to commit. */
  async revoke(logs: readonly string[]): Promise<void> {
    const isTransient = (code: number | null): boolean => code === null || BUSY_CODES.includes(code);
    for (const log of logs) {
      const owned = this.#owned.get(log);
      while (owned !== undefined && isTransient(await this.#commit(owned)) && !this.#world.isFaulty)
        await this.#world.stage.sleep(100);
      const { membership } = this.#member;
      if (!this.#world.isFaulty && typeof owned?.offset === 'number')
        this.#lastCommits.set(log, commitRequest(membership, log, owned.offset));
      this.#owned.delete(log);
    }
  }

  loseAll(): void {
    this.#owned.clear();
  }

  /** Repeats a commit that the member has since replaced in a later generation. It must not move the position. */
  async #repeatOlderGeneration(log: string): Promise<void> {
    const { membership } = this.#member;
    const own = this.#options.commits
      .acknowledged(log)
      .filter(({ memberId }) => memberId === membership.memberId);
    const older = own.findLast(({ generation }) => generation < membership.generation);
    if (older === undefined || own.at(-1)!.generation !== membership.generation) return;
    this.#link.note('commit from an older generation', log);
    await this.#link.call(
      OFFSET_COMMIT,
      commitRequest({ ...membership, generation: older.generation }, log, older.offset),
    );
  }

  #newMember(): Member {
    const Kind = this.#options.protocol === 'heartbeat' ? HeartbeatMember : ClassicMember;
    return new Kind(this.#world, this.#link, this, this.#options);
  }

  #restart(): void {
    this.#link.disconnect();
    this.loseAll();
    this.#member = this.#newMember();
  }

  async #misbehave(): Promise<void> {
    const link = this.#link;
    const { takeOver } = this.#options;
    if (takeOver !== undefined && this.#owned.size > 0 && link.prng.chance(0.2))
      return takeOver([...this.#owned.keys()]);
    if (!link.prng.chance(this.#owned.size > 0 ? 0.1 : 0.03)) return;
    const fault = link.prng.pick(['freeze', 'freeze', 'move', 'leave', 'crash', 'resubscription']);
    link.note(`member ${fault}`);
    if (fault === 'freeze') await this.#world.stage.sleep(link.prng.next(3 * this.#options.sessionMs));
    else if (fault === 'move') link.disconnect();
    else if (fault === 'leave') await this.leave();
    else if (fault === 'crash') this.#restart();
    else this.#member.changeSubscription();
  }

  async #read(owned: OwnedLog): Promise<void> {
    const link = this.#link;
    const { log } = owned;
    owned.offset ??= await this.#committedOffset(log);
    const { offset } = owned;
    if (offset === null) return;
    const { topic, index } = partitionOf(log);
    const request = fetchRequest({ [topic]: offset }, { maxWaitMs: 100 });
    Object.assign(request.topics[0]!.partitions[0]!, { index });
    const response = await link.call(FETCH, request);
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
    this.#options.onRecords?.(log, offset, offset + count);
    this.#world.stage.counters.recordsRead += count;
  }

  /** Resolves with null if the attempt fails. */
  async #committedOffset(log: string): Promise<number | null> {
    const { commits } = this.#options;
    const latest = commits.acknowledged(log).at(-1);
    const { topic: name, index } = partitionOf(log);
    const response = await this.#link.call(OFFSET_FETCH, {
      group: this.#member.membership.group,
      topics: [{ name, partitions: [index] }],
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
    commits.checkMetadata(log, result.offset, result.metadata ?? '');
    return Math.max(0, result.offset);
  }

  /** Resolves with the log's start, or with −1 if the attempt fails. */
  async #start(name: string): Promise<number> {
    const topics = [{ name, partitions: [{ index: 0, timestamp: EARLIEST }] }];
    const result = (await this.#link.call(LIST_OFFSETS, { topics }))?.topics[0]?.partitions[0];
    this.#link.expect('ListOffsets', result?.error ?? null, READ_CODES);
    return result?.offset ?? -1;
  }

  /** Resolves with the error code, or with null if there is no response. */
  async #commit({ log, offset, sinceMs }: OwnedLog): Promise<number | null> {
    if (offset === null) return KafkaCode.NONE;
    const member = this.#member;
    const { stage } = this.#world;
    const commit = {
      client: this.#link.name,
      log,
      offset,
      ...member.membership,
      ownedSinceMs: sinceMs,
      sentMs: stage.nowMs,
      ackedMs: Infinity,
    };
    this.#options.commits.add(commit);
    const response = await this.#link.call(OFFSET_COMMIT, commitRequest(member.membership, log, offset));
    const code = response?.topics[0]?.partitions[0]?.error ?? null;
    if (code === KafkaCode.NONE) commit.ackedMs = stage.nowMs;
    member.handle('OffsetCommit', code, [KafkaCode.UNKNOWN_TOPIC_OR_PARTITION], `${log} ${offset}`);
    return code;
  }
}
