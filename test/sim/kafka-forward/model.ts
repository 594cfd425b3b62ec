// A model of one topic in Apache Kafka. It is as unforgiving as the real broker, and
// test/external/kafka/forward/model.test.ts holds it against one.
import type {
  BatchResponse,
  KafkaClient,
  OutgoingBatch,
  TopicDescription,
} from '../../../src/features/forwards/kafka-target/client.ts';
import { isSameDestination } from '../../../src/features/forwards/kafka-target/placement.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { HEADER_SIZE } from '../../../src/kafka-wire/format.ts';
import { MessageReader } from '../../../src/kafka-wire/schema.ts';
import type { Destination, ProducerId } from '../../../src/replica/modules/forwards/kafka-rounds.ts';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
const BATCHES_REMEMBERED = 5;

export const KAFKA_DEFAULTS = {
  partitioner: 'murmur2',
  isIdempotent: true,
  keepsTimes: false,
  timeoutMs: 30_000,
} as const;

export interface KafkaRecord {
  readonly partition: number;
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string | null])[];
}

interface ProducerState {
  readonly epoch: number;
  readonly newestMs: number;
  readonly batches: readonly { readonly sequence: number; readonly count: number }[];
}

export function decodeRecords({ bytes, partition, baseTimestamp, count }: OutgoingBatch): KafkaRecord[] {
  const r = new MessageReader(bytes.subarray(HEADER_SIZE));
  const varint = (): number => {
    let zigzag = 0n;
    for (let shift = 0n, byte = 128; byte >= 128; shift += 7n) {
      byte = r.buffer[r.skip(1)]!;
      zigzag |= BigInt(byte & 127) << shift;
    }
    return Number((zigzag >> 1n) ^ -(zigzag & 1n));
  };
  const field = (): string | null => {
    const size = varint();
    return size < 0 ? null : r.take(size).toString();
  };
  const records = Array.from({ length: count }, (_, index) => {
    const end = varint() + r.position;
    r.skip(1);
    const timestamp = baseTimestamp + varint();
    const offsetDelta = varint();
    const [key, value] = [field(), field()];
    const headers = Array.from({ length: varint() }, () => [field()!, field()] as const);
    if (offsetDelta !== index || r.position !== end) throw new Error(`record ${index} is malformed`);
    return { partition, timestamp, key, value, headers };
  });
  if (r.remaining > 0) throw new Error('the batch has more records than it declares');
  return records;
}

export class ModelKafka {
  /** Everything that consumers could have read, in the order of its arrival. */
  readonly records: KafkaRecord[] = [];
  readonly configs = new Map([
    ['cleanup.policy', 'delete'],
    ['retention.ms', String(7 * DAY_MS)],
    ['max.message.bytes', '1048588'],
    ['message.timestamp.after.max.ms', String(HOUR_MS)],
  ]);
  hidesConfigs = false;
  partitionCount: number;
  destination: Destination = { clusterId: 'model', topic: 'orders', topicId: '01'.repeat(16) };
  /** Stands for the validation of a schema, which refuses a batch with INVALID_RECORD. */
  isInvalid = (_record: KafkaRecord): boolean => false;
  readonly #nowMs: () => number;
  /** By partition and producer id. */
  readonly #producers = new Map<string, ProducerState>();
  #nextId = 2n ** 60n;
  #generation = 1;

  constructor(partitionCount: number, nowMs: () => number) {
    this.partitionCount = partitionCount;
    this.#nowMs = nowMs;
  }

  clone(): ModelKafka {
    const copy = new ModelKafka(this.partitionCount, this.#nowMs);
    copy.records.push(...this.records);
    for (const [key, known] of this.#producers) copy.#producers.set(key, known);
    copy.#nextId = this.#nextId;
    return copy;
  }

  describe(): TopicDescription {
    const hasLeader = Array.from({ length: this.partitionCount }, () => true);
    return {
      destination: this.destination,
      hasLeader,
      configs: this.hidesConfigs ? null : new Map(this.configs),
    };
  }

  /** The ids are above 2^53, where consecutive ones are equal as numbers. */
  newProducer(): ProducerId {
    return { id: (this.#nextId++).toString(16), epoch: 0 };
  }

  /** Returns the error code. As in Kafka, the records are validated before a duplicate is recognized. */
  append(producer: ProducerId | null, batch: OutgoingBatch): number {
    const { partition, sequence, count, maxTimestamp } = batch;
    if (partition >= this.partitionCount) return KafkaCode.UNKNOWN_TOPIC_OR_PARTITION;
    const records = decodeRecords(batch);
    const refusal = this.#validate(batch, records);
    if (refusal !== KafkaCode.NONE) return refusal;
    if (producer !== null) {
      const key = `${partition} ${producer.id}`;
      const known = this.#producers.get(key);
      if (known !== undefined && producer.epoch < known.epoch) return KafkaCode.INVALID_PRODUCER_EPOCH;
      const earlier = known?.epoch === producer.epoch ? known.batches : [];
      if (earlier.some((one) => one.sequence === sequence && one.count === count)) return KafkaCode.NONE;
      const last = earlier.at(-1) ?? { sequence: 0, count: 0 };
      if (known !== undefined && sequence !== last.sequence + last.count)
        return KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER;
      const batches = [...earlier, { sequence, count }].slice(-BATCHES_REMEMBERED);
      this.#producers.set(key, { epoch: producer.epoch, newestMs: maxTimestamp, batches });
    }
    // Retention deletes an old record before any consumer has read it.
    const oldestMs = this.#nowMs() - Number(this.configs.get('retention.ms'));
    const keepsAll =
      this.configs.get('retention.ms') === '-1' || this.configs.get('cleanup.policy') === 'compact';
    for (const record of records) if (keepsAll || record.timestamp >= oldestMs) this.records.push(record);
    return KafkaCode.NONE;
  }

  /** Forgets the producers whose newest batch has a timestamp from a day ago. */
  expireProducers(): void {
    for (const [key, { newestMs }] of this.#producers)
      if (this.#nowMs() - newestMs >= DAY_MS) this.#producers.delete(key);
  }

  /** Gives every producer a higher epoch, so that its next batch is fenced. */
  fenceProducers(): void {
    for (const [key, known] of this.#producers)
      this.#producers.set(key, { ...known, epoch: known.epoch + 1, batches: [] });
  }

  /** Returns the records of the deleted topic. */
  recreateTopic(): KafkaRecord[] {
    this.destination = { ...this.destination, topicId: (++this.#generation).toString(16).padStart(32, '0') };
    this.#producers.clear();
    return this.records.splice(0);
  }

  /** Another cluster takes the address. It assigns the same producer ids again. Returns the former cluster's records. */
  replaceCluster(): KafkaRecord[] {
    const former = this.recreateTopic();
    this.destination = { ...this.destination, clusterId: `model-${this.#generation}` };
    this.#nextId = 2n ** 60n;
    return former;
  }

  #validate({ bytes, maxTimestamp }: OutgoingBatch, records: readonly KafkaRecord[]): number {
    if (bytes.length > Number(this.configs.get('max.message.bytes'))) return KafkaCode.MESSAGE_TOO_LARGE;
    const needsKey = this.configs.get('cleanup.policy')!.includes('compact');
    if (maxTimestamp - this.#nowMs() > Number(this.configs.get('message.timestamp.after.max.ms')))
      return KafkaCode.INVALID_TIMESTAMP;
    const isRefused = records.some((record) => (needsKey && record.key === null) || this.isInvalid(record));
    return isRefused ? KafkaCode.INVALID_RECORD : KafkaCode.NONE;
  }
}

export const responseOf = (code: number, throttleMs = 0): BatchResponse => ({
  kind: 'response',
  code,
  text: '',
  throttleMs,
});
export const LOST_RESPONSE: BatchResponse = {
  kind: 'failure',
  message: 'the broker closed the connection',
  wasSent: true,
};
export const NOT_SENT: BatchResponse = { kind: 'failure', message: 'connection refused', wasSent: false };

/** A client without a network. A test can replace `respond`, which gets a function that lets the model handle the batch. */
export class ModelClient implements KafkaClient {
  isDown = false;
  readonly attempts: { producer: ProducerId | null; partition: number; sequence: number; count: number }[] =
    [];
  respond = (_batch: OutgoingBatch, append: () => number): BatchResponse => responseOf(append());
  readonly #kafka: ModelKafka;

  constructor(kafka: ModelKafka) {
    this.#kafka = kafka;
  }

  describe(): Promise<TopicDescription> {
    return this.isDown
      ? Promise.reject(new Error('connection refused'))
      : Promise.resolve(this.#kafka.describe());
  }

  newProducer(): Promise<ProducerId> {
    return this.describe().then(() => this.#kafka.newProducer());
  }

  produce(
    destination: Destination,
    producer: ProducerId | null,
    batches: readonly OutgoingBatch[],
  ): Promise<BatchResponse[]> {
    const responses = batches.map((batch) => {
      if (this.isDown || !isSameDestination(destination, this.#kafka.destination)) return NOT_SENT;
      const { partition, sequence, count } = batch;
      this.attempts.push({ producer, partition, sequence, count });
      return this.respond(batch, () => this.#kafka.append(producer, batch));
    });
    return Promise.resolve(responses);
  }

  close(): void {}
}
