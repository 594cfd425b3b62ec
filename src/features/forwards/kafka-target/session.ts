// What a forward's two senders share during one term: the topic's description, the quota, and the stored row.
import { KafkaCode } from '../../../kafka-wire/errors.ts';
import { HEADER_SIZE } from '../../../kafka-wire/format.ts';
import type { ActiveVersion } from '../../../node/active-version.ts';
import {
  type Destination,
  KAFKA_ROUNDS,
  KafkaChangeKind,
  type KafkaRow,
  NEEDS_KAFKA_ROUNDS,
  type ProducerId,
} from '../../../replica/modules/forwards/kafka-rounds.ts';
import { assert, InvariantError } from '../../../wire/assert.ts';
import { ErrorCode, hasCode } from '../../../wire/errors.ts';
import { NONE } from '../../../wire/limits.ts';
import { parsePartitionName } from '../../../wire/partitions.ts';
import { ForwardError } from '../retries.ts';
import type { RunnerPorts } from '../runner.ts';
import type { SenderParts } from '../sender.ts';
import type { KafkaSettings } from '../settings.ts';
import type { BatchResponse, KafkaClient, OutgoingBatch, TopicDescription } from './client.ts';
import { isSameDestination } from './placement.ts';
import { Producer } from './producer.ts';
import type { Encoding } from './records.ts';
import { hasKafkaCode, NO_IDEMPOTENCE, verdictOf } from './responses.ts';
import { BATCH_SIZE_MAX } from './sizing.ts';
import { AheadLimit, isRemembered, type TimeRules, timeRulesOf } from './times.ts';

/** The topic is described again after this long, to notice new partitions and a shorter retention. */
const DESCRIBE_EVERY_MS = 30_000;
/** A broker may lag behind a topic's growth, so a lower partition count is accepted only after this long. */
const SHRINK_AFTER_MS = 30_000;
/** The smallest batch has one record of seven bytes. */
const BATCH_SIZE_MIN = HEADER_SIZE + 7;
const PRODUCER_IDS_REMEMBERED = 64;

export const SIZE_CONFIG = 'max.message.bytes';

export interface Topic extends TopicDescription {
  readonly rules: TimeRules;
  /** The limit for the records of one batch. */
  readonly batchSizeMax: number;
  /** The monotonic time at which the description becomes stale. */
  readonly untilMs: number;
}

/** A change of the stored row. The two counts are added to the totals. */
export type RowChange = Partial<Pick<KafkaRow, 'topic' | 'span' | 'letter' | 'possiblyRepeated' | 'retimed'>>;

/** Unless noted, the asynchronous methods reject with ForwardError or ProtocolError. */
export class KafkaSession {
  readonly settings: KafkaSettings;
  readonly #parts: SenderParts;
  readonly #ports: RunnerPorts;
  readonly #client: KafkaClient;
  readonly #aheadLimit = new AheadLimit();
  /** The latest producer ids that this session has received. */
  readonly #assigned: { readonly destination: Destination; readonly producer: ProducerId | null }[] = [];
  #topic: Topic | null = null;
  #isStale = false;
  #shrunkSinceMs: number | null = null;

  constructor(parts: SenderParts, ports: RunnerPorts, client: KafkaClient) {
    this.settings = parts.settings.kafka!;
    this.#parts = parts;
    this.#ports = ports;
    this.#client = client;
  }

  /** The forward's row, including uncommitted changes. @throws ProtocolError once the term is over */
  get stored(): KafkaRow {
    const { replica, position } = this.#parts;
    return replica.modules.view(KAFKA_ROUNDS).get(position.row.name);
  }

  get resendAdvice(): string {
    const { name } = this.#parts.settings;
    const move = `To resend the records that the log still has, run "sidelog forward move ${name} earliest"`;
    return `${move}, and otherwise "sidelog forward dismiss ${name}"`;
  }

  /** The forward's row as it is committed. */
  get committed(): KafkaRow {
    const { replica, settings } = this.#parts;
    return replica.state.modules.of(KAFKA_ROUNDS).get(settings.name);
  }

  /** @throws ProtocolError while the log does not accept writes */
  store({ possiblyRepeated = 0, retimed = 0, ...fields }: RowChange): void {
    const { stored } = this;
    assert(
      this.#activeVersion.current >= KAFKA_ROUNDS.activeVersion,
      'only an upgraded cluster stores rounds',
    );
    const totals = {
      possiblyRepeated: stored.possiblyRepeated + possiblyRepeated,
      retimed: stored.retimed + retimed,
    };
    const row = { ...stored, ...fields, ...totals, revision: stored.revision + 1 };
    this.#parts.position.stage(KAFKA_ROUNDS, { kind: KafkaChangeKind.PUT, row });
    if (possiblyRepeated === 0) return;
    const { replica, settings } = this.#parts;
    const event = { forward: settings.name, log: settings.log, records: possiblyRepeated };
    replica.context.logEvent('warn', 'forward may repeat records', event);
  }

  /** Resolves once the changes so far are committed. */
  async commit(): Promise<void> {
    const { revision } = this.stored;
    while (this.committed.revision < revision) await this.#parts.position.nextCommit();
  }

  /** Returns a recent description. It is requested again after every failure. */
  async topic(): Promise<Topic> {
    const { clockMs } = this.#parts;
    this.#requireClock();
    if (this.#topic !== null && !this.#isStale && clockMs() < this.#topic.untilMs) return this.#topic;
    await this.#requireVersion();
    const described = await this.#call(() => this.#client.describe()).catch((error: unknown) => {
      this.#shrunkSinceMs = null;
      throw error;
    });
    this.#refuseLoop(described.destination);
    this.#refuseShrinking(described);
    this.#warnIfReplaced(described.destination);
    // A config that the cluster no longer reports is more likely to have its last value than the default.
    const known =
      this.#topic !== null && isSameDestination(this.#topic.destination, described.destination)
        ? this.#topic.configs
        : null;
    const configs = new Map([...(known ?? []), ...(described.configs ?? [])]);
    const batchSizeMax = batchSizeMaxOf(configs);
    this.#isStale = false;
    this.#topic = {
      ...described,
      configs,
      rules: timeRulesOf(configs, this.settings.keepsTimes),
      batchSizeMax,
      untilMs: clockMs() + DESCRIBE_EVERY_MS,
    };
    return this.#topic;
  }

  async newProducer(destination: Destination): Promise<Producer> {
    if (!this.settings.isIdempotent) return new Producer(null, destination);
    const producer = await this.#call(() => this.#client.newProducer(destination));
    // Some releases of Kafka could assign an id twice. It would drop the first batches under that id.
    const { letter } = this.stored;
    const isReused = [...this.#assigned, ...(letter === null ? [] : [letter])].some(
      (used) => used.producer?.id === producer.id && isSameDestination(used.destination, destination),
    );
    if (isReused)
      throw new ForwardError('retrying', `Kafka has assigned a producer id twice. ${NO_IDEMPOTENCE}`);
    this.noteProducer(destination, producer);
    return new Producer(producer, destination);
  }

  /** Prevents `newProducer` from accepting this id. */
  noteProducer(destination: Destination, producer: ProducerId | null): void {
    if (this.#assigned.push({ destination, producer }) > PRODUCER_IDS_REMEMBERED) this.#assigned.shift();
  }

  /** Describes an attempt that starts now: at a stored batch, or at a new one. */
  encodingFor({ rules }: Topic, stored?: { readonly aheadMsMax: number }): Encoding {
    const { replica, settings, clockMs } = this.#parts;
    const { clock, nodeName } = replica.context;
    const limitMs = stored?.aheadMsMax ?? this.#aheadLimit.at(clockMs());
    return {
      rules: { ...rules, aheadMsMax: limitMs === NONE ? Infinity : limitMs },
      // A forward jump that is not confirmed yet counts, because a timestamp that is too low can lose the record.
      nowMs: clock.latestMs(),
      stamp: settings.stamps ? nodeName : null,
    };
  }

  /** Returns true if Kafka has refused a timestamp from the future, which the next new batch will lower. */
  lowersAfter(response: BatchResponse | null, aheadMs: number, { rules }: Topic): boolean {
    return (
      hasKafkaCode(response, KafkaCode.INVALID_TIMESTAMP) &&
      this.#aheadLimit.refused(aheadMs, rules, this.#parts.clockMs())
    );
  }

  /** Whether Kafka would recognize a retry of a batch that it has stored. */
  recognizesRetry(sent: { producer: ProducerId | null; openedAt: number }, newestMs: number): boolean {
    const nowMs = this.#parts.replica.context.clock.latestMs();
    return sent.producer !== null && isRemembered(newestMs, sent.openedAt, nowMs);
  }

  /** Makes one attempt, and pauses the forward for as long as a broker's quota asks. */
  async produce(
    destination: Destination,
    producer: ProducerId | null,
    batches: readonly OutgoingBatch[],
  ): Promise<BatchResponse[]> {
    const responses = await this.#call(() =>
      this.#client.produce(destination, producer, batches, this.#parts.maySend),
    );
    assert(responses.length === batches.length, 'each batch has a response');
    for (const response of responses) {
      if (response.kind === 'response') this.#parts.backoff.pause(response.throttleMs);
      if (verdictOf(response) !== 'acknowledged') this.#isStale = true;
    }
    return responses;
  }

  get #activeVersion(): ActiveVersion {
    return this.#ports.service.parts.directory.activeVersion;
  }

  async #requireVersion(): Promise<void> {
    try {
      await this.#activeVersion.require(NEEDS_KAFKA_ROUNDS);
    } catch (error) {
      throw hasCode(error, ErrorCode.UNSUPPORTED_FEATURE)
        ? new ForwardError('held', (error as Error).message)
        : error;
    }
  }

  #requireClock(): void {
    if (this.settings.keepsTimes || this.#ports.service.parts.context.clock.isSet) return;
    const problem = "this host's clock is not set, and Kafka would delete records with its dates at once";
    throw new ForwardError('held', `${problem}: set the clock`);
  }

  #refuseLoop({ clusterId, topic }: Destination): void {
    const { log } = this.#parts.settings;
    if (clusterId !== this.#ports.service.parts.cluster.clusterId.toString('base64url')) return;
    if (topic !== log && topic !== parsePartitionName(log)?.topic) return;
    const problem = `the target is ${log} itself, or a clone of it, so records would circulate forever`;
    throw new ForwardError('held', `${problem}: name the brokers of another cluster, or another topic`);
  }

  #warnIfReplaced(destination: Destination): void {
    const { failures, position } = this.#parts;
    const former = this.#topic?.destination ?? this.stored.topic?.destination;
    const { confirmed, sent } = position.row;
    if (former === undefined || sent === 0 || isSameDestination(former, destination)) return;
    failures.warn(
      'forward has another topic',
      `the topic ${destination.topic} was recreated or changed, so it lacks the records before offset ${confirmed}`,
      this.resendAdvice,
    );
  }

  #refuseShrinking({ destination, hasLeader }: TopicDescription): void {
    const { topic } = this.stored;
    const countAt = (other: Destination, count: number): number =>
      isSameDestination(other, destination) ? count : 0;
    const known = Math.max(
      this.#topic === null ? 0 : countAt(this.#topic.destination, this.#topic.hasLeader.length),
      topic === null ? 0 : countAt(topic.destination, topic.partitionCount),
    );
    const nowMs = this.#parts.clockMs();
    this.#shrunkSinceMs = hasLeader.length < known ? (this.#shrunkSinceMs ?? nowMs) : null;
    if (this.#shrunkSinceMs === null || nowMs - this.#shrunkSinceMs >= SHRINK_AFTER_MS) return;
    throw new ForwardError(
      'retrying',
      `a broker reports ${hasLeader.length} partitions, but the topic had ${known}`,
    );
  }

  async #call<T>(request: () => Promise<T>): Promise<T> {
    if (!this.#parts.maySend()) throw new ForwardError('retrying', 'this node has stopped sending');
    try {
      return await request();
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#isStale = true;
      throw new ForwardError('retrying', (error as Error).message);
    }
  }
}

/** @throws ForwardError if no record fits, because the whole backlog would otherwise become dead letters */
function batchSizeMaxOf(configs: ReadonlyMap<string, string>): number {
  const text = configs.get(SIZE_CONFIG) ?? '';
  if (!/^\d+$/.test(text)) return BATCH_SIZE_MAX;
  if (Number(text) >= BATCH_SIZE_MIN) return Number(text) - HEADER_SIZE;
  throw new ForwardError(
    'held',
    `the topic's ${SIZE_CONFIG} is ${Number(text)}, which admits no record: raise it`,
  );
}
