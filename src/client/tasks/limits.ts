// A task's own attempts, backoff and timeout. Workers enforce them, so they can only be stricter than the queue's.
import { ProtocolError } from '../../wire/errors.ts';
import { GROUP_SETTING_TABLE } from '../../wire/groups/group-setting-table.ts';
import { TASK_GROUP } from '../../wire/groups/task-format.ts';
import type { Client } from '../client.ts';
import { JobError } from '../groups/job-error.ts';
import type { AttemptLimits } from '../groups/limits.ts';
import type { GroupChanges, Job } from '../groups/types.ts';
import type { TaskLimits } from './types.ts';

/** Returns null if the task sets no limit. @throws RangeError if a limit exceeds the queue's. */
export function limitsOf(task: string, own: TaskLimits, queue: GroupChanges): AttemptLimits | null {
  if (Object.keys(own).length === 0) return null;
  const check = (option: 'maxAttempts' | 'timeoutMs', limit: number): number => {
    const value = own[option];
    if (value === undefined || (value || Infinity) <= limit) return value || Infinity;
    const rule = `${option} of the task ${task} must be at most the queue's ${limit}`;
    throw new RangeError(`${rule}, not ${value || '0 (no limit)'}; raise the queue's ${option}`);
  };
  return {
    maxAttempts: check('maxAttempts', queue.maxAttempts ?? GROUP_SETTING_TABLE.maxAttempts.default),
    timeoutMs: check('timeoutMs', queue.timeoutMs || Infinity),
    backoff: backoffOf(task, own, queue),
  };
}

/** An omitted delay is the queue's, adjusted to fit the given one. */
function backoffOf(task: string, own: TaskLimits, queue: GroupChanges): AttemptLimits['backoff'] {
  if (own.delayMs === undefined && own.maxDelayMs === undefined) return null;
  const { delayMs: first, maxDelayMs: longest } = GROUP_SETTING_TABLE;
  const delayMs = own.delayMs ?? Math.min(own.maxDelayMs!, queue.delayMs ?? first.default);
  const maxDelayMs = own.maxDelayMs ?? Math.max(delayMs, queue.maxDelayMs ?? longest.default);
  if (delayMs <= maxDelayMs) return { delayMs, maxDelayMs };
  throw new RangeError(
    `delayMs of the task ${task} must be at most its maxDelayMs ${maxDelayMs}, not ${delayMs}`,
  );
}

/** Makes a job dead whose last attempt was not settled as such, because it crashed or ran on an older worker. */
export async function refuseExhausted(client: Client, offset: number, { log, attempt }: Job): Promise<never> {
  const job = await client.groups.describeJob(log, TASK_GROUP, offset).catch((error: unknown) => {
    if (!(error instanceof ProtocolError)) throw error;
    return null;
  });
  throw new JobError(job?.error || `the worker of attempt ${attempt - 1} crashed or lost its lease`, {
    action: 'dead',
  });
}
