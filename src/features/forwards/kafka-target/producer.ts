// A producer id and the next sequence number of each partition. Pure.
//
// Invariants: no sequence number is given out twice, because Kafka compares no contents, and would acknowledge and drop
// the second batch. A Producer is never rebuilt from stored state, because a copy of the data directory would give out
// the same numbers.
import type { Destination, ProducerId } from '../../../replica/modules/forwards/kafka-rounds.ts';
import { assert } from '../../../wire/assert.ts';
import { isSameDestination } from './placement.ts';

/** Kafka's sequence numbers wrap around here. */
const SEQUENCE_END = 2 ** 31;
/** More than the records of any batch. */
const SEQUENCE_RESERVE = 2 ** 24;

export class Producer {
  /** Null without idempotence. */
  readonly id: ProducerId | null;
  readonly #destination: Destination;
  readonly #next = new Map<number, number>();
  #isExhausted = false;

  constructor(id: ProducerId | null, destination: Destination) {
    this.id = id;
    this.#destination = destination;
  }

  /** Whether the producer may open another round for this destination. */
  canSendTo(destination: Destination): boolean {
    return !this.#isExhausted && isSameDestination(this.#destination, destination);
  }

  /** Returns the first of `count` unused sequence numbers. */
  take(partition: number, count: number): number {
    const sequence = this.#next.get(partition) ?? 0;
    assert(count > 0 && sequence + count < SEQUENCE_END, 'sequence numbers advance, and never wrap around');
    this.#next.set(partition, sequence + count);
    this.#isExhausted ||= sequence + count >= SEQUENCE_END - SEQUENCE_RESERVE;
    return sequence;
  }
}
