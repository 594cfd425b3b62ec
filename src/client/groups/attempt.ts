// One attempt: runs the handler on a record, and says how the record is to be settled.
import { ACTIONS, shortError } from '../../wire/described-groups.ts';
import type { Settlement } from '../../wire/groups.ts';
import { Settle } from '../../wire/groups.ts';
import { NONE } from '../../wire/limits.ts';
import { LocalCode } from '../errors.ts';
import { errorText } from './error-text.ts';
import { JobError } from './job-error.ts';
import type { Lease } from './leases.ts';
import { TIMEOUT_GRACE_MS, withTimeout } from './timeout.ts';
import type { JobHandler } from './types.ts';

export interface AttemptResult {
  readonly settlement: Omit<Settlement, 'token'>;
  /** What the application should hear of, if anything. A handler may throw undefined, hence the wrapping. */
  readonly failure?: { readonly error: unknown } | undefined;
}

const DONE: AttemptResult = { settlement: { action: Settle.DONE, delayMs: NONE, error: '' } };
export const NOT_BEGUN: AttemptResult = { settlement: { action: Settle.RELEASE, delayMs: NONE, error: '' } };

/** A promise only if the handler returns one. Never throws or rejects. */
export function attempt(handler: JobHandler, lease: Lease): AttemptResult | Promise<AttemptResult> {
  if (lease.loss !== null) return NOT_BEGUN;
  try {
    const work = handler(lease.record, lease.job);
    return isThenable(work) ? resultOfWork(work, lease) : DONE;
  } catch (error) {
    return resultOfFailure(error, lease);
  }
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';
}

async function resultOfWork(work: PromiseLike<unknown>, lease: Lease): Promise<AttemptResult> {
  try {
    if (lease.timeoutAtMs === null) await work;
    else {
      const afterMs = Math.max(0, lease.timeoutAtMs - performance.now());
      await withTimeout(work, { afterMs, graceMs: TIMEOUT_GRACE_MS, expire: () => lease.timeOut() });
    }
    return DONE;
  } catch (error) {
    return resultOfFailure(error, lease);
  }
}

function resultOfFailure(thrown: unknown, { loss }: Lease): AttemptResult {
  // What a handler throws after its timeout only says that it was aborted.
  const isLate =
    loss?.code === LocalCode.TIMED_OUT && !(thrown instanceof JobError && thrown.action === 'dead');
  const error = isLate ? loss : thrown;
  const { action, delayMs = NONE } = error instanceof JobError ? error : { action: 'again' as const };
  const hasFailed = action === 'again' || action === 'dead';
  const text = !hasFailed ? '' : isLate ? loss.message : shortError(errorText(error));
  // A lost lease has been reported already.
  const isNews = action !== 'snooze' && (loss === null || loss.code === LocalCode.TIMED_OUT);
  return {
    settlement: { action: ACTIONS[action], delayMs, error: text },
    failure: isNews ? { error } : undefined,
  };
}
