// The model of Kafka behind an unreliable network, and the faults of its cluster. Requests outlive their senders.
import type {
  BatchResponse,
  KafkaClient,
  OutgoingBatch,
} from '../../../src/features/forwards/kafka-target/client.ts';
import { isSameDestination } from '../../../src/features/forwards/kafka-target/placement.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import type { Destination, ProducerId } from '../../../src/replica/modules/forwards/kafka-rounds.ts';
import type { Prng } from '../../support/prng.ts';
import { demand } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import type { SimProcess } from '../node/process.ts';
import { decodeRecords, type KafkaRecord, LOST_RESPONSE, ModelKafka, NOT_SENT, responseOf } from './model.ts';

const TIMEOUT_MS = 1500;
export const DELAY_MS_MAX = 3 * TIMEOUT_MS;
const SIZE_MAX = 1_048_588;
const PARTITIONS_MAX = 12;

/** Each affects some of the partitions for a while. A forward must survive them without a duplicate. */
const MOODS = [
  'down',
  'loses responses',
  'delays requests',
  'times out',
  'lacks replicas',
  'throttles',
] as const;
/** After these, Kafka may not recognize a retry. */
const UPSETS = [
  'fence',
  'expire',
  'lower the size limit',
  'recreate the topic',
  'replace the cluster',
] as const;

export const offsetOf = ({ value }: KafkaRecord): number => Number.parseInt(value!, 10);

export class SimBrokers {
  readonly kafka: ModelKafka;
  /** The offsets that Kafka has refused in a batch of their own, each with the producer id of the first refusal. */
  readonly refusedAlone = new Map<number, string | undefined>();
  /**
   * Kafka refuses one record in this many. It accepts such a record from a later producer than the one that
   * it refused, so that resent dead letters meet faults too.
   */
  invalidEvery: number;
  /** The simulated time at which each offset was last stored. */
  readonly storedAtMs = new Map<number, number>();
  /** All records that any topic has stored, in order. */
  readonly arrivals: KafkaRecord[] = [];
  readonly #stage: Stage;
  readonly #prng: Prng;
  #mood: (typeof MOODS)[number] | null = null;
  /** A bit for each partition that the mood affects. */
  #affected = 0;
  /** The process that requested each producer id of each cluster. */
  readonly #owners = new Map<string, SimProcess>();
  /** The offsets that were sent under each sequence number. */
  readonly #contents = new Map<string, string>();
  /** The sequence number that other processes than its owner have used with an id, by partition. */
  readonly #inherited = new Map<string, number>();

  constructor(stage: Stage, nowMs: () => number) {
    this.#stage = stage;
    this.#prng = stage.prng.fork();
    this.kafka = new ModelKafka(this.#prng.pick([1, 3, 6]), nowMs);
    this.invalidEvery = this.#prng.pick([13, 59, Infinity]);
    this.kafka.hidesConfigs = this.#prng.chance(0.2);
  }

  async misbehave(hasUpsets: boolean, isOver: () => boolean): Promise<void> {
    const prng = this.#prng;
    while (!isOver()) {
      this.#mood = this.#mood === null ? prng.pick(MOODS) : null;
      this.#affected = prng.chance(0.3) ? -1 : prng.next32();
      this.#stage.say(`Kafka: ${this.#mood ?? 'works'}`);
      await this.#stage.sleep(prng.next(1200));
      if (this.kafka.partitionCount < PARTITIONS_MAX && prng.chance(0.2)) this.kafka.partitionCount++;
      if (hasUpsets && prng.chance(0.4)) this.#upset(prng.pick(UPSETS));
    }
    this.#mood = null;
    this.kafka.configs.set('max.message.bytes', String(SIZE_MAX));
  }

  clientFor(process: SimProcess): KafkaClient {
    const { kafka } = this;
    return {
      describe: () => this.#ask(process, () => kafka.describe()),
      newProducer: (destination) =>
        this.#ask(process, () => {
          if (!isSameDestination(destination, kafka.destination)) return null;
          const producer = kafka.newProducer();
          this.#owners.set(`${destination.clusterId} ${producer.id}`, process);
          return producer;
        }),
      produce: (destination, producer, batches) => {
        try {
          return Promise.all(batches.map((batch) => this.#produce(process, destination, producer, batch)));
        } catch (error) {
          // The forward would treat a violation as a failed request.
          this.#stage.failed(error);
          throw error;
        }
      },
      close: () => {},
    };
  }

  #upset(upset: (typeof UPSETS)[number]): void {
    const { kafka } = this;
    this.#stage.say(`Kafka: ${upset}`);
    if (upset === 'fence') kafka.fenceProducers();
    else if (upset === 'expire') kafka.expireProducers();
    else if (upset === 'recreate the topic') kafka.recreateTopic();
    else if (upset === 'replace the cluster') kafka.replaceCluster();
    else kafka.configs.set('max.message.bytes', String(this.#prng.pick([400, 5000, SIZE_MAX])));
  }

  #ask<T>(process: SimProcess, work: () => T | null): Promise<T> {
    const result = this.#mood === 'down' ? null : work();
    return new Promise((resolve, reject) => {
      process.later(this.#prng.between(200, 20_000), () =>
        result === null ? reject(new Error('no broker responds')) : resolve(result),
      );
    });
  }

  #produce(
    process: SimProcess,
    destination: Destination,
    producer: ProducerId | null,
    batch: OutgoingBatch,
  ): Promise<BatchResponse> {
    const prng = this.#prng;
    const mood = (this.#affected >> batch.partition) & 1 ? this.#mood : null;
    if (producer !== null) this.#checkSequence(process, destination, producer, batch);
    return new Promise((resolve) => {
      const respond = (response: BatchResponse): void =>
        process.later(prng.between(200, 30_000), () => resolve(response));
      if (mood === 'down') return respond(NOT_SENT);
      process.later(TIMEOUT_MS * 1000, () => resolve(LOST_RESPONSE));
      this.#stage.scheduler.after(
        mood === 'delays requests' ? prng.next(1000 * DELAY_MS_MAX) : prng.between(200, 30_000),
        () => {
          if (!isSameDestination(destination, this.kafka.destination)) return respond(LOST_RESPONSE);
          if (mood === 'lacks replicas') return respond(responseOf(KafkaCode.NOT_ENOUGH_REPLICAS));
          if (mood === 'times out' && prng.chance(0.5))
            return respond(responseOf(KafkaCode.REQUEST_TIMED_OUT));
          const code = this.#append(producer, batch);
          if (mood === 'loses responses') respond(LOST_RESPONSE);
          else if (mood === 'times out') respond(responseOf(KafkaCode.REQUEST_TIMED_OUT));
          else respond(responseOf(code, mood === 'throttles' ? prng.next(1000) : 0));
        },
      );
    });
  }

  #append(producer: ProducerId | null, batch: OutgoingBatch): number {
    const { records } = this.kafka;
    const before = records.length;
    const isFixed = (offset: number): boolean =>
      producer !== null && producer.id > (this.refusedAlone.get(offset) ?? producer.id);
    this.kafka.isInvalid = (record) =>
      (offsetOf(record) + 1) % this.invalidEvery === 0 && !isFixed(offsetOf(record));
    const code = this.kafka.append(producer, batch);
    this.#stage.say(
      `Kafka responds ${code} to ${producer?.id} ${batch.partition}:${batch.sequence}+${batch.count}`,
    );
    for (const record of records.slice(before)) {
      this.arrivals.push(record);
      this.storedAtMs.set(offsetOf(record), this.#stage.nowMs);
    }
    const isRefusal = code === KafkaCode.INVALID_RECORD || code === KafkaCode.MESSAGE_TOO_LARGE;
    const alone = isRefusal && batch.count === 1 ? offsetOf(decodeRecords(batch)[0]!) : null;
    if (alone !== null && !this.refusedAlone.has(alone)) this.refusedAlone.set(alone, producer?.id);
    return code;
  }

  /** Kafka drops a batch only if its count matches too, so these checks find such a bug long before a record is lost. */
  #checkSequence(
    process: SimProcess,
    { clusterId }: Destination,
    { id }: ProducerId,
    batch: OutgoingBatch,
  ): void {
    const owner = this.#owners.get(`${clusterId} ${id}`);
    const lane = `producer ${id} of ${clusterId}, partition ${batch.partition}`;
    const offsets = decodeRecords(batch).map(offsetOf).join();
    const earlier = this.#contents.get(`${lane} ${batch.sequence}`) ?? offsets;
    this.#contents.set(`${lane} ${batch.sequence}`, earlier);
    demand(owner !== undefined, 'producer id', () => `${lane}: the cluster has not assigned this id`);
    demand(
      earlier === offsets,
      'sequence reused',
      () => `${lane}: sequence ${batch.sequence} had ${earlier}, and now has ${offsets}`,
    );
    if (owner === process) return;
    if (!this.#inherited.has(lane)) this.#inherited.set(lane, batch.sequence);
    const isSameBatch = this.#inherited.get(lane) === batch.sequence;
    demand(
      isSameBatch,
      'producer id',
      () => `${lane}: a stored id sends a second batch, which a clone would send too`,
    );
  }
}
