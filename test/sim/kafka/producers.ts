// Three kinds of Kafka producers. Each reacts to errors as the clients that it is named after do.
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { type BatchOptions, encodeBatch, USUAL_TIME } from '../../kafka/support/batches.ts';
import { produceRequest } from '../../kafka/support/client.ts';
import { demand } from '../core/failure.ts';
import { type Batch, recordIds } from './batches.ts';
import type { KafkaConnection } from './connection.ts';
import { type ClientWorld, KafkaLink } from './link.ts';

const IN_FLIGHT_MAX = 5;
const TRANSIENT_CODES = [
  KafkaCode.UNKNOWN_TOPIC_OR_PARTITION,
  KafkaCode.NOT_LEADER_OR_FOLLOWER,
  KafkaCode.REQUEST_TIMED_OUT,
  KafkaCode.KAFKA_STORAGE_ERROR,
];
const GAP_CODES: readonly number[] = [KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER, KafkaCode.UNKNOWN_PRODUCER_ID];

type Outcome = 'stored' | 'failed' | 'gap';

export interface ProducerOptions {
  readonly name: string;
  readonly log: string;
  /** The number of records in a batch is one of these. */
  readonly counts: readonly number[];
  readonly padding: number;
}

export abstract class Producer {
  readonly batches: Batch[] = [];
  protected readonly world: ClientWorld;
  protected readonly link: KafkaLink;
  readonly #options: ProducerOptions;

  constructor(world: ClientWorld, options: ProducerOptions) {
    this.world = world;
    this.link = new KafkaLink(world, options.name);
    this.#options = options;
  }

  /** Sends a few requests, and waits for their outcomes. */
  abstract step(): Promise<void>;

  /** Resolves when a new batch is acknowledged. */
  async finish(): Promise<void> {
    const first = this.batches.length;
    while (!this.batches.slice(first).some(({ ack }) => ack !== null)) {
      await this.step();
      await this.world.stage.sleep(100);
    }
    this.link.disconnect();
  }

  protected newBatch(isIdempotent: boolean): Batch {
    const { name: producer, log, counts, padding } = this.#options;
    const ids = recordIds(producer, this.batches.length, this.link.prng.pick(counts));
    const batch = { producer, log, isIdempotent, ids, padding, possibleStores: 0, epochCount: 1, ack: null };
    this.batches.push(batch);
    return batch;
  }

  /** Resolves with null if the attempt fails. */
  protected async newProducerId(): Promise<number | null> {
    const response = await this.link.call(INIT_PRODUCER_ID, { transactionalId: '', transactionTimeoutMs: 0 });
    this.link.expect('InitProducerId', response?.error ?? null, []);
    return response?.producerId ?? null;
  }

  /** Sends the batches on one connection, without waiting for responses in between. */
  protected async pipeline(items: readonly (BatchOptions & { batch: Batch })[]): Promise<Outcome[]> {
    const { prng } = this.link;
    const connection = await this.link.connect();
    const outcomes: Promise<Outcome>[] = [];
    for (const { batch, ...header } of items) {
      outcomes.push(this.send(connection, batch, header));
      if (prng.chance(0.5)) await this.world.stage.sleep(prng.next(prng.pick([2, 2, 50, 1_500])));
    }
    return Promise.all(outcomes);
  }

  protected async send(
    connection: KafkaConnection,
    batch: Batch,
    header: BatchOptions,
    timestamp = USUAL_TIME,
  ): Promise<Outcome> {
    if (!connection.isOpen) return 'failed';
    const { stage } = this.world;
    const { ids, log, padding, isIdempotent } = batch;
    const records = ids.map((id) => ({ key: batch.producer, value: id + ' '.repeat(padding), timestamp }));
    const sentMs = stage.nowMs;
    batch.possibleStores++;
    const request = produceRequest(log, encodeBatch(records, header));
    const result = (await this.link.callOn(connection, PRODUCE, request))?.topics[0]?.partitions[0];
    const expected = isIdempotent ? [...TRANSIENT_CODES, ...GAP_CODES] : TRANSIENT_CODES;
    const details = `${ids[0]} ${JSON.stringify(header)} ${result?.offset} ${result?.message}`;
    this.link.expect('Produce', result?.error ?? null, expected, details);
    if (result === undefined || result.error === KafkaCode.REQUEST_TIMED_OUT) return 'failed';
    if (result.error !== KafkaCode.NONE) {
      batch.possibleStores--;
      return GAP_CODES.includes(result.error) ? 'gap' : 'failed';
    }
    batch.ack = { offset: result.offset, sentMs, ackedMs: stage.nowMs };
    stage.counters.recordsAcked += ids.length;
    if (result.offset < 0) this.link.note('batch completed after other records');
    return 'stored';
  }

  /** A log may report a gap only if the producer has given up a batch, or the log has lost its history. */
  protected checkGap(batch: Batch, hasGivenUp: boolean, sinceMs: number): void {
    demand(
      hasGivenUp || this.world.hasRollbackSince(batch.log, sinceMs),
      'false gap',
      () => `${batch.ids[0]} was refused as out of sequence, although its producer has skipped nothing`,
    );
  }
}

/** Pipelines its batches, is not idempotent, and never retries. */
export class PlainProducer extends Producer {
  async step(): Promise<void> {
    const length = this.link.prng.between(1, IN_FLIGHT_MAX);
    await this.pipeline(Array.from({ length }, () => ({ batch: this.newBatch(false) })));
  }
}

/** Has five batches in flight, and retries them unchanged. After a gap it numbers them again in a new epoch. */
export class JavaProducer extends Producer {
  #producerId: number | null = null;
  #epoch = 0;
  #epochSinceMs = 0;
  #nextSequence = 0;
  #hasGivenUp = false;
  /** The batches from the oldest unacknowledged one on. */
  #window: { readonly batch: Batch; readonly sequence: number }[] = [];

  async step(): Promise<void> {
    const { prng } = this.link;
    this.#producerId ??= await this.newProducerId();
    if (this.#producerId === null) return;
    if (this.#hasGivenUp && this.#window.length === 0) this.#bumpEpoch();
    const size = this.#hasGivenUp ? 0 : prng.between(1, IN_FLIGHT_MAX);
    while (this.#window.length < size) this.#enqueue(this.newBatch(true));

    const header = { producerId: this.#producerId, epoch: this.#epoch };
    const unacked = this.#window.filter(({ batch }) => batch.ack === null);
    const outcomes = await this.pipeline(unacked.map((item) => ({ ...item, ...header })));
    const refused = unacked[outcomes.indexOf('gap')];
    if (refused !== undefined) {
      this.checkGap(refused.batch, this.#hasGivenUp, this.#epochSinceMs);
      this.#bumpEpoch();
    } else if (outcomes[0] === 'failed' && prng.chance(0.15)) {
      // The oldest batch has reached `delivery.timeout.ms`.
      this.#window.shift();
      this.#hasGivenUp = true;
    }
    while (this.#window[0]?.batch.ack) this.#window.shift();
  }

  #enqueue(batch: Batch): void {
    this.#window.push({ batch, sequence: this.#nextSequence });
    this.#nextSequence += batch.ids.length;
  }

  #bumpEpoch(): void {
    this.link.note('epoch bump');
    this.#epoch++;
    this.#epochSinceMs = this.world.stage.nowMs;
    this.#nextSequence = 0;
    this.#hasGivenUp = false;
    for (const { batch } of this.#window.splice(0)) {
      if (batch.ack !== null) continue;
      batch.epochCount++;
      this.#enqueue(batch);
    }
  }
}

/**
 * Sends one batch at a time, with new timestamps in each retry. When it gives up, the next batch gets the same
 * sequence number. After a gap, the application creates a new producer.
 */
export class KafkajsProducer extends Producer {
  #producerId: number | null = null;
  #sinceMs = 0;
  #sequence = 0;
  #hasGivenUp = false;

  async step(): Promise<void> {
    const { link, world } = this;
    if (this.#producerId === null) return this.#restart();
    const batch = this.newBatch(true);
    const header = { producerId: this.#producerId, sequence: this.#sequence };
    for (let triesLeft = link.prng.pick([1, 3, 10]); triesLeft > 0; triesLeft--) {
      const timestamp = USUAL_TIME + Math.floor(world.stage.nowMs);
      const outcome = await this.send(await link.connect(), batch, header, timestamp);
      if (outcome === 'stored') {
        this.#sequence += batch.ids.length;
        this.#hasGivenUp = false;
        return;
      }
      if (outcome === 'gap') {
        this.checkGap(batch, this.#hasGivenUp, this.#sinceMs);
        return this.#restart();
      }
      await world.stage.sleep(link.prng.between(1, 300));
    }
    link.note('sequence reused');
    this.#hasGivenUp = true;
  }

  async #restart(): Promise<void> {
    this.#producerId = await this.newProducerId();
    this.#sinceMs = this.world.stage.nowMs;
    this.#sequence = 0;
    this.#hasGivenUp = false;
  }
}

export const PRODUCER_KINDS = { java: JavaProducer, kafkajs: KafkajsProducer, plain: PlainProducer };
