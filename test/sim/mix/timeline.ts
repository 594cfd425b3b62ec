// Records which periods of a simulation run were rolled back by a restore, a lossy takeover or a replaced log.
// The checkers keep every observation, and ask the timeline whether it still applies.

/** The simulated times at which a request was sent and acknowledged. */
export interface Span {
  readonly sentMs: number;
  readonly ackedMs: number;
}

export interface Rollback {
  /** Everything that was acknowledged before this time is kept. */
  readonly keptBeforeMs: number;
  /** Everything that was sent between this time and `endMs` is lost. */
  readonly lostAfterMs: number;
  readonly endMs: number;
  /** Set if the rollback affects only one log. */
  readonly log?: string;
}

export class Timeline {
  readonly #all: Rollback[];
  readonly #log: string;

  constructor(rollbacks: Rollback[], log: string) {
    this.#all = rollbacks;
    this.#log = log;
  }

  get #rollbacks(): Rollback[] {
    return this.#all.filter(({ log = this.#log }) => log === this.#log);
  }

  /** Returns true if the log must still have the effect of an acknowledged request. */
  isKept({ sentMs, ackedMs }: Span): boolean {
    return this.#rollbacks.every(({ keptBeforeMs, endMs }) => ackedMs < keptBeforeMs || sentMs > endMs);
  }

  /** Returns false if the log cannot have the effect of a request that was sent at this time. */
  mayBeKept(sentMs: number): boolean {
    return this.#rollbacks.every(({ lostAfterMs, endMs }) => sentMs <= lostAfterMs || sentMs > endMs);
  }

  /** Returns the number of rollbacks that had ended by this time. */
  epochAt(ms: number): number {
    return this.#rollbacks.filter(({ endMs }) => endMs < ms).length;
  }

  /** Returns true if this log was deleted and created again at or after this time. */
  isReplacedSince(ms: number): boolean {
    return this.#rollbacks.some(({ log, endMs }) => log !== undefined && endMs >= ms);
  }

  hasRollbackSince(ms: number): boolean {
    return this.#rollbacks.some(({ endMs }) => endMs >= ms);
  }
}
