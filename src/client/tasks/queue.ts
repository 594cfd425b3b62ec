// A queue of typed tasks (docs/reference/tasks.md). It checks the arguments, and passes each call to a server or
// to the test mode.
import { decodeJobId } from '../../wire/groups/job-id.ts';
import { ArgumentSizeError } from '../../wire/record.ts';
import { LocalCode, LocalError } from '../errors.ts';
import { WAIT_FOR_JOB, WORK } from '../groups/options.ts';
import { whenAborted } from '../groups/shared-signal.ts';
import type { WaitForJobOptions, WorkOptions } from '../groups/types.ts';
import { allowStringify } from '../json.ts';
import { callback, checkName, checkOptions } from '../options.ts';
import { type SignLinkOptions, signJobLink } from '../sign-link.ts';
import { onceWarner } from '../warnings.ts';
import { type Backend, hasEnded, type QueueDefinition, type TaskDefinition } from './backend.ts';
import { DefinitionSite } from './definition-site.ts';
import { limitsOf } from './limits.ts';
import { HOOKS, QUEUE, TASK } from './options.ts';
import { ServerBackend } from './server-backend.ts';
import { Task, type Write } from './task.ts';
import { TestBackend } from './test-backend.ts';
import type * as types from './types.ts';

/** Leaves room for the longest suffix of a queue's other logs, `.tasks.results`. */
const QUEUE_NAME_LENGTH_MAX = 186;

/** A job has no result to return. */
export class JobFailedError extends Error {
  override readonly name = 'JobFailedError';
  /** `done` means that the job succeeded, but its result is not available. */
  readonly state: types.TaskState | 'unknown';

  constructor(state: JobFailedError['state'], message: string) {
    super(message);
    this.state = state;
  }
}

/** Applications use the subclass `Queue`. It supplies the client, which this file cannot import without a cycle. */
export abstract class BaseQueue {
  /** The queue's name, which is also the name of its log. */
  readonly name: string;
  readonly #definition: QueueDefinition;
  readonly #server: ServerBackend;
  readonly #workers = new Map<AbortController, Promise<void>>();
  readonly #writes = new Set<Promise<unknown>>();
  #backend: Backend;

  constructor(name: string, options: types.QueueOptions | undefined, connect: QueueDefinition['connect']) {
    this.name = checkName('name', name);
    if (name.length > QUEUE_NAME_LENGTH_MAX)
      throw new ArgumentSizeError(
        `a queue's name must have at most ${QUEUE_NAME_LENGTH_MAX} characters, not ${name.length}`,
      );
    const { connection, checkpointsMs, hooks, ...settings } = checkOptions('options', options, QUEUE);
    this.#definition = {
      name,
      connection,
      connect,
      checkpointsMs,
      settings,
      hooks: checkOptions('hooks', hooks, HOOKS),
      tasks: new Map(),
      crons: new Map(),
      hasTaskLimits: false,
      warnOnce: onceWarner(),
    };
    this.#server = new ServerBackend(this.#definition);
    this.#backend = this.#server;
  }

  /** Defines a task. If its handler returns, the job is done. If it throws, the job is retried; see also JobError. */
  task<Input = void, Result = unknown>(
    name: string,
    handler: types.TaskHandler<Input, Result>,
  ): Task<types.JsonInput<Input>, types.TaskResult<Awaited<Result>>>;
  /** Defines a task whose input is validated when it is enqueued, and again before the handler gets it. */
  task<Input, Parsed, Result>(
    name: string,
    options: types.TaskOptions<Parsed> & { schema: types.TaskSchema<Input, Parsed> },
    handler: types.TaskHandler<Parsed, Result>,
  ): Task<Input, types.TaskResult<Awaited<Result>>>;
  /** Defines a task with its own attempts, backoff or timeout, or with a hook for its dead jobs. */
  task<Input = void, Result = unknown>(
    name: string,
    options: types.TaskOptions<Input>,
    handler: types.TaskHandler<Input, Result>,
  ): Task<types.JsonInput<Input>, types.TaskResult<Awaited<Result>>>;
  task(name: string, ...rest: unknown[]): unknown {
    const { tasks, settings } = this.#definition;
    const given = rest.at(-2) as types.TaskOptions & { schema?: types.TaskSchema };
    const { schema, onDead, ...own } = checkOptions('options', given, TASK);
    const handler = rest.at(-1) as TaskDefinition['handler'];
    callback('handler', handler);
    const site = new DefinitionSite(BaseQueue.prototype.task);
    const earlier = tasks.get(checkName('name', name));
    if (earlier !== undefined && !site.isReloadOf(earlier.site))
      throw new TypeError(`the queue ${this.name} already has the task ${name}`);
    const limits = limitsOf(name, own, settings);
    this.#definition.hasTaskLimits ||= limits !== null;
    tasks.set(name, { schema, handler, limits, onDead, site });
    return new Task(name, this, this.#definition, this.#write);
  }

  /** Returns null for an id that the queue does not know. With `maxWaitMs`, waits that long for the job to end. */
  async status<Result = unknown>(
    id: string,
    options?: WaitForJobOptions,
  ): Promise<types.TaskStatus<Result> | null> {
    const wait = { maxWaitMs: 0, ...checkOptions('options', options, WAIT_FOR_JOB) };
    return allowStringify(await this.#backend.status(checkId(id), wait)) as types.TaskStatus<Result> | null;
  }

  /**
   * Waits for the job and returns its result, which needs the option `resultsMs`. Rejects with a JobFailedError, or
   * with TIMED_OUT after `maxWaitMs`.
   */
  async result<Result = unknown>(id: string, options?: WaitForJobOptions): Promise<Result> {
    const status = await this.#backend.status(checkId(id), checkOptions('options', options, WAIT_FOR_JOB));
    if (status === null)
      throw new JobFailedError(
        'unknown',
        `the queue ${this.name} has no job ${JSON.stringify(id.slice(0, 64))}`,
      );
    const { state, error, result, resultError } = status;
    if (!hasEnded(state))
      throw new LocalError(
        LocalCode.TIMED_OUT,
        `the job ${id} is still ${state} after ${options?.maxWaitMs} ms`,
        'none',
      );
    // Frameworks send an error's message to their clients, so it omits the worker's stack trace.
    const cause = error ? `: ${error.split('\n', 1)[0]}` : '';
    if (state !== 'done') throw new JobFailedError(state, `the job ${id} is ${state}${cause}`);
    if (resultError !== null)
      throw new JobFailedError(state, `the job ${id} is done, but has no result: ${resultError}`);
    return result as Result;
  }

  /** Returns false if the job has already ended or is unknown. */
  cancel(id: string): Promise<boolean> {
    return this.#write(async (backend) => backend.cancel(checkId(id)));
  }

  /** Follows what the job emits, from the beginning until the job has ended. `signal` ends the iteration early. */
  async *output<Value = unknown>(
    id: string,
    options?: { signal?: AbortSignal | undefined },
  ): AsyncGenerator<types.OutputEvent<Value>, void> {
    const { signal } = checkOptions('options', options, { signal: WORK.signal });
    const stop = new AbortController();
    const unsubscribe = signal && whenAborted(signal, () => stop.abort());
    try {
      yield* this.#backend.output(checkId(id), stop.signal) as AsyncIterable<types.OutputEvent<Value>>;
    } catch (error) {
      if (!stop.signal.aborted) throw error;
    } finally {
      unsubscribe?.();
      stop.abort();
    }
  }

  /** Returns a path on the server's `--link-listen` port, at which an EventSource can follow the job's output. */
  link(id: string, options: Omit<SignLinkOptions, 'stream'>): string {
    if (decodeJobId(id).kind === 'delayed')
      throw new TypeError(
        'a link needs the permanent id of a delayed job, which its status has once the job is due',
      );
    return signJobLink(this.name, id, options);
  }

  /** Creates the queue and stores its settings, crons and hooks, as `work` does when it starts. */
  setup(): Promise<void> {
    return this.#write((backend) => backend.setup());
  }

  /** Runs jobs until `signal` or `close` stops the worker. The worker waits for a server that is down. */
  async work(options?: WorkOptions): Promise<void> {
    const { signal, ...rest } = checkOptions('options', options, WORK);
    const stop = new AbortController();
    const unsubscribe = signal && whenAborted(signal, () => stop.abort());
    const ended = this.#backend.work({ ...rest, signal: stop.signal });
    this.#workers.set(stop, ended);
    try {
      await ended;
    } finally {
      this.#workers.delete(stop);
      unsubscribe?.();
    }
  }

  /** Stops the workers, waits for their jobs and for pending enqueues, and disconnects. A later call reconnects. */
  async close(): Promise<void> {
    for (const stop of this.#workers.keys()) stop.abort();
    await Promise.allSettled(this.#workers.values());
    await Promise.allSettled(this.#writes);
    await this.#server.close();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Starts the test mode with no jobs. Until `restore`, the queue keeps jobs in memory and runs them on demand. */
  test(): types.TestQueue {
    const backend = new TestBackend(this.#definition);
    this.#backend = backend;
    const restore = (): void => {
      backend.isClosed = true;
      if (this.#backend === backend) this.#backend = this.#server;
    };
    return {
      get jobs() {
        return backend.jobs();
      },
      run: (id) => backend.run(id),
      restore,
      [Symbol.dispose]: restore,
    };
  }

  readonly #write: Write = async (action) => {
    const result = action(this.#backend);
    this.#writes.add(result);
    try {
      return await result;
    } finally {
      this.#writes.delete(result);
    }
  };
}

function checkId(id: unknown): string {
  if (typeof id === 'string') return id;
  throw new TypeError(`a job id must be a string, not ${typeof id}`);
}
