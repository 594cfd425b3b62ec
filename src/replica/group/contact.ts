// How well a replica keeps in touch with the leader of its group. Reads ask here whether waiting makes sense.

/** Longer than an election with one split vote, and shorter than a request waits for a leader. */
export const CUT_OFF_MS = 2_500;
/** A replica that takes longer to apply what the leader has committed leaves reads to the leader. */
export const BEHIND_MS = 500;
/** A sleeping follower gets no heartbeat at which it would repeat a lost question, so it does after this time. */
export const UNANSWERED_MS = 1_000;

/** A condition that counts only after it has held for some time without a break. */
export class Lasting {
  hasLasted = false;
  readonly #durationMs: number;
  #sinceMs: number | null = null;

  constructor(durationMs: number) {
    this.#durationMs = durationMs;
  }

  /** True at the tick at which it begins to count. */
  tick(nowMs: number, holds: boolean): boolean {
    const hadLasted = this.hasLasted;
    this.#sinceMs = holds ? (this.#sinceMs ?? nowMs) : null;
    this.hasLasted = this.#sinceMs !== null && nowMs - this.#sinceMs >= this.#durationMs;
    return this.hasLasted && !hadLasted;
  }

  reset(): void {
    this.#sinceMs = null;
    this.hasLasted = false;
  }
}
