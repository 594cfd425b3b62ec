// Decides which failures of steps an attempt stores, so that a retry takes the same path after a caught error.
//
// Invariant: a failure is stored before any step of another name that was called after it, and is voided if the
// attempt that stored it throws it.
import { tryOr } from '../../wire/errors.ts';
import { errorText, isError } from '../groups/error-text.ts';
import { JobError } from '../groups/job-error.ts';
import type { StoredError } from './history.ts';
import type { StepRun } from './step-run.ts';

/** Bounds the search through causes, whose getters may create new errors endlessly. */
const CAUSES_MAX = 10_000;
const TEXT_LENGTH_MAX = 1_000;
const FIELDS_MAX = 16;

interface Failure {
  readonly step: StepRun;
  readonly error: unknown;
  /** The number of the first call of `step` that followed the failure. */
  readonly nextNumber: number;
}

export class StepFailures {
  /** Every failure of the attempt, oldest first. */
  readonly #all: Failure[] = [];
  /** The latest failures that no step of another name has followed, by name. */
  readonly #unstored = new Map<string, Failure>();
  /** The names whose failure this attempt has stored, and no success has replaced. */
  readonly #stored = new Set<string>();
  /** The name of the step of each replayed error. */
  readonly #replayed = new Map<unknown, string>();

  get hasStored(): boolean {
    return this.#stored.size > 0;
  }

  noteFailed(step: StepRun, error: unknown, nextNumber: number): void {
    this.#forgetInside(step);
    const failure = { step, error, nextNumber };
    this.#all.push(failure);
    this.#unstored.set(step.name, failure);
  }

  noteSucceeded(step: StepRun): void {
    this.#forgetInside(step);
    this.#stored.delete(step.name);
  }

  /**
   * Returns the failures that must be stored before a step starts. After the handler has thrown, only a running step
   * can have caught one.
   */
  takeBefore(name: string, number: number, hasHandlerThrown: boolean): [string, StoredError][] {
    this.#unstored.delete(name);
    const due: [string, StoredError][] = [];
    for (const [failed, { step, error, nextNumber }] of this.#unstored) {
      if (nextNumber > number || (hasHandlerThrown && step.chain.at(-2)?.state !== 'running')) continue;
      this.#unstored.delete(failed);
      this.#stored.add(failed);
      due.push([failed, describe(error)]);
    }
    return due;
  }

  /** Returns the names of the stored failures that the handler has thrown. The retry runs those steps again. */
  takeThrown(thrown: unknown): string[] {
    if (this.#all.length === 0) return [];
    const causes = causesOf(thrown);
    const latest = new Map(this.#all.map((failure) => [failure.error, failure]));
    const voided: string[] = [];
    for (const { step, error, nextNumber } of this.#all) {
      // Steps can throw the same constant. A failure that preceded the start of the last of them was caught.
      if (!causes.has(error) || nextNumber <= latest.get(error)!.step.number) continue;
      this.#unstored.delete(step.name);
      if (this.#stored.delete(step.name)) voided.push(step.name);
    }
    return voided;
  }

  /** Returns the error that a step throws for the failure of an earlier attempt. */
  replay(step: string, { name, message, fields }: StoredError): Error {
    const error = Object.assign(new Error(message), fields, { name });
    this.#replayed.set(error, step);
    return error;
  }

  /** Every retry would get a replayed error again, so a handler that throws one cannot succeed. */
  deadIfReplayed(thrown: unknown): JobError | null {
    if (this.#replayed.size === 0 || (thrown instanceof JobError && thrown.action === 'dead')) return null;
    for (const cause of causesOf(thrown)) {
      const step = this.#replayed.get(cause);
      if (step === undefined) continue;
      const problem = `an earlier attempt caught the failure of the step "${step}", but this one threw it`;
      const advice = 'a replayed error has no class, so test its name or code instead';
      return new JobError(`${problem}; ${advice}`, { action: 'dead', cause: thrown });
    }
    return null;
  }

  /** No later step depends on an unstored failure inside a step that has ended. */
  #forgetInside(outer: StepRun): void {
    for (const [name, { step }] of this.#unstored)
      if (step.chain.includes(outer)) this.#unstored.delete(name);
  }
}

function describe(error: unknown): StoredError {
  const short = (text: unknown): string => String(text).slice(0, TEXT_LENGTH_MAX);
  const ofObject = (): StoredError => {
    const { name = 'Error', message = '', code } = error as Error & { code?: unknown };
    const fields = Object.entries({ code, ...(error as object) })
      .filter(([key]) => key !== 'name' && key !== 'message' && key !== 'stack')
      .filter(
        ([, value]) => typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value),
      )
      .slice(0, FIELDS_MAX)
      .map(([key, value]) => [short(key), typeof value === 'string' ? short(value) : value]);
    return {
      name: short(isError(error) && name === 'Error' ? error.constructor.name : name),
      message: short(message),
      ...(fields.length > 0 && { fields: Object.fromEntries(fields) }),
    };
  };
  const asText = { name: 'Error', message: short(errorText(error)) };
  return typeof error === 'object' ? tryOr(ofObject, asText) : asText;
}

/** Returns the error, its causes, and the members of each AggregateError among them. */
function causesOf(error: unknown): Set<unknown> {
  const causes = new Set([error]);
  for (const one of causes) {
    if (causes.size > CAUSES_MAX) break;
    const { cause, errors } = Object(one) as { cause?: unknown; errors?: unknown };
    if (cause !== undefined) causes.add(cause);
    if (Array.isArray(errors)) for (const member of errors) causes.add(member);
  }
  return causes;
}
