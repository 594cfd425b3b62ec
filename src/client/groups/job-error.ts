// The error with which a `client.work` handler chooses what happens to a record that it cannot finish.
import { checkOptions } from '../options.ts';
import { checkDelay, JOB_ERROR } from './options.ts';
import type { JobErrorOptions } from './types.ts';

/**
 * Any error thrown by a handler causes its record to be retried. A JobError sets the delay or prevents the
 * retry:
 *
 *   throw new JobError('mail server is down', { delayMs: 60_000 });
 *   throw new JobError('rate limit', { action: 'snooze', delayMs: 60_000 }); // uses no attempt
 *   throw new JobError('no such user', { action: 'dead' });
 */
export class JobError extends Error {
  override name = 'JobError';
  /** How the worker settles the job. */
  readonly action: 'again' | 'release' | 'dead' | 'snooze';
  /** The delay before the next attempt, in milliseconds. Undefined means the group's delay. */
  readonly delayMs: number | undefined;

  constructor(message: string, options?: JobErrorOptions) {
    const { action = 'again', delayMs, cause } = checkOptions('options', options, JOB_ERROR);
    checkDelay(action, delayMs);
    super(message, cause === undefined ? undefined : { cause });
    this.action = action;
    this.delayMs = delayMs;
  }
}
