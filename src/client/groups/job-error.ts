// How a handler of `client.work` chooses what becomes of a record that it cannot finish.
import { checkOptions } from '../options.ts';
import { JOB_ERROR } from './options.ts';
import type { JobErrorOptions } from './types.ts';

/**
 * Any error that a handler throws makes its record come again. This one says when, or that it is no use:
 *
 *   throw new JobError('rate limit', { delayMs: 60_000 });
 *   throw new JobError('no such user', { action: 'dead' });
 */
export class JobError extends Error {
  override name = 'JobError';
  readonly action: 'again' | 'release' | 'dead' | 'snooze';
  readonly delayMs: number | undefined;

  constructor(message: string, options?: JobErrorOptions) {
    const { action = 'again', delayMs, cause } = checkOptions('options', options, JOB_ERROR);
    if (delayMs !== undefined && action !== 'again') throw new TypeError("delayMs needs action: 'again'");
    super(message, cause === undefined ? undefined : { cause });
    this.action = action;
    this.delayMs = delayMs;
  }
}
