// Runs one attempt: calls the handler on a record and decides how to settle the record.
import { ACTIONS, shortError } from '../../wire/groups/described-groups.ts';
import type { Settlement } from '../../wire/groups/groups.ts';
import { Settle } from '../../wire/groups/groups.ts';
import { NONE } from '../../wire/limits.ts';
import { LocalCode } from '../errors.ts';
import { errorText, failureText } from './error-text.ts';
import { JobError } from './job-error.ts';
import type { Lease } from './leases.ts';
import { encodeResult } from './results.ts';
import { graceMsOf, isFinalError, TIMEOUT_GRACE_MS, waitAtMost, withTimeout } from './timeout.ts';
import type { JobHandler } from './types.ts';
import { performance } from '../timers.ts';

export interface AttemptResult {
  readonly settlement: Omit<Settlement, 'token'>;
  /** The error to report to the application, if any. It is wrapped because a handler may throw undefined. */
  readonly failure?: { readonly error: unknown } | undefined;
  /** Set if the handler may still be running. It keeps its slot until this promise resolves. */
  readonly lingering?: Promise<unknown>;
}

const DONE: AttemptResult = { settlement: { action: Settle.DONE, delayMs: NONE, error: '' } };
const INTERRUPTED: AttemptResult = { settlement: { action: Settle.SNOOZE, delayMs: 0, error: '' } };
export const NOT_BEGUN: AttemptResult = { settlement: { action: Settle.RELEASE, delayMs: NONE, error: '' } };

/** Runs the handler. Returns a promise only if the handler does. Never throws or rejects. */
export function attempt(handler: JobHandler, lease: Lease): AttemptResult | Promise<AttemptResult> {
  if (lease.loss !== null) return NOT_BEGUN;
  if (lease.limits !== null) lease.startOwnTimeout(lease.limits);
  try {
    const work = handler(lease.record, lease.job);
    return isThenable(work) ? resultOfWork(work, lease) : done(work, lease);
  } catch (error) {
    return resultOfFailure(error, lease);
  }
}

/** The value is not touched unless the group keeps results, because a handler may return anything. */
function done(value: unknown, lease: Lease): AttemptResult {
  const abort = lease.observedAbort;
  if (abort !== null) return resultOfFailure(abort, lease);
  if (!lease.keepsResult || value === undefined) return DONE;
  const jobName = (): string => `job ${lease.record.offset} of the log ${lease.job.log}`;
  const result = encodeResult(value, jobName);
  return { settlement: { ...DONE.settlement, result } };
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';
}

async function resultOfWork(work: PromiseLike<unknown>, lease: Lease): Promise<AttemptResult> {
  try {
    if (lease.timeoutAtMs === null) return done(await work, lease);
    const afterMs = Math.max(0, lease.timeoutAtMs - performance.now());
    const graceMs = graceMsOf(lease.ownTimeoutMs);
    return done(await withTimeout(work, { afterMs, graceMs, expire: () => lease.timeOut() }), lease);
  } catch (error) {
    const result = resultOfFailure(error, lease);
    if (lease.ownTimeoutMs === null || error !== lease.loss) return result;
    const leftMs = Math.max(0, TIMEOUT_GRACE_MS - lease.ownTimeoutMs);
    return { ...result, lingering: waitAtMost(Promise.allSettled([work]), leftMs) };
  }
}

function resultOfFailure(thrown: unknown, { loss, interruption, hasThrownInTime }: Lease): AttemptResult {
  const isFinal = hasThrownInTime || isFinalError(thrown);
  if (interruption !== null && loss?.code !== LocalCode.TIMED_OUT && !isFinal) return INTERRUPTED;
  // An error thrown after the timeout is only a result of the abort, so the timeout is reported instead.
  const isLate = loss?.code === LocalCode.TIMED_OUT && !isFinal;
  const error = isLate ? loss : thrown;
  const { action, delayMs = NONE } = error instanceof JobError ? error : { action: 'again' as const };
  const text = isLate ? loss.message : reasonOf(action, error);
  // A lost lease has been reported already.
  const isNews = action !== 'snooze' && (loss === null || loss.code === LocalCode.TIMED_OUT);
  return {
    settlement: { action: ACTIONS[action], delayMs, error: text },
    failure: isNews ? { error } : undefined,
  };
}

/**
 * Returns the error to report for an attempt that has just ended. A handler that ignores its signal or blocks the
 * event loop may return normally after its timeout, although the server has already failed the attempt.
 */
export function failureOf({ failure }: AttemptResult, lease: Lease): AttemptResult['failure'] {
  if (failure !== undefined || lease.timeoutAtMs === null) return failure;
  const loss = performance.now() >= lease.timeoutAtMs ? lease.timeOut() : lease.loss;
  return loss?.code === LocalCode.TIMED_OUT ? { error: loss } : undefined;
}

/** A snooze is no failure, so its reason has no stack trace. */
function reasonOf(action: JobError['action'], error: unknown): string {
  if (action === 'release') return '';
  return action === 'snooze' ? shortError(errorText(error)) : failureText(error);
}
