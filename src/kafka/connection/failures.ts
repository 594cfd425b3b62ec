// Remembers which batches of an idempotent producer have failed on one connection, so that a later batch neither
// overtakes their retries nor gets an error that the failure has caused.
//
// A client sends its unacknowledged batches in order, and begins with the oldest on each new connection. Only a
// failure on the same connection can therefore leave a gap that the client will still fill. The exception is a client
// that knows several brokers: it may send a batch to a new leader while an earlier one is on its way to the old one.
import { NONE } from '../../wire/limits.ts';
import type { ConvertedBatch } from '../leader/operations.ts';
import { SEQUENCE_END } from '../leader/sequences.ts';

/** The number of logs for which a connection remembers a failed batch. */
const LOGS_MAX = 1024;

export type SequencePlace = Pick<ConvertedBatch, 'producerId' | 'epoch' | 'sequence'>;

/** Keeps, for each log, the earliest failed batch that the client has not replaced yet, and the latest failure. */
export class FailedBatches {
  /** Set once there were too many logs, after which `precedes` can miss a failure. */
  hasForgotten = false;
  readonly #byLog = new Map<string, { earliest: SequencePlace; latest: SequencePlace }>();

  /** Whether an earlier batch of the same producer and epoch has failed. */
  precedes(log: string, batch: SequencePlace): boolean {
    const failed = this.#byLog.get(log);
    return failed !== undefined && isAfter(batch, failed.earliest);
  }

  /** Whether the client has gone back since the latest failure. Its retries begin with its oldest batch. */
  beginsRetries(log: string, batch: SequencePlace): boolean {
    const latest = this.#byLog.get(log)?.latest;
    return latest !== undefined && isSameEpoch(batch, latest) && !isAfter(batch, latest);
  }

  add(log: string, batch: SequencePlace): void {
    const { producerId, epoch, sequence } = batch;
    if (producerId === NONE) return;
    if (this.#byLog.size >= LOGS_MAX && !this.#byLog.has(log)) {
      this.#byLog.clear();
      this.hasForgotten = true;
    }
    const latest = { producerId, epoch, sequence };
    const earliest = this.precedes(log, batch) ? this.#byLog.get(log)!.earliest : latest;
    this.#byLog.set(log, { earliest, latest });
  }

  /** Forgets the log's failure, unless it comes after `batch`. */
  clearThrough(log: string, batch: SequencePlace): void {
    const failed = this.#byLog.get(log)?.earliest;
    if (failed !== undefined && isSameEpoch(failed, batch) && !isAfter(failed, batch))
      this.#byLog.delete(log);
  }
}

function isSameEpoch(one: SequencePlace, other: SequencePlace): boolean {
  return one.producerId === other.producerId && one.epoch === other.epoch;
}

function isAfter(one: SequencePlace, other: SequencePlace): boolean {
  const distance = (one.sequence - other.sequence + SEQUENCE_END) % SEQUENCE_END;
  return isSameEpoch(one, other) && distance > 0 && distance < SEQUENCE_END / 2;
}
