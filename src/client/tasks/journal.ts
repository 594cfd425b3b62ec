// The steps and output of one attempt. All I/O and time come from a JournalStore.
//
// Invariants: one append is in flight at a time, and each is conditional on the job's checkpoint key, so nothing
// is stored after a later attempt's mark. After a failed append, the attempt stores nothing more and cannot succeed.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import { checkpointKeyOf, outputKeyOf } from '../../wire/task-format.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { JobError } from '../groups/job-error.ts';
import { callback, text } from '../options.ts';
import {
  type Checkpoint,
  type History,
  type JournalJob,
  type JournalRecord,
  type JournalStore,
  readHistory,
} from './history.ts';
import type { StepContext } from './types.ts';
import { fromJson, toJson } from './values.ts';

export type { JournalJob, JournalStore };

const STEP_NAME_SIZE_MAX = 200;
const VALUE_SIZE_MAX = 256 * 1024;
const UNWRITTEN_BYTES_MAX = 32 * 1024 * 1024;
/** Every server accepts a batch of this size. A larger record is sent alone. */
const BATCH_BYTES = 60 * 1024;
/** An upper bound for a record's key, framing and fixed headers. */
const RECORD_OVERHEAD = 128;
/** For this long after it sent a successful request, an attempt assumes that it has no successor. */
const CONFIRMED_FOR_MS = 100;

/** The steps that enclose the running code. */
const scopes = new AsyncLocalStorage<{ journal: Journal; steps: readonly string[] }>();

interface Batch {
  /** Each record is built when it is sent, because its number is unknown until the history has been read. */
  readonly records: (() => JournalRecord)[];
  bytes: number;
}

export class Journal {
  readonly #store: JournalStore;
  readonly #job: JournalJob;
  readonly #checkpointKey: string;
  readonly #outputKey: string;
  readonly #names = new Set<string>();
  #history: Promise<History> | null = null;
  /** Resolves when all queued records are stored. Once it has rejected, so do all later writes. */
  #written: Promise<void> = Promise.resolve();
  #openBatch: Batch | null = null;
  #unwrittenBytes = 0;
  #nextSeq = 0;
  #nextOffset = 0;
  #confirmedAtMs = 0;
  #hasReset = false;
  #isFinished = false;
  #failure: Error | null = null;

  constructor(store: JournalStore, job: JournalJob) {
    this.#store = store;
    this.#job = job;
    this.#checkpointKey = checkpointKeyOf(job.offset, job.appendTime);
    this.#outputKey = outputKeyOf(job.logUid, job.offset);
  }

  async step(name: string, run: (step: StepContext) => unknown): Promise<unknown> {
    text(STEP_NAME_SIZE_MAX)('the name of a step', name);
    callback('the function of a step', run);
    if (name === '') throw new TypeError('the name of a step must not be empty');
    if (this.#names.has(name))
      throw new TypeError(`each step of a job must have its own name, but "${name}" is used twice`);
    this.#names.add(name);
    const outer = this.#enclosingSteps();
    const history = await this.#open();
    if (!history.isComplete) {
      const message = `the job's checkpoints have expired or were trimmed, so the step "${name}" may have run before`;
      throw this.#fail(
        new JobError(`${message}; check its effects, and enqueue a new job`, { action: 'dead' }),
      );
    }
    const stored = history.steps.get(name);
    if (stored === undefined) return this.#runStep(name, run, [...outer, name]);
    this.#demandActive();
    for (const json of stored.output) this.#queueOutput(json, outer);
    await this.#written;
    return stored.value;
  }

  emit(value: unknown, steps: readonly string[] = this.#enclosingSteps()): Promise<void> {
    try {
      void this.#open();
      if (this.#unwrittenBytes > UNWRITTEN_BYTES_MAX)
        throw new RangeError(
          `over ${UNWRITTEN_BYTES_MAX} bytes of output are not stored yet; await job.emit()`,
        );
      this.#queueOutput(this.#encode('an emitted value', value) ?? 'null', steps);
      return this.#written;
    } catch (error) {
      const refusal = Promise.reject(this.#fail(error));
      // The caller need not await the promise, because `finish` reports the failure.
      refusal.catch(() => undefined);
      return refusal;
    }
  }

  /** Waits for the queued records, and refuses new steps and output. A running step may still store its value. */
  async finish(): Promise<void> {
    this.#isFinished = true;
    const failure = this.#failure;
    await this.#written;
    if (failure !== null) throw failure;
  }

  async #runStep(name: string, run: (step: StepContext) => unknown, steps: string[]): Promise<unknown> {
    // The second read covers a process that was frozen during the first.
    if (this.#mayBeStale()) await this.#confirm();
    if (this.#mayBeStale()) await this.#confirm();
    this.#demandActive();
    const job = this.#job;
    const value = await scopes.run({ journal: this, steps }, run, {
      get idempotencyKey() {
        return idempotencyKeyOf(job, name);
      },
      emit: (output: unknown) => this.emit(output, steps),
    });
    // The step's output may be incomplete, and the next attempt would replay it.
    if (this.#failure !== null) throw this.#failure;
    const json = this.#encode(`the value of the step "${name}"`, value);
    const fields = `"step":${JSON.stringify(name)}${json === undefined ? '' : `,"value":${json}`}`;
    this.#queue(fields, () => ({ key: this.#checkpointKey, value: `{"seq":${this.#nextSeq++},${fields}}` }));
    await this.#written;
    return fromJson(json);
  }

  #open(): Promise<History> {
    this.#demandActive();
    if (this.#history === null) {
      const history = this.#mark();
      this.#afterWrites(() => history);
      this.#history = this.#written.then(() => history);
      this.#history.catch(() => undefined);
    }
    return this.#history;
  }

  /** The mark has no condition on the output key, so an earlier attempt that keeps emitting cannot delay it. */
  async #mark(): Promise<History> {
    const { fence, logUid } = this.#job;
    const key = this.#checkpointKey;
    for (;;) {
      const history = await readHistory(this.#store, this.#job);
      if (history.isSuperseded) throw superseded();
      this.#job.signal?.throwIfAborted();
      const value = JSON.stringify({ seq: history.nextSeq, fence, logUid });
      if (!(await this.#tryAppend([{ key, value }], { [key]: history.nextOffset }))) continue;
      this.#nextSeq = history.nextSeq + 1;
      if (history.nextSeq > 0) await this.#append([this.#reset()]);
      return history;
    }
  }

  #mayBeStale(): boolean {
    return this.#store.nowMs() - this.#confirmedAtMs > CONFIRMED_FOR_MS;
  }

  /** Keeps an attempt that was frozen from starting a step that its successor may have stored. */
  async #confirm(): Promise<void> {
    const sentMs = this.#store.nowMs();
    try {
      const { records } = await this.#store.read(this.#checkpointKey, this.#nextOffset);
      if (records.some(({ value }) => 'fence' in (fromJson(value) as Checkpoint))) throw superseded();
      this.#confirmedAtMs = sentMs;
    } catch (error) {
      throw this.#fail(error);
    }
  }

  #queueOutput(value: string, steps: readonly string[]): void {
    const names = JSON.stringify(steps);
    const headers: [string, string][] = [['type', 'value']];
    if (steps.length > 0) headers.push(['steps', names]);
    this.#queue(value + names, () => ({ key: this.#outputKey, value, headers }));
  }

  #queue(content: string, record: () => JournalRecord): void {
    const bytes = Buffer.byteLength(content) + RECORD_OVERHEAD;
    if (this.#openBatch === null || this.#openBatch.bytes + bytes > BATCH_BYTES) {
      const batch: Batch = { records: [], bytes: 0 };
      this.#openBatch = batch;
      this.#afterWrites(() => this.#send(batch));
    }
    this.#openBatch.records.push(record);
    this.#openBatch.bytes += bytes;
    this.#unwrittenBytes += bytes;
  }

  #afterWrites(write: () => Promise<unknown>): void {
    this.#written = this.#written.then(write).then(() => undefined);
    this.#written.catch((error) => this.#fail(error));
  }

  async #send(batch: Batch): Promise<void> {
    if (this.#openBatch === batch) this.#openBatch = null;
    const records = batch.records.map((build) => build());
    if (!this.#hasReset && records.some(({ key }) => key === this.#outputKey)) records.unshift(this.#reset());
    await this.#append(records);
    this.#unwrittenBytes -= batch.bytes;
  }

  #reset(): JournalRecord {
    this.#hasReset = true;
    return { key: this.#outputKey, value: 'null', headers: [['type', 'reset']] };
  }

  async #append(records: JournalRecord[]): Promise<void> {
    const conditions = { [this.#checkpointKey]: this.#nextOffset, [this.#outputKey]: this.#nextOffset };
    if (!(await this.#tryAppend(records, conditions))) throw superseded();
  }

  /** Returns false if a condition does not hold. */
  async #tryAppend(records: JournalRecord[], conditions: Record<string, number>): Promise<boolean> {
    const sentMs = this.#store.nowMs();
    try {
      this.#nextOffset = (await this.#store.append(records, conditions)).nextOffset;
      this.#confirmedAtMs = sentMs;
      return true;
    } catch (error) {
      const { code, message } = error as LocalError;
      if (code === 'KEY_CHANGED') return false;
      throw code === 'BATCH_TOO_LARGE' ? new JobError(message, { action: 'dead' }) : error;
    }
  }

  /** A value that cannot be stored makes the job dead, because each retry would repeat the step's side effects. */
  #encode(what: string, value: unknown): string | undefined {
    try {
      const json = toJson(what, value);
      const size = Buffer.byteLength(json ?? '');
      if (size > VALUE_SIZE_MAX)
        throw new RangeError(`${what} must have at most ${VALUE_SIZE_MAX} bytes, not ${size}`);
      return json;
    } catch (error) {
      throw this.#fail(new JobError((error as Error).message, { action: 'dead' }));
    }
  }

  #enclosingSteps(): readonly string[] {
    const scope = scopes.getStore();
    return scope?.journal === this ? scope.steps : [];
  }

  #demandActive(): void {
    if (this.#failure !== null) throw this.#failure;
    if (this.#job.signal?.aborted) throw this.#fail(this.#job.signal.reason);
    if (this.#isFinished) throw this.#fail(new Error('a step or emit must start before its handler ends'));
  }

  #fail(error: unknown): Error {
    this.#failure ??= error as Error;
    return this.#failure;
  }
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

function superseded(): Error {
  return new LocalError(LocalCode.LEASE_LOST, 'a later attempt has taken over the job', 'none');
}
