// The public types of queues and tasks.
import type { CronOptions } from '../cron/types.ts';
import type { GroupChanges } from '../groups/types.ts';
import type { ConnectOptions } from '../types.ts';

type NotJson =
  bigint | symbol | ((...args: never[]) => unknown) | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>;
type JsonValue =
  string | number | boolean | null | undefined | readonly JsonValue[] | { [key: string]: JsonValue };

/** The type of a value after a round trip through JSON. For example, a Date becomes a string. */
export type Jsonified<T, Integer = bigint> = T extends JsonValue
  ? T
  : T extends { toJSON(): infer Json }
    ? Json
    : T extends bigint
      ? Integer
      : T extends NotJson
        ? never
        : T extends object
          ? { [Key in keyof T]: Jsonified<T[Key], Integer> }
          : T;

/** Replaces each part of a type that JSON would change with `never`, so that the compiler refuses it. */
export type JsonInput<T> = T extends JsonValue
  ? T
  : T extends NotJson | { toJSON(): unknown }
    ? never
    : T extends object
      ? { [Key in keyof T]: JsonInput<T[Key]> }
      : T;

/** The type that a caller receives for a handler's return type. */
export type TaskResult<T> = T extends Uint8Array ? Buffer : Jsonified<T, number | bigint>;

/** A validator that implements Standard Schema, such as a schema of Zod, Valibot or ArkType. */
export interface TaskSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Validation<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The settings of the queue's group, and the options below. A new queue is fair unless `fair` is false. */
export interface QueueOptions extends GroupChanges {
  /** The argument of `connect`. By default the queue reads SIDELOG_TO when it connects. */
  connection?: string | readonly string[] | ConnectOptions | undefined;
  /** How long checkpoints and output are kept, in milliseconds. Default 30 days. */
  checkpointsMs?: number | undefined;
  /** Functions that wrap each enqueue and each attempt, for example to propagate a trace. */
  hooks?: QueueHooks | undefined;
}

/** A task's own retry policy. The queue's `maxAttempts` and `timeoutMs` are the defaults and the upper limits. */
export interface TaskLimits {
  /** The number of attempts after which a job is dead. Attempts that crash their worker count. */
  maxAttempts?: number | undefined;
  /** The delay before the second attempt. It doubles with each attempt, up to `maxDelayMs`. */
  delayMs?: number | undefined;
  /** The longest delay between attempts. */
  maxDelayMs?: number | undefined;
  /** An attempt that takes longer than this fails. */
  timeoutMs?: number | undefined;
}

/** The options of `queue.task`. */
export interface TaskOptions<Input = unknown> extends TaskLimits {
  /**
   * Runs at least once after each death of a job, on any worker that declares it, and is retried if it throws. If
   * the input is invalid, the hook gets it without validation.
   */
  onDead?: ((input: Input, job: DeadJob) => unknown) | undefined;
}

/** Describes the death of a job to the hook `onDead`. */
export interface DeadJob extends Pick<TaskJob, 'id' | 'queue' | 'task' | 'key' | 'headers'> {
  /** The error of the last attempt, or the reason for the death if that attempt has reported none. */
  readonly error: string;
  /** The number of times that the job was claimed. */
  readonly attempts: number;
  /** When the job died, in Unix milliseconds. A job that is retried by hand can die again. */
  readonly diedAt: number;
}

/** Each hook must call `next` once. The queue uses the outcome of `next`, unless the hook throws. */
export interface QueueHooks {
  /** Wraps each call of `enqueue` or `enqueueMany`, in the caller's async context. */
  enqueue?: ((info: EnqueueInfo, next: () => Promise<unknown>) => unknown) | undefined;
  /** Wraps each attempt. */
  run?: ((job: TaskJob, next: () => Promise<unknown>) => unknown) | undefined;
}

/** Describes a call of `enqueue` or `enqueueMany` to a hook. */
export interface EnqueueInfo {
  /** The queue's name. */
  readonly queue: string;
  /** The task's name. */
  readonly task: string;
  /** The job's key, or null if it has none. */
  readonly key: string | null;
  /** The hook may add headers before it calls `next`. */
  readonly headers: Record<string, string>;
}

/** The options of `task.enqueue`. */
export interface EnqueueOptions {
  /** The tenant or other owner of the job. Keys share the workers fairly. */
  key?: string | undefined;
  /** Delays the job by this many milliseconds. */
  afterMs?: number | undefined;
  /** Delays the job until this time, a Date or Unix milliseconds. */
  at?: Date | number | undefined;
  /** A repeated call with this key returns the first job, for ten minutes by default. */
  idempotencyKey?: string | undefined;
  /** Delays the job, and replaces the task's job with the same `key` and debounce key unless that job is due. */
  debounce?: Debounce | undefined;
  /** Metadata that the handler receives in `job.headers`. */
  headers?: Readonly<Record<string, string>> | undefined;
}

/** Merges a burst of calls into one job, which has the last input. The replaced jobs are canceled. */
export interface Debounce {
  /** Identifies the burst within one task and one tenant; 1 to 256 bytes. */
  key: string;
  /** The job is due this many milliseconds after the last call. */
  ms: number;
  /** The job is due at most this long after the first call of its burst. Default: no limit. */
  maxWaitMs?: number | undefined;
}

/** A job that the queue has stored. */
export interface EnqueuedJob {
  /** Identifies the job in `status`, `result`, `output` and `cancel`, in any process. */
  readonly id: string;
  /** True if an earlier request had already stored the job under its `idempotencyKey`. */
  readonly duplicate: boolean;
}

/** Give exactly one of `expression` and `everyMs`. */
export interface TaskCronOptions extends Omit<CronOptions, 'skipWhile'> {
  /** The cron's name within the queue. Default: the task's name. */
  name?: string | undefined;
  /** The key of each job. */
  key?: string | undefined;
  /** Skips a run while the previous one is unfinished. Default false. */
  skipIfRunning?: boolean | undefined;
}

/** One attempt at a job. */
export interface TaskJob {
  /** The job's permanent id. */
  readonly id: string;
  /** The queue's name. */
  readonly queue: string;
  /** The task's name. */
  readonly task: string;
  /** The job's key, or null if it has none. */
  readonly key: string | null;
  /** The headers with which the job was enqueued. */
  readonly headers: Readonly<Record<string, string>>;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** The number of attempts after which the job is dead. */
  readonly maxAttempts: number;
  /** A fencing token that increases with every claim on the queue. */
  readonly fence: number;
  /**
   * Aborted when the job is canceled, the lease is lost, the attempt times out, or the worker's `shutdownTimeoutMs`
   * has passed. A step that can have used the signal stores nothing after that, and a handler that has read it fails
   * even if it returns.
   */
  readonly signal: AbortSignal;
  /**
   * Calls `run` and stores its value as JSON. A later attempt gets the stored value, or the error that the handler has
   * caught, and does not call `run`. Using a field that JSON has removed makes the job dead.
   */
  step<T>(name: string, run: (step: StepContext) => T): Promise<Jsonified<Awaited<T>>>;
  /** Appends a JSON value to the job's output. Values are stored in order even if the calls are not awaited. */
  emit(value: unknown): Promise<void>;
}

/** The argument of a step's function. */
export interface StepContext {
  /** Identifies this step of this job in every attempt. Pass it to services that deduplicate requests. */
  readonly idempotencyKey: string;
  /** Like `job.emit`. Use it in callbacks that run outside the step's async context, such as event listeners. */
  emit(value: unknown): Promise<void>;
}

/** Runs one attempt of a job. Its return value is the job's result. */
export type TaskHandler<Input, Result> = (input: Input, job: TaskJob) => Result;

/** `lost` means that the job was trimmed before it finished. */
export type TaskState =
  'scheduled' | 'waiting' | 'running' | 'retrying' | 'done' | 'dead' | 'canceled' | 'discarded' | 'lost';

/** The state and result of a task's job. */
export interface TaskStatus<Result = unknown> {
  /** The job's permanent id, unless the job is delayed and has not been appended. */
  readonly id: string;
  /** A job has ended unless it is `scheduled`, `waiting`, `running` or `retrying`. */
  readonly state: TaskState;
  /** 0 for a done job unless the queue keeps results. */
  readonly attempts: number;
  /** The error of the last failed attempt. */
  readonly error: string | null;
  /** When a scheduled or retrying job is due, in Unix milliseconds. */
  readonly dueAt: number | null;
  /** What the handler returned, if the job is done and the queue keeps results. */
  readonly result?: Result;
  /** Why the result of a done job is not available. */
  readonly resultError: string | null;
}

/** A `reset` discards all earlier values, because the job is being retried. `end` is the last event. */
export type OutputEvent<Value = unknown> =
  | { readonly type: 'value'; readonly value: Value }
  | { readonly type: 'reset' }
  | { readonly type: 'end'; readonly state: TaskState | 'unknown' };

/** A job in the test mode. It has its `result` even if the queue keeps no results. */
export interface TestJob extends TaskStatus {
  /** The task's name. */
  readonly task: string;
  /** The input after a round trip through JSON. */
  readonly input: unknown;
  /** The job's key, or null if it has none. */
  readonly key: string | null;
  /** The headers with which the job was enqueued. */
  readonly headers: Readonly<Record<string, string>>;
  /** The requested delay in milliseconds, or null. */
  readonly afterMs: number | null;
  /** The requested due time, or null. */
  readonly at: Date | number | null;
  /** The emitted values that a reader would have now. */
  readonly output: readonly unknown[];
}

/** Inspects and runs the jobs of a queue in the test mode. */
export interface TestQueue {
  /** A snapshot of the enqueued jobs, oldest first. */
  readonly jobs: readonly TestJob[];
  /**
   * Runs one attempt of the given job, or of each unfinished job, including delayed and newly enqueued ones.
   * Rejects with the first error of a handler. The next call retries that job with its stored steps. A
   * job that dies runs its hook `onDead` first.
   */
  run(id?: string): Promise<void>;
  /** Ends the test mode. */
  restore(): void;
  /** Calls `restore` at the end of a `using` block. */
  [Symbol.dispose](): void;
}
