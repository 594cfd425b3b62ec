// The state module that remembers the latest batches of Kafka's idempotent producers (kafka/leader/append.ts).
//
//   change   u64 producer_id  u16 epoch  u32 sequence  u32 count  u32 checksum  u32 stored_count  u64 offset
//   section  u32 n  n × change: the least recently active producer first, and its oldest batch first
//
// Invariant: a producer's batches have one epoch, and only the last one can be incomplete.
import type { Values } from '../../../wire/layout.ts';
import { struct, u16, u32, u64, u64OrNone } from '../../../wire/layout.ts';
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { PRODUCERS_MAX } from '../../../wire/limits.ts';
import type { ModuleState, StateModule } from '../module.ts';

/** Kafka's idempotent producers have at most this many requests in flight. */
const BATCHES_PER_PRODUCER = 5;

const rowCodec = struct({
  producerId: u64,
  epoch: u16,
  /** The sequence number of the first record. */
  sequence: u32,
  count: u32,
  checksum: u32,
  /** Less than `count` until the last part of a split batch is stored. */
  storedCount: u32,
  /** The offset of the first record, or NONE if other records lie between the batch's parts. */
  offset: u64OrNone,
});
export type ProducerBatch = Readonly<Values<typeof rowCodec>>;

class KafkaProducerTable implements ModuleState<ProducerBatch> {
  readonly #producers = new Map<number, ProducerBatch[]>();

  get isEmpty(): boolean {
    return this.#producers.size === 0;
  }

  /** Returns the producer's latest batches, oldest first. The list is empty for an unknown producer. */
  batchesOf(producerId: number): readonly ProducerBatch[] {
    return this.#producers.get(producerId) ?? [];
  }

  apply(batch: ProducerBatch): void {
    const known = this.#producers.get(batch.producerId);
    const batches = known !== undefined && known[0]!.epoch === batch.epoch ? known : [];
    const last = batches.at(-1);
    if (last !== undefined && last.storedCount < last.count) batches.pop();
    if (batches.push(batch) > BATCHES_PER_PRODUCER) batches.shift();
    this.#producers.delete(batch.producerId);
    this.#producers.set(batch.producerId, batches);
    if (this.#producers.size > PRODUCERS_MAX) this.#producers.delete(this.#producers.keys().next().value!);
  }

  write(w: Writer): void {
    const rows = [...this.#producers.values()].flat();
    w.u32(rows.length);
    for (const row of rows) rowCodec.write(w, row);
  }

  read(r: Reader): void {
    for (let left = r.u32('batches'); left > 0; left--) this.apply(rowCodec.read(r));
  }
}

export const KAFKA_PRODUCERS: StateModule<KafkaProducerTable, ProducerBatch> = {
  id: 16,
  activeVersion: 6,
  codec: rowCodec,
  create: (): KafkaProducerTable => new KafkaProducerTable(),
};
