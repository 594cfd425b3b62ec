// Steps of the wall clock that change the date although no time has passed. `PendingSteps` tells them from downtime
// and sleep, and `DateSteps` remembers the accepted ones, so that a stored stamp does not age by them.
//
// Invariant: in doubt, a difference counts as a step, which only delays deletions.

/** Smaller differences between two clocks are jitter. */
const STEP_MS_MIN = 1_000;
/** Beyond this count, the two oldest steps are merged. */
const DATE_STEPS_MAX = 32;

interface SleepClocks {
  monotonicMs(): number;
  bootMs?(): number;
}

/** The part of the wall clock's lead over the trusted time that arose from steps while the node was running. */
export class PendingSteps {
  readonly #clock: SleepClocks;
  #lengthMs: number;
  /** The lead at the last reading. The first reading of a process has none, and its lead is downtime. */
  #aheadMs: number | null = null;
  #sleptMs: number;

  constructor(clock: SleepClocks, storedMs: number) {
    this.#clock = clock;
    this.#lengthMs = storedMs;
    this.#sleptMs = this.#totalSleepMs();
  }

  get lengthMs(): number {
    return this.#lengthMs;
  }

  /** Notes the lead of a wall clock that is set. Returns how long the machine has slept since the last reading. */
  see(aheadMs: number): number {
    const changeMs = aheadMs - (this.#aheadMs ?? aheadMs);
    // Reading the boot clock takes several system calls, so it is read only to explain a change.
    const sleptMs = Math.abs(changeMs) < STEP_MS_MIN ? 0 : Math.max(0, this.#takeSleepMs());
    this.#aheadMs = aheadMs;
    this.#lengthMs = Math.max(0, Math.min(aheadMs, this.#lengthMs + changeMs) - sleptMs);
    return sleptMs;
  }

  /** The trusted time has moved. Steps are used up first, because a downtime after them may still be in doubt. */
  moved(movedMs: number): void {
    if (this.#aheadMs !== null) this.#aheadMs -= movedMs;
    this.#lengthMs = Math.max(0, this.#lengthMs - Math.max(0, movedMs));
  }

  #takeSleepMs(): number {
    const beforeMs = this.#sleptMs;
    this.#sleptMs = this.#totalSleepMs();
    return this.#sleptMs - beforeMs;
  }

  #totalSleepMs(): number {
    const clock = this.#clock;
    return clock.bootMs === undefined ? 0 : clock.bootMs() - clock.monotonicMs();
  }
}

/** The trusted time directly after a step, and the step's length, which is negative for a step back. */
export type DateStep = readonly [toMs: number, lengthMs: number];

/** The steps that the trusted time has made, oldest first. */
export class DateSteps {
  #steps: readonly DateStep[];
  /** The sum of the steps that were too small for an entry of their own. */
  #smallMs = 0;

  constructor(stored: readonly DateStep[]) {
    this.#steps = stored;
  }

  add(toMs: number, lengthMs: number): void {
    this.#smallMs += lengthMs;
    if (Math.abs(this.#smallMs) < STEP_MS_MIN) return;
    const steps: DateStep[] = [...this.#steps, [Math.floor(toMs), Math.round(this.#smallMs)]];
    this.#smallMs = 0;
    if (steps.length > DATE_STEPS_MAX) {
      const [[, firstMs], [secondToMs, secondMs]] = [steps[0]!, steps[1]!];
      // Stamps between the two steps then seem younger than they are.
      steps.splice(0, 2, [secondToMs, secondMs + Math.max(0, firstMs)]);
    }
    this.#steps = steps;
  }

  /**
   * Returns the net length of the steps since a stamp. A time that has occurred twice means its later occurrence, and a
   * time that a step has skipped means the moment of that step.
   */
  sinceMs(stampMs: number): number {
    let sumMs = 0;
    for (let i = this.#steps.length - 1; i >= 0; i--) {
      const [toMs, lengthMs] = this.#steps[i]!;
      if (stampMs >= toMs) break;
      sumMs += Math.min(lengthMs, toMs - stampMs);
      if (stampMs > toMs - lengthMs) break;
    }
    // A step back makes nothing older, because the stamp may come from a node that took the step earlier.
    return Math.max(0, sumMs);
  }

  store(): readonly DateStep[] {
    return this.#steps;
  }
}
