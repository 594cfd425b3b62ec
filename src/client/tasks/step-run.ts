// One call of a step's function, and the detection of step failures that a handler has swallowed.

/** Bounds the work per stored step in a handler that catches many failures. Only one of them is reported. */
const TRACKED_FAILURES_MAX = 100;
/** A chain of causes may be cyclic. */
const CAUSES_MAX = 10;

export class StepRun {
  readonly name: string;
  /** The enclosing steps, outermost first, followed by this one. */
  readonly chain: readonly StepRun[];
  /** Orders the starts of an attempt's steps. */
  readonly number: number;
  /** A step runs until its record is stored. */
  state: 'running' | 'stored' | 'failed' = 'running';
  /** Why an emit or a step inside this one was refused. The step's value or output may then be incomplete. */
  refusal: Error | null = null;
  #hasReadSignal = false;
  #containsSignalRead = false;

  constructor(name: string, outer: readonly StepRun[], number: number) {
    this.name = name;
    this.chain = [...outer, this];
    this.number = number;
  }

  noteSignalRead(): void {
    this.#hasReadSignal = true;
    for (const step of this.chain) step.#containsSignalRead = true;
  }

  /** True if the signal was read in this step, in a nested one, or in an enclosing one that can pass it on. */
  get mayUseSignal(): boolean {
    return this.#containsSignalRead || this.chain.some((step) => step.#hasReadSignal);
  }
}

interface Failure {
  readonly step: StepRun;
  readonly error: unknown;
  /** The number of the first step that can have started after the failure. */
  readonly nextNumber: number;
  /** The earliest stored step that started after the failure. */
  later: StepRun | null;
}

/** A failure is not stored, so a retry may take another path than the attempt that stored a later step. */
export class StepFailures {
  readonly #failures = new Map<string, Failure>();

  noteFailed(step: StepRun, error: unknown, nextNumber: number): void {
    for (const [name, failure] of this.#failures) {
      if (failure.error === error && failure.step.chain.includes(step)) this.#failures.delete(name);
    }
    const earlier = this.#failures.get(step.name);
    if (earlier !== undefined || this.#failures.size < TRACKED_FAILURES_MAX)
      this.#failures.set(step.name, { step, error, nextNumber, later: earlier?.later ?? null });
  }

  noteStored(step: StepRun): void {
    for (const [name, failure] of this.#failures) {
      // A retry does not enter a stored step, so it cannot repeat the failures inside it.
      if (failure.step.chain.some((outer) => outer.name === step.name)) this.#failures.delete(name);
      else if (step.number >= failure.nextNumber && step.number < (failure.later?.number ?? Infinity))
        failure.later = step;
    }
  }

  /** `thrown` is what the handler threw. Steps that clean up before a failure is rethrown do not count. */
  findSwallowed(thrown: { error: unknown } | null): { failed: string; later: string } | null {
    const failures = [...this.#failures.values()];
    const causes = thrown === null ? [] : causesOf(thrown.error);
    const rethrown = failures.findLast(({ error }) => causes.includes(error));
    const cleanupNumber = rethrown?.nextNumber ?? Infinity;
    const found = failures.find((one) => one !== rethrown && (one.later?.number ?? Infinity) < cleanupNumber);
    return found === undefined ? null : { failed: found.step.name, later: found.later!.name };
  }
}

/** Returns the error, its causes, and the members of each AggregateError among them. */
function causesOf(error: unknown): unknown[] {
  const causes = [error];
  for (let i = 0; i < Math.min(causes.length, CAUSES_MAX); i++) {
    const { cause, errors } = Object(causes[i]) as { cause?: unknown; errors?: unknown };
    if (cause !== undefined) causes.push(cause);
    if (Array.isArray(errors)) causes.push(...errors.slice(0, CAUSES_MAX));
  }
  return causes;
}
