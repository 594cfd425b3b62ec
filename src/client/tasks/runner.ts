// Turns a claimed record into a call of its task's handler. Workers and the test mode share this code.
import { tryOr } from '../../wire/errors.ts';
import { encodeJobId } from '../../wire/groups/job-id.ts';
import { headerText, NONCE_HEADER } from '../../wire/groups/task-format.ts';
import { JobError } from '../groups/job-error.ts';
import type { LeaseControl } from '../groups/leases.ts';
import type { Job } from '../groups/types.ts';
import type { LogRecord } from '../types.ts';
import type { QueueDefinition, TaskDefinition } from './backend.ts';
import { CRON_MARK_HEADER } from './crons.ts';
import type { JournalStore } from './history.ts';
import { Journal } from './journal.ts';
import { guardFields, type Loss, parseLosses, restorePrimitives } from './lost-fields.ts';
import type { DeadJob, TaskJob } from './types.ts';
import { fromJson, LOST_HEADER, validate } from './values.ts';

/** During a rollout, a job with an unknown task waits this long for a newer worker without using an attempt. */
const UNKNOWN_TASK_WAIT_MS = 3_600_000;
const UNKNOWN_TASK_SNOOZE_MS = 10_000;
const LIBRARY_HEADERS = ['task', NONCE_HEADER, LOST_HEADER, CRON_MARK_HEADER];

type JobRecord = Omit<LogRecord, 'clientTime' | 'term'>;
type RecordHeaders = readonly (readonly [string, Buffer])[];
type Claim = Omit<Job, 'token'>;

/** The log from which a job was claimed. */
export interface JobSource {
  readonly logUid: string;
  openStore(): JournalStore;
  leaseOf(claim: Claim): LeaseControl;
}

export function permanentId(logUid: string, offset: number): string {
  return encodeJobId({ kind: 'appended', logUid, offset });
}

export function runJob(
  queue: QueueDefinition,
  source: JobSource,
  record: JobRecord,
  claim: Claim,
): Promise<unknown> {
  const name = headerText(record.headers, 'task');
  if (name === null) throw new JobError('a job must have the header "task"', { action: 'dead' });
  const task = queue.tasks.get(name);
  if (task === undefined) {
    const message = `this worker has no task ${JSON.stringify(name)} in the queue ${queue.name}`;
    const mayWait = Date.now() - record.appendTime < UNKNOWN_TASK_WAIT_MS;
    queue.warnOnce(message);
    throw new JobError(message, mayWait ? { action: 'snooze', delayMs: UNKNOWN_TASK_SNOOZE_MS } : {});
  }
  const job = new RunningJob(queue, name, source, record, claim);
  return withHook(queue.hooks.run, job, () => job.run(task));
}

/** Calls a task's hook `onDead`. A job may have died of its invalid input, so that input does not stop the hook. */
export async function runDeadHook(
  queue: QueueDefinition,
  task: string,
  record: Pick<JobRecord, 'key' | 'value'> & { readonly headers: RecordHeaders },
  death: Pick<DeadJob, 'id' | 'error' | 'attempts' | 'diedAt'>,
): Promise<void> {
  const { schema, onDead } = queue.tasks.get(task)!;
  const json = tryOr(() => fromJson(record.value), undefined);
  const lost = headerText(record.headers, LOST_HEADER);
  const input =
    schema === undefined
      ? tryOr(() => (lost === null ? json : restorePrimitives(json, parseLosses(lost))), json)
      : await validate(schema, json, (problem) => new Error(problem)).catch(() => json);
  const key = record.key?.toString() ?? null;
  await onDead?.(input, { ...death, queue: queue.name, task, key, headers: ownHeaders(record.headers) });
}

function ownHeaders(headers: RecordHeaders): Record<string, string> {
  const own = headers.filter(([name]) => !LIBRARY_HEADERS.includes(name));
  return Object.fromEntries(own.map(([name, value]) => [name, value.toString()]));
}

/** Returns the outcome of `action`, so a hook that forgets to return it, or catches its error, changes nothing. */
export function withHook<Info, Result>(
  hook: ((info: Info, next: () => Promise<unknown>) => unknown) | undefined,
  info: Info,
  action: () => Promise<Result>,
): Promise<Result> {
  if (hook === undefined) return action();
  let outcome: Promise<Result> | undefined;
  const next = (): Promise<Result> => {
    outcome ??= action();
    outcome.catch(() => undefined);
    return outcome;
  };
  return Promise.resolve(hook(info, next)).then(
    () => outcome ?? Promise.reject(new TypeError('a hook must call next()')),
  );
}

/** Most jobs use few of the properties, so those are computed on demand. */
class RunningJob implements TaskJob {
  readonly queue: string;
  readonly task: string;
  readonly attempt: number;
  readonly maxAttempts: number;
  readonly fence: number;
  readonly #definition: QueueDefinition;
  readonly #source: JobSource;
  readonly #record: JobRecord;
  readonly #claim: Claim;
  #journal: Journal | null = null;
  #hasReadSignal = false;
  #hasEnded = false;

  constructor(queue: QueueDefinition, task: string, source: JobSource, record: JobRecord, claim: Claim) {
    this.#definition = queue;
    this.queue = claim.log;
    this.task = task;
    this.attempt = claim.attempt;
    this.maxAttempts = claim.maxAttempts;
    this.fence = claim.fence;
    this.#source = source;
    this.#record = record;
    this.#claim = claim;
  }

  get id(): string {
    return permanentId(this.#source.logUid, this.#record.offset);
  }

  get key(): string | null {
    return this.#record.key?.toString() ?? null;
  }

  get headers(): Record<string, string> {
    return ownHeaders(this.#record.headers);
  }

  get signal(): AbortSignal {
    this.#hasReadSignal = true;
    this.#journal?.noteSignalRead();
    return this.#claim.signal;
  }

  get step(): TaskJob['step'] {
    return (name, run) => this.#openJournal().step(name, run) as Promise<never>;
  }

  get emit(): TaskJob['emit'] {
    return (value) => this.#openJournal().emit(value);
  }

  async run({ schema, handler }: TaskDefinition): Promise<unknown> {
    let input = this.#parseInput();
    if (schema !== undefined) input = await validate(schema, input, (problem) => this.#invalid(problem));
    const lost = headerText(this.#record.headers, LOST_HEADER);
    if (lost !== null) input = this.#guardInput(input, lost, schema !== undefined);
    let thrown: { error: unknown } | null = null;
    try {
      const result = await handler(input, this);
      // A handler that stops at its signal returns with only a part of its work done.
      if (this.#hasReadSignal) this.#claim.signal.throwIfAborted();
      return result;
    } catch (error) {
      thrown = { error };
      throw error;
    } finally {
      this.#hasEnded = true;
      // A failure of the journal replaces the handler's outcome, because the handler may have caught it.
      if (this.#journal !== null) await this.#journal.finish(thrown);
      else if (this.attempt > 1) await this.#createJournal().removePartialOutput();
    }
  }

  #parseInput(): unknown {
    try {
      return fromJson(this.#record.value);
    } catch {
      throw this.#invalid('it must be JSON');
    }
  }

  /** A schema decides the primitive values itself. */
  #guardInput(input: unknown, description: string, hasSchema: boolean): unknown {
    let losses: Loss[];
    try {
      losses = parseLosses(description);
    } catch {
      throw this.#invalid(`its header ${LOST_HEADER} is malformed`);
    }
    guardFields(input, losses, (field) => this.#openJournal().refuseLostField(field, 'its input'));
    return hasSchema ? input : restorePrimitives(input, losses);
  }

  #invalid(problem: string): JobError {
    return new JobError(`the input of the task ${this.task} is invalid: ${problem}`, { action: 'dead' });
  }

  #openJournal(): Journal {
    if (this.#journal !== null) return this.#journal;
    this.#journal = this.#createJournal();
    if (this.#hasReadSignal) this.#journal.noteSignalRead();
    if (this.#hasEnded) void this.#journal.finish(null);
    return this.#journal;
  }

  #createJournal(): Journal {
    const { queue, task, fence } = this;
    const { offset, appendTime, key, value } = this.#record;
    const { logUid } = this.#source;
    return new Journal(this.#source.openStore(), {
      queue,
      task,
      logUid,
      offset,
      appendTime,
      key,
      value,
      nonce: headerText(this.#record.headers, NONCE_HEADER),
      fence,
      signal: this.#claim.signal,
      lease: this.#source.leaseOf(this.#claim),
      warnOnce: this.#definition.warnOnce,
    });
  }
}
