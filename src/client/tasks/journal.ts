// The steps and output of one attempt. All I/O and time come from a JournalStore and the job's lease.
//
// Invariants: a step whose value or output may have been cut short is never stored. A failed attempt ends only
// after its running steps, unless a deadline passes first.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import { JobError } from '../groups/job-error.ts';
import { callback, text } from '../options.ts';
import type { JournalJob, JournalStore, OutputValue, StepCheckpoint } from './history.ts';
import { JournalWriter } from './journal-writer.ts';
import { guardFields, restorePrimitives } from './lost-fields.ts';
import { StepFailures } from './step-failures.ts';
import { StepRun } from './step-run.ts';
import type { StepContext } from './types.ts';
import { type EncodedValue, encodeOutput, encodeStepValue, fromJson } from './values.ts';

const STEP_NAME_SIZE_MAX = 200;
const VALUE_SIZE_MAX = 256 * 1024;
const UNWRITTEN_BYTES_MAX = 32 * 1024 * 1024;
/** How long a failed attempt waits for its running steps. */
const STEP_WAIT_MS_MAX = 60_000;

/** The steps that enclose the running code, outermost first. */
type Scope = readonly StepRun[];
type StepFunction = (step: StepContext) => unknown;

const scopes = new AsyncLocalStorage<{ journal: Journal; steps: Scope }>();

interface Call {
  scope: Scope;
  /** A JSON object whose field `value` is the step's value. */
  readonly record: Promise<string>;
}

export class Journal {
  readonly #job: JournalJob;
  readonly #writer: JournalWriter;
  /** The calls of `step` that have not failed, by name. */
  readonly #calls = new Map<string, Call>();
  readonly #failures = new StepFailures();
  #calledSteps = 0;
  #runningSteps = 0;
  #onIdle: (() => void) | null = null;
  /** While the attempt is `waiting`, its handler has thrown, and only running steps may continue. */
  #phase: 'running' | 'waiting' | 'ended' = 'running';
  #hasReadSignalOutsideSteps = false;
  /** Set if the abort has refused or cut short a part of the handler's work. */
  #interruption: Error | null = null;
  /** Set if the handler has used a field that JSON has removed. */
  #lostFieldUse: Error | null = null;

  constructor(store: JournalStore, job: JournalJob) {
    this.#job = job;
    this.#writer = new JournalWriter(store, job);
  }

  async step(name: string, run: StepFunction): Promise<unknown> {
    text(STEP_NAME_SIZE_MAX)('the name of a step', name);
    callback('the function of a step', run);
    if (name === '') throw new TypeError('the name of a step must not be empty');
    const scope = this.#scope();
    let call = this.#calls.get(name);
    // A failed step may run again, and then gets the values of the nested steps that did not fail.
    if (call?.scope.some(({ state }) => state === 'failed')) call.scope = scope;
    else if (call === undefined) call = { scope, record: this.#replayOrRun(name, run, scope) };
    else throw new TypeError(`each step of a job must have its own name, but "${name}" is used twice`);
    this.#calls.set(name, call);
    try {
      return this.#valueOf(fromJson(await call.record) as StepCheckpoint);
    } catch (error) {
      if (this.#calls.get(name) === call) this.#calls.delete(name);
      throw error;
    }
  }

  emit(value: unknown, scope: Scope = this.#scope()): Promise<void> {
    const writer = this.#writer;
    try {
      this.#demandActive(scope);
      void writer.open();
      if (writer.unwrittenBytes > UNWRITTEN_BYTES_MAX) {
        const message = `over ${UNWRITTEN_BYTES_MAX} bytes of output are not stored yet; await job.emit()`;
        throw writer.fail(new RangeError(message));
      }
      writer.queueValue(this.#encodeOutput(value), namesOf(scope));
      this.#job.lease.watch();
      return writer.written;
    } catch (error) {
      const refusal = Promise.reject(error);
      // The caller need not await the promise, because `finish` or the enclosing step reports the failure.
      refusal.catch(() => undefined);
      return refusal;
    }
  }

  /** Notes that the running code has got the job's signal, so an abort can cut its work short. */
  noteSignalRead(): void {
    const step = this.#scope().at(-1);
    if (step === undefined) this.#hasReadSignalOutsideSteps = true;
    else step.noteSignalRead();
  }

  /** Returns the error for the use of a lost field. The job is dead even if the handler catches it. */
  refuseLostField(field: string, owner: string): Error {
    const problem = `the task ${this.#job.task} used the field "${field}" of ${owner}, which JSON does not keep`;
    this.#lostFieldUse ??= new JobError(`${problem}; copy it into plain data first`, { action: 'dead' });
    return refuse(this.#scope(), this.#lostFieldUse);
  }

  /**
   * Ends the attempt and waits for its queued records. If the handler has thrown, it first waits for the running
   * steps. A step that outlives the attempt may still store its value, but cannot emit.
   */
  async finish(thrown: { error: unknown } | null): Promise<void> {
    const interruption = this.#interruption;
    if (thrown !== null)
      for (const name of this.#failures.takeThrown(thrown.error)) this.#writer.queueFailure(name, null);
    if (thrown !== null && this.#runningSteps > 0) {
      this.#phase = 'waiting';
      const idle = new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
      await this.#job.lease.waitFor(idle, STEP_WAIT_MS_MAX);
    }
    this.#phase = 'ended';
    const failure =
      this.#writer.failure ??
      this.#lostFieldUse ??
      interruption ??
      (thrown && this.#failures.deadIfReplayed(thrown.error));
    if (thrown === null && failure === null) this.#writer.queueEnd();
    await this.#writer.written;
    if (failure !== null) throw failure;
  }

  /** Called instead of `finish` for a retry that had no step or emit. It never changes the attempt's outcome. */
  async removePartialOutput(): Promise<void> {
    try {
      if (!this.#job.signal.aborted && (await this.#writer.hasPartialOutput())) await this.#writer.open();
    } catch {
      // The worker may lack the permission, and failing the attempt would repeat the handler's side effects.
    }
  }

  async #replayOrRun(name: string, run: StepFunction, scope: Scope): Promise<string> {
    this.#demandActive(scope);
    const number = this.#calledSteps++;
    const history = await this.#writer.open();
    if (!history.isComplete) {
      const message = `the job's checkpoints have expired or were trimmed, so the step "${name}" may have run before`;
      throw this.#writer.fail(
        new JobError(`${message}; check its effects, and enqueue a new job`, { action: 'dead' }),
      );
    }
    const stored = history.steps.get(name);
    const failure = history.failures.get(name);
    this.#demandActive(scope);
    for (const [failed, error] of this.#failures.takeBefore(name, number, this.#phase === 'waiting'))
      this.#writer.queueFailure(failed, error);
    // A concurrent call may have queued the failure that this step follows.
    if (this.#failures.hasStored) await this.#writer.written;
    if (failure !== undefined) throw this.#failures.replay(name, failure);
    if (stored === undefined) await this.#writer.confirm();
    this.#demandActive(scope);
    if (stored === undefined) return this.#track(new StepRun(name, scope, number), run);
    this.#writer.queueReplay(stored, namesOf(scope));
    await this.#writer.written;
    return stored.record;
  }

  async #track(step: StepRun, run: StepFunction): Promise<string> {
    this.#runningSteps += 1;
    try {
      const record = await this.#runAndStore(step, run);
      step.state = 'stored';
      this.#failures.noteSucceeded(step);
      return record;
    } catch (error) {
      step.state = 'failed';
      if (!this.#job.signal.aborted) this.#failures.noteFailed(step, error, this.#calledSteps);
      throw error;
    } finally {
      if (--this.#runningSteps === 0) this.#onIdle?.();
    }
  }

  async #runAndStore(step: StepRun, run: StepFunction): Promise<string> {
    const { name, chain } = step;
    const job = this.#job;
    const value = await scopes.run({ journal: this, steps: chain }, run, {
      get idempotencyKey() {
        return idempotencyKeyOf(job, name);
      },
      emit: (output: unknown) => this.emit(output, chain),
    });
    // The step's output may be incomplete, and the next attempt would replay it.
    const failure = this.#writer.failure ?? step.refusal;
    if (failure !== null) throw failure;
    // A stream often ends without an error when its signal is aborted, and the value is then only a part.
    if (job.signal.aborted && (this.#hasReadSignalOutsideSteps || step.mayUseSignal))
      throw this.#interrupt(chain);
    const { json, lost } = this.#encode(`the value of the step "${name}"`, (what) =>
      encodeStepValue(what, value),
    );
    let fields = `"step":${JSON.stringify(name)}${json === undefined ? '' : `,"value":${json}`}`;
    if (lost !== null) fields += `,"lost":${lost}`;
    this.#writer.queueStep(name, fields, chain.length > 1);
    await this.#writer.written;
    return `{${fields}}`;
  }

  #valueOf({ step, value, lost }: StepCheckpoint): unknown {
    if (lost === undefined) return value;
    guardFields(value, lost, (field) => this.refuseLostField(field, `the value of the step "${step}"`));
    return restorePrimitives(value, lost);
  }

  #encodeOutput(value: unknown): OutputValue {
    const { task, warnOnce } = this.#job;
    const onEmptied = (kind: string): void => {
      const problem = `an emitted value of the task ${task} contains ${kind}, which is stored as {}`;
      warnOnce(`${problem}; use plain data instead`, `emptied/${task}/${kind}`);
    };
    const { json = 'null', lost } = this.#encode('an emitted value', (what) =>
      encodeOutput(what, value, onEmptied),
    );
    return { json, lost };
  }

  /** A value that cannot be stored makes the job dead, because each retry would repeat the step's side effects. */
  #encode(what: string, encode: (what: string) => EncodedValue): EncodedValue {
    try {
      const encoded = encode(what);
      const size = Buffer.byteLength(encoded.json ?? '');
      if (size > VALUE_SIZE_MAX)
        throw new RangeError(`${what} must have at most ${VALUE_SIZE_MAX} bytes, not ${size}`);
      return encoded;
    } catch (error) {
      throw this.#writer.fail(new JobError((error as Error).message, { action: 'dead' }));
    }
  }

  #scope(): Scope {
    const scope = scopes.getStore();
    return scope?.journal === this ? scope.steps : [];
  }

  /** A refusal affects only the steps in `scope`, so that the other running steps can still store their values. */
  #demandActive(scope: Scope): void {
    if (this.#writer.failure !== null) throw this.#writer.failure;
    if (this.#lostFieldUse !== null) throw refuse(scope, this.#lostFieldUse);
    if (this.#job.signal.aborted) throw this.#interrupt(scope);
    if (this.#phase === 'running') return;
    if (this.#phase === 'waiting' && scope.some(({ state }) => state === 'running')) return;
    throw refuse(scope, new Error('a step or emit must start before its handler ends'));
  }

  #interrupt(scope: Scope): Error {
    this.#interruption = this.#job.signal.reason as Error;
    return refuse(scope, this.#interruption);
  }
}

function refuse(scope: Scope, error: Error): Error {
  for (const step of scope) step.refusal ??= error;
  return error;
}

function namesOf(scope: Scope): string[] {
  return scope.map(({ name }) => name);
}

/** The record's content distinguishes jobs that have the same offset and time on separate servers. */
function idempotencyKeyOf(
  { queue, offset, appendTime, key, value, nonce }: JournalJob,
  step: string,
): string {
  const origin = nonce || `${offset}/${appendTime}`;
  const parts = [queue, origin, key?.toString('hex') ?? '', value?.toString('hex') ?? '', step];
  return createHash('sha256').update(parts.join('/')).digest('hex');
}
