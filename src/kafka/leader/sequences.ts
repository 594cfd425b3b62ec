// The rule for a batch of an idempotent producer: it is new, a retry of a remembered batch, or refused.
import type { ProducerBatch } from '../../replica/modules/kafka/kafka-producers.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';

/** Sequence numbers count records, and wrap around at this value. */
export const SEQUENCE_END = 2 ** 31;

type IncomingBatch = Pick<ProducerBatch, 'epoch' | 'sequence' | 'count' | 'checksum'>;

/**
 * Returns the remembered batch that `incoming` repeats, or null if `incoming` is the producer's next batch. A
 * sequence number alone does not identify a batch, because kafkajs reuses it for other records after a timeout.
 *
 * A log forgets a producer when it is recreated or restored, or has too many. The producer may then continue at any
 * sequence number, but only with its oldest unacknowledged batch (`isOldest`).
 * @throws KafkaError if the batch is neither
 */
export function findOriginal(
  remembered: readonly ProducerBatch[],
  incoming: IncomingBatch,
  isOldest: boolean,
): ProducerBatch | null {
  const { epoch, sequence, count, checksum } = incoming;
  const last = remembered.at(-1);
  if (last === undefined) {
    if (sequence === 0 || isOldest) return null;
    // An earlier batch may have failed. Storing this one would leave no place for the retry of that one.
    throw new KafkaError(KafkaCode.UNKNOWN_PRODUCER_ID, 'the log has no earlier batch of this producer');
  }
  if (epoch < last.epoch)
    throw new KafkaError(KafkaCode.INVALID_PRODUCER_EPOCH, `the producer has the newer epoch ${last.epoch}`);
  if (epoch > last.epoch) {
    if (sequence === 0) return null;
    throw outOfOrder(sequence, 0);
  }
  const original = remembered.find(
    (batch) => batch.sequence === sequence && batch.count === count && batch.checksum === checksum,
  );
  if (original !== undefined) return original;
  if (last.storedCount < last.count) throw outOfOrder(sequence, last.sequence);
  const next = (last.sequence + last.count) % SEQUENCE_END;
  if (sequence === next) return null;
  throw outOfOrder(sequence, next);
}

function outOfOrder(sequence: number, expected: number): KafkaError {
  const message = `the batch with sequence ${sequence} is not a retry, and the log expects sequence ${expected}`;
  return new KafkaError(KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER, message);
}
