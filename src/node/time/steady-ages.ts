// Ages for status and alerts that keep growing when the wall clock is stepped, or when a stored time is in the future.
import type { ReplicaClock } from '../../replica/context.ts';

const STAMPS_MAX = 8;
/** A stored time is worth rewriting once the wall clock has moved by this much. */
const DRIFT_MS_MAX = 60_000;

/** The ages of a few stored Unix times. The wall clock counts only when a time is first seen, so ask early. */
export class StampAges {
  readonly #clock: ReplicaClock;
  /** The monotonic time of each stamp, least recently used first. */
  readonly #anchors = new Map<number, number>();

  constructor(clock: ReplicaClock) {
    this.#clock = clock;
  }

  /** Returns null for the stamp 0. A stamp in the future ages from the first call. */
  ageMs(stampMs: number): number | null {
    if (stampMs === 0) return null;
    const anchors = this.#anchors;
    const nowMs = this.#clock.monotonicMs();
    const anchorMs = anchors.get(stampMs) ?? nowMs - Math.max(0, this.#clock.latestMs() - stampMs);
    anchors.delete(stampMs);
    anchors.set(stampMs, anchorMs);
    if (anchors.size > STAMPS_MAX) anchors.delete(anchors.keys().next().value!);
    return Math.floor(nowMs - anchorMs);
  }

  /** Returns the stamp that has the same age by the present wall clock, so that the age survives a restart. */
  corrected(stampMs: number): number {
    const ageMs = this.ageMs(stampMs);
    const correctedMs = ageMs === null ? 0 : Math.max(1, this.#clock.latestMs() - ageMs);
    return Math.abs(correctedMs - stampMs) > DRIFT_MS_MAX ? correctedMs : stampMs;
  }
}

/** A lower bound for the age of a reader's oldest record, for a log whose append times are ahead of the clock. */
export class BacklogAge {
  #end = 0;
  #seenMs = 0;

  /** `end` is the log's end, and `nowMs` is monotonic. The record existed when an end above it was first seen. */
  atLeastMs(offset: number, end: number, nowMs: number): number {
    if (offset >= this.#end) [this.#end, this.#seenMs] = [end, nowMs];
    return Math.floor(nowMs - this.#seenMs);
  }
}
