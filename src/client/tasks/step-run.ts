// One call of a step's function.

export class StepRun {
  readonly name: string;
  /** The enclosing steps, outermost first, followed by this one. */
  readonly chain: readonly StepRun[];
  /** Orders an attempt's calls of `step`. */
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
