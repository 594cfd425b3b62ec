// Decides when time.json must be replaced. One replacement costs the device about 100 KB, so an idle node skips most.
//
// Invariant: a store is skipped only if the file has the current ages and clock state, except that time has passed. A
// crash then leaves the same file as a crash directly after the last store, followed by a longer downtime. The file
// gives the limit of that extra time as `idleMs`, because it could hide a clock that was set back (clock.ts).
import type { TimeKept } from './ages.ts';
import type { StoredTime } from './clock.ts';

/** An idle node still stores its time, because a cluster or a device without a clock cannot count downtime. */
export const IDLE_STORE_EVERY_MS = 300_000;
/** The wall clock and the monotonic clock are read separately, so their difference jitters. */
const JITTER_MS_MAX = 1_000;

interface Stored {
  readonly clock: StoredTime;
  readonly content: string;
  readonly isIdle: boolean;
}

export class IdleStores {
  #last: Stored | null = null;

  /** Returns what to store now, or null if the file is recent enough. */
  next(current: TimeKept): TimeKept | null {
    const { clock } = current;
    const content = contentOf(current);
    const last = this.#last;
    const isIdle = last !== null && content === last.content && hasOnlyAdvanced(last.clock, clock);
    if (isIdle && last.isIdle && clock.passedMs - last.clock.passedMs < IDLE_STORE_EVERY_MS) return null;
    this.#last = { clock, content, isIdle };
    return isIdle ? { ...current, clock: { ...clock, idleMs: IDLE_STORE_EVERY_MS } } : current;
  }

  /** The last result of `next` was not stored. */
  noteFailure(): void {
    this.#last = null;
  }
}

/** Leaves out the scrubber's progress, which always changes. After a crash, the scrubber only repeats some reads. */
function contentOf({ ages, clock }: TimeKept): string {
  return JSON.stringify([ages, clock.doubt, clock.lateStamps, clock.vagueSinceMs, clock.dateSteps]);
}

/** `silentLeftMs` may count down, because an outdated, higher value only delays retention. */
function hasOnlyAdvanced(before: StoredTime, after: StoredTime): boolean {
  const stepMs = after.nowMs - before.nowMs - (after.passedMs - before.passedMs);
  return Math.abs(stepMs) <= JITTER_MS_MAX && after.silentLeftMs <= before.silentLeftMs;
}
