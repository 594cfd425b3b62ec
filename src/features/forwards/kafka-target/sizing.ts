// Adapts the size of rounds to the link and to the topic's refusals. Pure.
//
// Rounds start small, because a round whose outcome is unknown must be retried at its full size.
import { isAboutSize } from './responses.ts';
import type { Batch, RoundLimits } from './rounds.ts';

const KIB = 1024;
const ROUND_SIZE_MIN = 16 * KIB;
const ROUND_SIZE_MAX = 4096 * KIB;
/** The rounds of all forwards on a node share this many bytes, but each may have SHARE_SIZE_MIN. */
const NODE_SIZE_MAX = 2 * ROUND_SIZE_MAX;
const SHARE_SIZE_MIN = 128 * KIB;
/** Just below Kafka's default for `max.message.bytes`. */
export const BATCH_SIZE_MAX = 1_000_000;
/** A batch size that was learned from a refusal is forgotten after this many rounds. */
const RELEARN_AFTER_ROUNDS = 1024;
const GROWTH = 4;

export class RoundSizing {
  readonly #ceiling: number;
  readonly #goalMs: number;
  #roundSize = ROUND_SIZE_MIN;
  #batchSize = BATCH_SIZE_MAX;
  #batchRecords = Infinity;
  /** The end of the last refused batch. Below it, the search for the refused record continues. */
  #suspectEnd = 0;
  #roundsSinceRefusal = 0;

  constructor(timeoutMs: number, forwardCount: number) {
    this.#ceiling = Math.min(ROUND_SIZE_MAX, Math.max(SHARE_SIZE_MIN, NODE_SIZE_MAX / forwardCount));
    this.#goalMs = timeoutMs / 8;
  }

  /** `topicSizeMax` is the topic's limit for a batch. */
  limits(topicSizeMax: number): RoundLimits {
    const batchSizeMax = Math.min(this.#batchSize, topicSizeMax);
    return { roundSizeMax: this.#roundSize, batchSizeMax, batchRecordsMax: this.#batchRecords };
  }

  /** `tookMs` is the duration of the last attempt, including the throttle that followed it. */
  delivered(batches: readonly Batch[], end: number, tookMs: number): void {
    const size = batches.reduce((sum, batch) => sum + batch.size, 0);
    // Only a round that was large enough shows what the link can carry.
    const fitting = size * Math.min(GROWTH, this.#goalMs / Math.max(1, tookMs));
    const next = tookMs > this.#goalMs ? fitting : Math.max(this.#roundSize, fitting);
    this.#roundSize = Math.min(this.#ceiling, Math.max(ROUND_SIZE_MIN, next));
    if (end >= this.#suspectEnd) this.#batchRecords *= GROWTH;
    if (++this.#roundsSinceRefusal === RELEARN_AFTER_ROUNDS) this.#batchSize = BATCH_SIZE_MAX;
  }

  /** Halves the batches, so that a refused record ends up alone. */
  refused({ offsets, size, response }: Batch): void {
    this.#roundsSinceRefusal = 0;
    this.#batchRecords = Math.ceil(offsets.length / 2);
    this.#suspectEnd = offsets.at(-1)! + 1;
    // If one record is too large, the batches that contained it say nothing about the topic's limit.
    if (isAboutSize(response!)) this.#batchSize = offsets.length === 1 ? BATCH_SIZE_MAX : size / 2;
  }
}
