// Computes how many records a group may dispatch now, given its pause state, concurrency limit and rate
// limit.
//
// Invariant: under one leader, at most `rateLimit` attempts begin in any window of `ratePerMs`. A token
// bucket would allow twice as many, which the rate limits of other systems seldom tolerate.
import type { GroupControls } from '../../wire/groups/group-settings.ts';

/**
 * Attempts within 1/BURSTS_PER_SPAN of the window are recorded as one burst, with the time of the last
 * attempt.
 */
const BURSTS_PER_SPAN = 100;

interface Burst {
  readonly firstMs: number;
  lastMs: number;
  count: number;
}

export class Throttle {
  readonly #bursts: Burst[] = [];
  #count = 0;

  /** True while the throttle remembers attempts, during which the log must stay open. */
  get isCounting(): boolean {
    return this.#count > 0;
  }

  room({ paused, maxHeld, rateLimit, ratePerMs }: GroupControls, held: number, nowMs: number): number {
    while (this.#count > 0 && nowMs - this.#bursts[0]!.lastMs >= ratePerMs) {
      this.#count -= this.#bursts.shift()!.count;
    }
    if (paused) return 0;
    return Math.max(0, Math.min((maxHeld || Infinity) - held, (rateLimit || Infinity) - this.#count));
  }

  began({ rateLimit, ratePerMs }: GroupControls, count: number, nowMs: number): void {
    if (rateLimit === 0) return;
    this.#count += count;
    const last = this.#bursts.at(-1);
    if (last === undefined || nowMs - last.firstMs >= ratePerMs / BURSTS_PER_SPAN) {
      this.#bursts.push({ firstMs: nowMs, lastMs: nowMs, count });
      return;
    }
    last.lastMs = nowMs;
    last.count += count;
  }
}
