// The time at which things fall due: the delays of jobs, and scheduled records. It is the wall clock, or
// among several servers the time that most of them agree on.
//
// It is a `TrustedClock` that remembers nothing of earlier starts. The node's own one (clock.ts) guards
// deletions, so it stays behind for ten minutes after each downtime; this one is right at once. A jump while
// the node runs still counts only after ten minutes.
import type { Clock, ServerClocks } from './clock.ts';
import { CLOCK_SET_MS, TrustedClock } from './clock.ts';

export class DueClock {
  readonly #clock: TrustedClock;

  /** `serverClocks` gives null where this node's own clock decides. */
  constructor(clock: Clock, defer: (task: () => void) => void, serverClocks: () => ServerClocks | null) {
    this.#clock = new TrustedClock(clock, defer);
    this.#clock.serverClocks = serverClocks;
  }

  /**
   * Unix milliseconds, the same for the whole turn. It may go back. Null while the clock was never set: then
   * no due time can be given, and none has come.
   */
  nowMs(): number | null {
    const nowMs = this.#clock.nowMs();
    return nowMs < CLOCK_SET_MS ? null : nowMs;
  }

  /** What turns a monotonic time into such a time; null as for `nowMs`. */
  aheadMs(): number | null {
    const nowMs = this.nowMs();
    return nowMs === null ? null : nowMs - this.#clock.monotonicMs();
  }

  /** Called at each tick of the node, since a jump counts only while it is watched. */
  observe(): void {
    this.#clock.observe();
  }
}
