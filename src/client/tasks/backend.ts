// What a Queue declares, and the operations that a server or the test mode provides for it.
import type { Client } from '../client.ts';
import type { CronOptions } from '../cron/types.ts';
import type { AttemptLimits } from '../groups/limits.ts';
import type { GroupChanges, WaitForJobOptions, WorkOptions } from '../groups/types.ts';
import type { DebouncedCall } from '../schedules/debounce.ts';
import type { DefinitionSite } from './definition-site.ts';
import type * as types from './types.ts';

export interface TaskDefinition {
  readonly schema: types.TaskSchema | undefined;
  readonly handler: types.TaskHandler<unknown, unknown>;
  /** Null if the task has only the queue's limits. */
  readonly limits: AttemptLimits | null;
  readonly onDead: types.TaskOptions['onDead'];
  readonly site: DefinitionSite;
}

export interface CronDefinition {
  readonly record: TaskRecord;
  readonly options: CronOptions;
  /** The definition that the cron's task had when the cron was declared. */
  readonly task: TaskDefinition;
  readonly site: DefinitionSite;
}

export interface TaskRecord {
  readonly value: string | null;
  readonly key: string | null;
  /** The first header is `task`. */
  readonly headers: readonly (readonly [string, string])[];
}

export interface QueueDefinition {
  readonly name: string;
  readonly connection: types.QueueOptions['connection'];
  readonly settings: GroupChanges;
  readonly checkpointsMs: number | undefined;
  readonly hooks: types.QueueHooks;
  readonly tasks: Map<string, TaskDefinition>;
  readonly crons: Map<string, CronDefinition>;
  /** True if any task has its own limits. Otherwise a worker does not look for them. */
  hasTaskLimits: boolean;
  connect(connection: types.QueueOptions['connection']): Client;
  /** Emits only the first warning with each `topic`, which is the message by default. */
  warnOnce(message: string, topic?: string): void;
}

/** The validated options of `enqueue`. The delay of a debounced call is in `afterMs`. */
export interface Submission extends Omit<types.EnqueueOptions, 'debounce'> {
  readonly debounce?: DebouncedCall | undefined;
}

export interface Backend {
  enqueue(record: TaskRecord, options: Submission): Promise<types.EnqueuedJob>;
  /** Waits until the job has ended, without a limit if `maxWaitMs` is absent. */
  status(id: string, options: WaitForJobOptions): Promise<types.TaskStatus | null>;
  cancel(id: string): Promise<boolean>;
  /** Aborting the signal ends the iteration, possibly with an error. */
  output(id: string, signal: AbortSignal): AsyncIterable<types.OutputEvent>;
  setup(): Promise<void>;
  work(options: WorkOptions & { signal: AbortSignal }): Promise<void>;
}

export const NO_RESULTS = 'the queue keeps no results; set its option resultsMs';

export function hasEnded(state: types.TaskState): boolean {
  return state !== 'scheduled' && state !== 'waiting' && state !== 'running' && state !== 'retrying';
}
