// Turns one attempt's emits and replays into output records, and tracks what the job's output consists of.
//
// Invariant: when a handler returns, readers have the same values as if the attempt had begun with a reset and had
// copied the values of each replayed step. The methods are called one at a time, in the order of their records.
import {
  type History,
  type JournalRecord,
  type JournalStore,
  type Mark,
  type OutputValue,
  readStepOutput,
  type StepCheckpoint,
  type StoredStep,
} from './history.ts';

/** Stands for the values that belong to no step. A step's name is never empty. */
const NO_STEP = '';

export class OutputLedger {
  readonly #store: JournalStore;
  readonly #key: string;
  readonly #loaded = new Map<Mark, Map<string, OutputValue[]>>();
  /** False if the history does not tell which steps have values. */
  readonly #isCounted: boolean;
  /** The top-level steps of earlier attempts that have values, and that this attempt has not replayed. */
  readonly #unreplayed: Set<StoredStep>;
  /** While the earlier output is kept, the steps that were replayed without a copy. Otherwise null. */
  #reused: StoredStep[] | null = null;
  /** This attempt's values, counted for each step that they name. */
  readonly #counts = new Map<string, { emitted: number; readonly from: number }>();
  /** This attempt's values that no stored top-level step accounts for, counted by their outermost step. */
  readonly #unaccounted = new Map<string, number>();
  #hasReset = false;

  constructor(store: JournalStore, key: string, { steps, isComplete }: History) {
    this.#store = store;
    this.#key = key;
    const stored = [...steps.values()];
    this.#isCounted = isComplete && stored.every(({ emitted }) => emitted !== null);
    this.#unreplayed = new Set(stored.filter(({ emitted, isNested }) => emitted !== 0 && !isNested));
  }

  /** Continues the output of earlier attempts, which must consist exactly of their top-level steps' values. */
  keep(): void {
    this.#reused = [];
    // Output without values may lack the reset that readers expect first.
    this.#hasReset = this.#unreplayed.size > 0;
  }

  reset(): JournalRecord {
    this.#hasReset = true;
    this.#reused = null;
    return { key: this.#key, value: 'null', headers: [['type', 'reset']] };
  }

  /** Returns the records for new values of the given steps. `nextOffset` must not exceed the offsets they get. */
  async add(
    values: readonly OutputValue[],
    steps: readonly string[],
    nextOffset: number,
  ): Promise<JournalRecord[]> {
    if (values.length === 0) return [];
    const outermost = steps[0] ?? NO_STEP;
    this.#unaccounted.set(outermost, (this.#unaccounted.get(outermost) ?? 0) + values.length);
    for (const name of steps) {
      const count = this.#counts.get(name) ?? { emitted: 0, from: nextOffset };
      count.emitted += values.length;
      this.#counts.set(name, count);
    }
    const before = this.#hasReset ? await this.dropUnreplayed() : [this.reset()];
    return before.concat(this.#records(values, steps));
  }

  /** Returns the records that put a stored step's values into the output, inside the steps `outer`. */
  async replay(step: StoredStep, outer: readonly string[], nextOffset: number): Promise<JournalRecord[]> {
    if (outer.length > 0 || !this.#unreplayed.delete(step))
      return this.add(await this.#valuesOf(step), outer, nextOffset);
    if (this.#reused === null) return this.#records(await this.#valuesOf(step), []);
    this.#reused.push(step);
    return [];
  }

  /** If the kept output has values of steps that were not replayed, returns the records that replace it. */
  async dropUnreplayed(): Promise<JournalRecord[]> {
    const reused = this.#reused;
    if (reused === null || this.#unreplayed.size === 0) return [];
    const records = [[this.reset()]];
    for (const step of reused) records.push(this.#records(await this.#valuesOf(step), []));
    return records.flat();
  }

  /** Notes that a step is being stored, and returns the fields that describe the output in its record. */
  closeStep(name: string, isNested: boolean): Omit<StepCheckpoint, 'seq' | 'step' | 'value'> {
    const count = this.#counts.get(name) ?? { emitted: 0 };
    if (!isNested && count.emitted > 0) {
      // The counts differ if a failed step with this name was nested in another step.
      if (this.#unaccounted.get(name) !== count.emitted) this.#unaccounted.set(NO_STEP, 1);
      this.#unaccounted.delete(name);
    }
    const hasEarlierSteps = this.#reused !== null || this.#unreplayed.size === 0;
    const isComplete = this.#isCounted && hasEarlierSteps && this.#unaccounted.size === 0;
    return { ...count, ...(isNested && { nested: true }), ...(isComplete && { outputComplete: true }) };
  }

  async #valuesOf({ name, mark, emitted }: StoredStep): Promise<readonly OutputValue[]> {
    if (emitted === 0) return [];
    if (!this.#loaded.has(mark)) this.#loaded.set(mark, await readStepOutput(this.#store, mark));
    return this.#loaded.get(mark)!.get(name)!;
  }

  #records(values: readonly OutputValue[], steps: readonly string[]): JournalRecord[] {
    const headers: [string, string][] = [['type', 'value']];
    if (steps.length > 0) headers.push(['steps', JSON.stringify(steps)]);
    return values.map(({ json, lost }) => ({
      key: this.#key,
      value: json,
      headers: lost === null ? headers : [...headers, ['lost', lost]],
    }));
  }
}
