// The ages that earlier leaders have stored in a compacted log. A node's own ages (node/time/ages.ts) are lost with its
// disk, so without these a tombstone would never expire on nodes that are replaced within the retention time.
//
// Invariant: an age never exceeds the truth. It grows only with the time that this process has run since it first
// saw the stored ages, and with a downtime that the clock of a bucket confirms at both ends.
import { isDeepStrictEqual } from 'node:util';
import { Ages } from '../../../node/time/ages.ts';
import { CLOCKS_AGREE_MS } from '../../../node/time/clock.ts';
import type { NodeContext } from '../../../node/context.ts';
import { RECORD_AGES, type RecordAge, type StoredAges } from '../../../replica/modules/record-ages.ts';
import { currentOf } from '../../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../../replica/replica.ts';

/** A replaced node loses the time since the ages were last stored, which must be a small part of the retention. */
const STORES_PER_RETENTION = 8;
const STORE_EVERY_MS_MIN = 1_000;
const STORE_EVERY_MS_MAX = 3_600_000;

export class InheritedAges {
  readonly #context: NodeContext;
  #stored: StoredAges | null = null;
  /** The confirmed time between storing the ages and first seeing them, and this node's clocks at that moment. */
  #gapMs = 0;
  #seenMonotonicMs = 0;
  #seenPassedMs = 0;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Adopts the replica's stored ages, if they have changed. */
  observe({ condition, overlay, state }: LogReplica): void {
    const stored = currentOf((condition.writes === 0 ? overlay : state).modules, RECORD_AGES);
    if (isDeepStrictEqual(stored, this.#stored)) return;
    const { clock } = this.#context;
    const storedMs = stored?.confirmedMs || Infinity;
    this.#stored = stored;
    this.#gapMs = Math.max(0, this.#confirmedMs() - storedMs - CLOCKS_AGREE_MS);
    this.#seenMonotonicMs = clock.monotonicMs();
    this.#seenPassedMs = clock.passedMs();
  }

  /** Returns the offset below which the records are older than `retainMs`, or 0. */
  expiredEnd(retainMs: number): number {
    return this.#ages().findLast(({ ageMs }) => ageMs >= retainMs)?.end ?? 0;
  }

  /** Whether the stored ages are old enough to be replaced. */
  isStoreDue(retainMs: number): boolean {
    const everyMs = Math.max(
      STORE_EVERY_MS_MIN,
      Math.min(STORE_EVERY_MS_MAX, retainMs / STORES_PER_RETENTION),
    );
    return this.#stored === null || this.#sinceStoredMs >= everyMs;
  }

  /** Stores these ages together with the node's own, for the records from `start` on. The replica must lead. */
  store(replica: LogReplica, start: number): void {
    const { uid, settings } = replica.descriptor;
    const nowMs = this.#context.clock.passedMs();
    const own = this.#context.ages.agesOf(uid, nowMs).filter(({ end }) => end <= replica.committedEnd);
    const known = [...own, ...this.#ages(), { end: replica.committedEnd, ageMs: 0 }];
    const merged = new Ages();
    merged.merge(uid, start, known, nowMs, settings.retainMs);
    const ages = merged.agesOf(uid, nowMs);
    replica.modules.stage(RECORD_AGES, { logUid: replica.uid, confirmedMs: this.#confirmedMs(), ages });
    this.#stored = null;
    this.observe(replica);
  }

  /** Either clock may jump: `passedMs` when a downtime is confirmed, which the stored ages may already include. */
  get #sinceStoredMs(): number {
    const { clock } = this.#context;
    const ranMs = Math.min(
      clock.monotonicMs() - this.#seenMonotonicMs,
      clock.passedMs() - this.#seenPassedMs,
    );
    return this.#gapMs + ranMs;
  }

  #ages(): RecordAge[] {
    const sinceMs = this.#sinceStoredMs;
    return (this.#stored?.ages ?? []).map(({ end, ageMs }) => ({ end, ageMs: ageMs + sinceMs }));
  }

  /** Returns the bucket's time if this node's clock agrees with it, and otherwise 0. */
  #confirmedMs(): number {
    const dateMs = this.#context.offsite?.dateMs() ?? 0;
    return Math.abs(this.#context.clock.nowMs() - dateMs) <= CLOCKS_AGREE_MS ? Math.floor(dateMs) : 0;
  }
}
