// Delays the trims of a pass on a topic that was compacted through Kafka's protocol. A stream processor restores its
// state up to an end offset that it has fetched first. If a pass copied and trimmed meanwhile, it would get neither the
// originals nor their copies. Such a pass therefore copies first, and trims only after the restores have had time.
// An ordered log needs the delay too: its blocks lack the keys that have changed since a restore fetched its end.
//
// A topic's min.compaction.lag.ms lengthens the delay. Its start is then replicated, because a delay of days that
// began again with each leader might never end.
import { type Compaction, compactionOf } from '../../replica/modules/compaction/compaction.ts';
import {
  COMPACTION_LAG,
  type CompactionLag,
  lagDelayMsOf,
  lagOf,
  minLagMsOf,
  NOT_PREPARED,
} from '../../replica/modules/kafka/compaction-lag.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka/kafka-topic.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { CompactionStats } from './stats.ts';

/** An erasure can need two passes, and has three eighths of the retention time to spare. */
const DELAYS_PER_RETENTION = 8;
const DELAY_MS_MAX = 3_600_000;

export class TrimDelay {
  readonly #replica: LogReplica;
  /** When the delayed pass may trim, in monotonic milliseconds. Null unless a pass without a lag is delayed. */
  #endsAtMs: number | null = null;
  #isPinned = false;
  #hasWarned = false;

  constructor(replica: LogReplica) {
    this.#replica = replica;
  }

  /** True from the copies of a pass until its trims. No further records may expire meanwhile. */
  get hasBegun(): boolean {
    return this.#lagMs > 0 ? this.#prepared !== null : this.#endsAtMs !== null;
  }

  get isWaiting(): boolean {
    const { clock } = this.#replica.context;
    const prepared = this.#prepared;
    if (prepared === null) return this.hasBegun && clock.monotonicMs() < this.#endsAtMs!;
    return clock.ageMs(prepared.preparedMs) < Math.max(this.#lagMs, delayMs(this.#state.retainMs));
  }

  /** A pass must end here, because the later records have not waited for the lag. */
  get passEndMax(): number {
    return this.#prepared?.preparedEnd ?? Infinity;
  }

  /** Without a lag, a new leader begins the delay again, so an erasure that is close to its deadline does not wait. */
  isNeeded({ retainMs, unconfirmedMs }: Compaction): boolean {
    const { state, context } = this.#replica;
    if (this.hasBegun || !state.modules.has(KAFKA_TOPIC_MARK)) return false;
    if (this.#lagMs > 0 || unconfirmedMs === 0) return true;
    return context.clock.nowMs() + delayMs(retainMs) < unconfirmedMs + 2 * retainMs;
  }

  /** The blocks of the pass up to `passEnd` must be committed. */
  begin(passEnd: number): void {
    const { clock } = this.#replica.context;
    if (this.#lagMs > 0) this.#store({ preparedEnd: passEnd, preparedMs: clock.stampMs() });
    else this.#endsAtMs = clock.monotonicMs() + delayMs(this.#state.retainMs);
    this.#pin(true);
  }

  /** The lag counts from the latest blocks, because the next trim makes all of them visible. */
  noteBlocks(): void {
    if (this.#prepared !== null) this.begin(this.passEndMax);
  }

  /** Follows the replicated delay, which an earlier leader may have begun, or a new config may have ended. */
  tick(): void {
    const prepared = this.#prepared;
    // A time in the future comes from a wrong clock.
    if (prepared !== null && prepared.preparedMs > this.#replica.context.clock.stampMs() + this.#lagMs)
      this.begin(prepared.preparedEnd);
    if (this.#lagMs > 0) this.#endsAtMs = null;
    this.#pin(this.hasBegun);
  }

  /** A replicated delay ends with the trims, so that the next leader can finish an interrupted pass without waiting. */
  beforeTrims(hasAllBlocks: boolean): void {
    const { context, name } = this.#replica;
    const isEarly = this.#lagMs > 0 && (!this.hasBegun || this.isWaiting || !hasAllBlocks);
    if (isEarly && !this.#hasWarned) context.logEvent('warn', 'compaction lag shortened', { log: name });
    this.#hasWarned = isEarly;
    this.release();
  }

  /** The next pass waits again. The replica must accept writes. */
  cancel(): void {
    if (lagOf(this.#replica.overlay.modules).preparedEnd > this.#state.trimEnd) this.#store(NOT_PREPARED);
    this.release();
  }

  /** Ends only what this leader keeps in memory. */
  release(): void {
    this.#endsAtMs = null;
    this.#pin(false);
  }

  get #state(): Compaction {
    return compactionOf(this.#replica.overlay.modules)!;
  }

  get #lagMs(): number {
    return lagDelayMsOf(this.#replica.overlay.modules, this.#state.retainMs);
  }

  /** Null unless a pass has written its blocks for a lag, and has not finished its trims. */
  get #prepared(): CompactionLag | null {
    const lag = lagOf(this.#replica.overlay.modules);
    return this.#lagMs > 0 && lag.preparedEnd > this.#state.trimEnd ? lag : null;
  }

  #store(prepared: Pick<CompactionLag, 'preparedEnd' | 'preparedMs'>): void {
    const { modules, overlay } = this.#replica;
    modules.stage(COMPACTION_LAG, { ...lagOf(overlay.modules), ...prepared });
  }

  /** The log stays open during a delay, because closing it would end the leader's task. */
  #pin(isPinned: boolean): void {
    if (isPinned && !this.#isPinned) this.#replica.pin();
    if (!isPinned && this.#isPinned) this.#replica.unpin();
    this.#isPinned = isPinned;
  }
}

/** Only a plain log or a head has the declared config. The usual delay covers a short lag. */
export function unmetLagOf({ state: { modules }, descriptor }: LogReplica): CompactionStats['unmetLag'] {
  const { retainMs, declared } = descriptor.settings;
  const declaredMs = Number(declared?.configs.find(({ name }) => name === 'min.compaction.lag.ms')?.value);
  const actualMs = Math.max(lagDelayMsOf(modules, retainMs), delayMs(retainMs));
  if (!(modules.has(KAFKA_TOPIC_MARK) && declaredMs > actualMs && declaredMs <= retainMs)) return undefined;
  return minLagMsOf(modules, retainMs) < declaredMs ? 'inactive' : 'shortened';
}

function delayMs(retainMs: number): number {
  return Math.min(DELAY_MS_MAX, retainMs / DELAYS_PER_RETENTION);
}
