// Delays the trims of a pass on a topic that was compacted through Kafka's protocol. A stream processor restores its
// state up to an end offset that it has fetched first. If a pass copied and trimmed meanwhile, it would get neither the
// originals nor their copies. Such a pass therefore copies first, and trims only after the restores have had time.
// An ordered log needs the delay too: its blocks lack the keys that have changed since a restore fetched its end.
import type { Compaction } from '../../replica/modules/compaction/compaction.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka/kafka-topic.ts';
import type { LogReplica } from '../../replica/replica.ts';

/** An erasure can need two passes, and has three eighths of the retention time to spare. */
const DELAYS_PER_RETENTION = 8;
const DELAY_MS_MAX = 3_600_000;

export class TrimDelay {
  readonly #replica: LogReplica;
  /** When the delayed pass may trim, in monotonic milliseconds. Null if no pass is delayed. */
  #endsAtMs: number | null = null;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** True from the copies of a pass until its trims. No further records may expire meanwhile. */
  get hasBegun(): boolean {
    return this.#endsAtMs !== null;
  }

  get isWaiting(): boolean {
    return this.#endsAtMs !== null && this.#replica.context.clock.monotonicMs() < this.#endsAtMs;
  }

  /** A new leader begins the delay again, so an erasure that is close to its deadline does not wait. */
  isNeeded({ retainMs, unconfirmedMs }: Compaction): boolean {
    const { state, context } = this.#replica;
    if (this.hasBegun || !state.modules.has(KAFKA_TOPIC_MARK)) return false;
    return unconfirmedMs === 0 || context.clock.nowMs() + delayMs(retainMs) < unconfirmedMs + 2 * retainMs;
  }

  /** The log stays open, because closing it would end the leader's task. */
  begin({ retainMs }: Compaction): void {
    this.#endsAtMs = this.#replica.context.clock.monotonicMs() + delayMs(retainMs);
    this.#replica.pin();
  }

  end(): void {
    if (this.hasBegun) this.#replica.unpin();
    this.#endsAtMs = null;
  }
}

function delayMs(retainMs: number): number {
  return Math.min(DELAY_MS_MAX, retainMs / DELAYS_PER_RETENTION);
}
