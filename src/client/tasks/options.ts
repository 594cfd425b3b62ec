// Validates the arguments of queues and tasks. Their meanings and defaults are documented in types.ts.
import { RECORD_KEY_SIZE_MAX, U16_MAX } from '../../wire/limits.ts';
import { refused } from '../../wire/record.ts';
import { AHEAD_MS_MAX } from '../../wire/schedules/schedules.ts';
import { CRON_OPTIONS } from '../cron/crons.ts';
import { GROUP_CHANGES } from '../groups/options.ts';
import { type Checks, callback, name, text, whole, yesOrNo } from '../options.ts';
import { DEBOUNCE } from '../schedules/debounce.ts';
import { SCHEDULE } from '../schedules/schedules.ts';
import type * as types from './types.ts';

const key = text(RECORD_KEY_SIZE_MAX);
const checkedLater = (): void => undefined;

export const QUEUE: Checks<types.QueueOptions> = {
  ...GROUP_CHANGES,
  connection: checkedLater,
  checkpointsMs: whole(1_000),
  hooks: checkedLater,
};

export const HOOKS: Checks<types.QueueHooks> = { enqueue: callback, run: callback };

export const TASK: Checks<types.TaskOptions & { schema?: types.TaskSchema }> = {
  maxAttempts: GROUP_CHANGES.maxAttempts,
  delayMs: GROUP_CHANGES.delayMs,
  maxDelayMs: GROUP_CHANGES.maxDelayMs,
  timeoutMs: GROUP_CHANGES.timeoutMs,
  onDead: callback,
  schema(field, value) {
    if (typeof Object(value)['~standard']?.validate !== 'function')
      throw refused(field, value, 'a validator that implements Standard Schema');
  },
};

export const ENQUEUE_MANY: Checks<Omit<types.EnqueueOptions, 'idempotencyKey' | 'debounce'>> = {
  key,
  afterMs: SCHEDULE.afterMs,
  at: SCHEDULE.at,
  headers(field, value) {
    if (typeof value !== 'object' || value === null || Symbol.iterator in value)
      throw refused(field, value, 'an object of strings');
    if ('task' in value) throw new TypeError(`${field} must not have "task", which holds the task's name`);
    for (const [header, content] of Object.entries(value)) text(U16_MAX)(`${field}.${header}`, content);
  },
};

export const ENQUEUE: Checks<types.EnqueueOptions> = {
  ...ENQUEUE_MANY,
  idempotencyKey: SCHEDULE.idempotencyKey,
  debounce: checkedLater,
};

export const TASK_DEBOUNCE: Checks<types.Debounce> = {
  ...DEBOUNCE,
  ms: (_, value) => whole(0, AHEAD_MS_MAX)('debounce.ms', value),
};

export const TASK_CRON: Checks<types.TaskCronOptions & { input?: unknown }> = {
  expression: CRON_OPTIONS.expression,
  everyMs: CRON_OPTIONS.everyMs,
  zone: CRON_OPTIONS.zone,
  name,
  key,
  input: checkedLater,
  skipIfRunning: yesOrNo,
};
