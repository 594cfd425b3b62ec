// The clock for due times: job delays and scheduled records. It follows the wall clock or, with several
// servers, the time that most of them agree on.
//
// It is a `TrustedClock` that keeps no state across restarts. The node's main clock (clock.ts) guards
// deletions, so it lags for ten minutes after each downtime; this clock is correct immediately. A clock jump
// while the node is running still takes effect only after ten minutes.
import type { Clock, ServerClocks } from './clock.ts';
import { CLOCK_SET_MS, TrustedClock } from './clock.ts';

export class DueClock {
  readonly #clock: TrustedClock;

  /** `serverClocks` returns null if this node's own clock is authoritative. */
  constructor(clock: Clock, defer: (task: () => void) => void, serverClocks: () => ServerClocks | null) {
    this.#clock = new TrustedClock(clock, defer);
    this.#clock.serverClocks = serverClocks;
  }

  /**
   * Returns the time in Unix milliseconds. It is constant until the event loop turn ends or more input
   * arrives, and may go backward.
   * Returns null if the system clock has never been set; in that case no due time can be assigned and nothing
   * is due.
   */
  nowMs(): number | null {
    const nowMs = this.#clock.nowMs();
    return nowMs < CLOCK_SET_MS ? null : nowMs;
  }

  /**
   * Returns the offset to add to a monotonic time to get this clock's time, or null when `nowMs` returns
   * null.
   */
  aheadMs(): number | null {
    const nowMs = this.nowMs();
    return nowMs === null ? null : nowMs - this.#clock.monotonicMs();
  }

  /** Returns the size of a clock jump that `nowMs` has not followed yet, or 0. A backward jump is negative. */
  unconfirmedJumpMs(): number {
    return this.#clock.unconfirmedJumpMs();
  }

  /** Makes the next caller read the clock again. */
  invalidate(): void {
    this.#clock.invalidate();
  }

  /**
   * Called on each tick of the node, because a clock jump is accepted only after it has been observed for
   * long enough.
   */
  observe(): void {
    this.#clock.observe();
  }
}
