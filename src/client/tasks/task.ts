// A task: a named handler in a queue, and the typed calls that enqueue its jobs.
import { refused } from '../../wire/record.ts';
import { TASK_GROUP } from '../../wire/groups/task-format.ts';
import type { WaitForJobOptions } from '../groups/types.ts';
import { checkOptions } from '../options.ts';
import { DebouncedCall } from '../schedules/debounce.ts';
import type { Backend, CronDefinition, QueueDefinition, Submission, TaskRecord } from './backend.ts';
import { DefinitionSite } from './definition-site.ts';
import { ENQUEUE, ENQUEUE_MANY, TASK_CRON, TASK_DEBOUNCE } from './options.ts';
import type { Queue } from '../client.ts';
import { withHook } from './runner.ts';
import type { EnqueuedJob, EnqueueOptions, TaskCronOptions, TaskStatus } from './types.ts';
import { type EncodedValue, encodeInput, fromJson, LOST_HEADER, validate } from './values.ts';

/** `enqueueMany` waits for the server after this many jobs, or characters of input. */
const CHUNK_JOBS = 4_096;
const CHUNK_LENGTH = 4 * 1024 * 1024;

/** Runs a write on the queue's current backend. `Queue.close` waits for it. */
export type Write = <T>(action: (backend: Backend) => Promise<T>) => Promise<T>;

/** A named function whose jobs a worker runs. `queue.task` creates it. */
export class Task<Input, Result> {
  /** The task's name, which is unique in its queue. */
  readonly name: string;
  /** The queue that defines the task. */
  readonly queue: Queue;
  readonly #definition: QueueDefinition;
  readonly #write: Write;

  /** Use `queue.task`. */
  constructor(name: string, queue: Queue, definition: QueueDefinition, write: Write) {
    this.name = name;
    this.queue = queue;
    this.#definition = definition;
    this.#write = write;
  }

  /** Resolves when the job is stored durably. Automatic retries never store it twice. */
  enqueue(input: Input, options?: EnqueueOptions): Promise<EnqueuedJob> {
    return this.#write(async (backend) => {
      const given = submissionOf(checkOptions('options', options, ENQUEUE));
      const value = this.#encode(input);
      return this.#submit([value], given, (fields) => backend.enqueue(recordOf(value, fields), given));
    });
  }

  /** Validates all inputs, and then enqueues a job for each. If the call fails, some jobs may have been stored. */
  enqueueMany(
    inputs: readonly Input[],
    options?: Omit<EnqueueOptions, 'idempotencyKey' | 'debounce'>,
  ): Promise<EnqueuedJob[]> {
    return this.#write(async (backend) => {
      if (!Array.isArray(inputs)) throw refused('inputs', inputs, 'an array');
      const given = checkOptions('options', options, ENQUEUE_MANY);
      const values = Array.from(inputs, (input) => this.#encode(input));
      return this.#submit(values, given, async (fields) => {
        const jobs: EnqueuedJob[] = [];
        for (const chunk of chunksOf(values))
          jobs.push(
            ...(await Promise.all(chunk.map((value) => backend.enqueue(recordOf(value, fields), given)))),
          );
        return jobs;
      });
    });
  }

  /** Declares a recurring job. The next call of `queue.work` or `queue.setup` stores the cron on the server. */
  cron(options: TaskCronOptions & (undefined extends Input ? { input?: Input } : { input: Input })): this {
    const given = checkOptions<TaskCronOptions & { input?: unknown }>('options', options, TASK_CRON);
    const { name = this.name, key = null, input, skipIfRunning, ...schedule } = given;
    const { crons, tasks } = this.#definition;
    if ((schedule.expression === undefined) === (schedule.everyMs === undefined))
      throw new TypeError('options must have either expression or everyMs');
    const cron = {
      record: recordOf(this.#encode(input), { key, headers: [['task', this.name]] }),
      options: { ...schedule, skipWhile: skipIfRunning ? TASK_GROUP : undefined },
      task: tasks.get(this.name)!,
      site: new DefinitionSite(Task.prototype.cron),
    };
    const earlier = crons.get(name);
    if (earlier !== undefined && !isReload(cron, earlier))
      throw new TypeError(`the queue already has the cron ${name}; set the option name`);
    crons.set(name, cron);
    return this;
  }

  /** Like `queue.status`, with this task's result type. */
  status(id: string, options?: WaitForJobOptions): Promise<TaskStatus<Result> | null> {
    return this.queue.status(id, options);
  }

  /** Like `queue.result`, with this task's result type. */
  result(id: string, options?: WaitForJobOptions): Promise<Result> {
    return this.queue.result(id, options);
  }

  #encode(input: unknown): EncodedValue {
    return encodeInput(`the input of the task ${this.name}`, input);
  }

  #submit<T>(
    values: readonly EncodedValue[],
    { key, headers, afterMs, at }: Submission,
    send: (fields: Omit<TaskRecord, 'value'>) => Promise<T>,
  ): Promise<T> {
    if (afterMs !== undefined && at !== undefined) throw new TypeError('afterMs cannot be combined with at');
    const { hooks, tasks } = this.#definition;
    const { schema } = tasks.get(this.name)!;
    const info = { queue: this.queue.name, task: this.name, key: key ?? null, headers: { ...headers } };
    return withHook(hooks.enqueue, info, async () => {
      if (schema !== undefined) {
        const refuse = (problem: string): Error =>
          new TypeError(`the input of the task ${this.name} is invalid: ${problem}`);
        for (const { json } of values) await validate(schema, fromJson(json), refuse);
      }
      return send({ key: info.key, headers: [['task', this.name], ...Object.entries(info.headers)] });
    });
  }
}

function submissionOf(options: EnqueueOptions): Submission {
  if (options.debounce === undefined) return options as Submission;
  if (options.afterMs !== undefined || options.at !== undefined)
    throw new TypeError('debounce cannot be combined with afterMs or at');
  const { ms, ...debounce } = checkOptions('debounce', options.debounce, TASK_DEBOUNCE);
  TASK_DEBOUNCE.ms('ms', ms);
  return { ...options, afterMs: ms, debounce: new DebouncedCall(debounce, ms) };
}

/** A loop with `await` also repeats a call later, but it declares another job or schedule each time. */
function isReload(cron: CronDefinition, earlier: CronDefinition): boolean {
  if (!cron.site.isReloadOf(earlier.site)) return false;
  if (earlier.site.wasEdited()) return true;
  const isSame = (part: 'record' | 'options'): boolean =>
    JSON.stringify(cron[part]) === JSON.stringify(earlier[part]);
  return isSame('record') && (isSame('options') || cron.task !== earlier.task);
}

function recordOf({ json, lost }: EncodedValue, { key, headers }: Omit<TaskRecord, 'value'>): TaskRecord {
  return { value: json ?? null, key, headers: lost === null ? headers : [...headers, [LOST_HEADER, lost]] };
}

function* chunksOf(values: readonly EncodedValue[]): Generator<EncodedValue[]> {
  let chunk: EncodedValue[] = [];
  let length = 0;
  for (const value of values) {
    length += (value.json?.length ?? 0) + (value.lost?.length ?? 0);
    if (chunk.push(value) < CHUNK_JOBS && length < CHUNK_LENGTH) continue;
    yield chunk;
    chunk = [];
    length = 0;
  }
  yield chunk;
}
