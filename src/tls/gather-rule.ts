// Decides whether a small write group waits for more writers. Writers that wait for each response would otherwise split
// into two halves that take turns: the next sync begins before the writers that were just acknowledged have sent again,
// so every request waits for two syncs.
//
// Invariants: a wait ends one sync's time, or WAIT_MS_MAX, after the last sync. A group waits only for a connection that
// has been answered and has not sent again, so a lone writer never waits.

export const WAIT_MS_MAX = 1;
/** A connection is expected once it has been prompt this many times in a row. Random arrivals rarely are. */
export const PROMPT_COUNT = 4;
/** Each of the two halves is acknowledged by every second sync. */
const HALVES = 2;

/** What the rule knows about one connection. */
export class Habit {
  /** Input until this time is a prompt reaction to the last acknowledgment. Null if none is outstanding. */
  dueMs: number | null = null;
  promptCount = 0;
  lastInputMs = Number.NEGATIVE_INFINITY;
}

export class GatherRule {
  readonly #expected = new Set<Habit>();
  /** How many other connections have sent a request, and were answered after the last sync. */
  #unexpectedCount = 0;
  #lastSyncMs = 0;
  /** A connection that sent after this time did not wait for the last sync. */
  #quietSinceMs = 0;
  #untilMs = Number.NEGATIVE_INFINITY;
  /** True from a sync until its acknowledgments have left. The expected connections are unknown until then. */
  #isAcknowledging = false;
  /** How many more syncs may acknowledge a connection that was recently prompt. */
  #promisingSyncs = 0;

  noteSync(beganMs: number, nowMs: number): void {
    // One slow sync does not predict the next.
    const syncMs = Math.min(nowMs - beganMs, this.#lastSyncMs);
    this.#lastSyncMs = nowMs - beganMs;
    this.#quietSinceMs = (beganMs + nowMs) / 2;
    this.#untilMs = nowMs + Math.min(syncMs, WAIT_MS_MAX);
    this.#isAcknowledging = true;
    this.#unexpectedCount = 0;
    if (this.#promisingSyncs > 0) this.#promisingSyncs--;
    if (this.#expected.size > 0) this.#expected.clear();
  }

  noteOutput(habit: Habit): void {
    if (!this.#isAcknowledging) return;
    // A connection that has not sent since its last output only reads, or has stopped.
    const hasSent = habit.dueMs === null;
    const isQuiet = habit.lastInputMs <= this.#quietSinceMs;
    if (!isQuiet || (!hasSent && habit.dueMs !== this.#untilMs)) habit.promptCount = 0;
    habit.dueMs = isQuiet ? this.#untilMs : null;
    if (habit.promptCount >= PROMPT_COUNT) this.#expected.add(habit);
    else if (hasSent) this.#unexpectedCount++;
  }

  noteOutputEnd(): void {
    // Among many random writers, a few always look prompt.
    if (this.#isAcknowledging && this.#unexpectedCount > this.#expected.size) this.#expected.clear();
    this.#isAcknowledging = false;
  }

  noteInput(habit: Habit, nowMs: number): void {
    habit.lastInputMs = nowMs;
    if (habit.dueMs === null) return;
    habit.promptCount = nowMs <= habit.dueMs ? habit.promptCount + 1 : 0;
    habit.dueMs = null;
    if (habit.promptCount >= PROMPT_COUNT) this.#promisingSyncs = HALVES + 1;
    this.#expected.delete(habit);
  }

  /** Returns for how much longer a group should wait, or 0. */
  waitMs(nowMs: number): number {
    const isExpecting = this.#isAcknowledging ? this.#promisingSyncs > 0 : this.#expected.size > 0;
    return isExpecting ? Math.max(0, this.#untilMs - nowMs) : 0;
  }
}
