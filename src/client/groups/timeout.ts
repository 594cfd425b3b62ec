// Enforces the group's timeout for one attempt. A handler cannot be killed, so it is signaled to stop and
// abandoned if it does not. Otherwise a promise that never settles would occupy a handler slot forever.
import { clearTimeout, setTimeout } from '../timers.ts';
import { JobError } from './job-error.ts';
import { whenAborted } from './shared-signal.ts';

/**
 * The time from the timeout until a handler is abandoned. `sidelog work` needs up to 5 s to stop a command.
 */
export const TIMEOUT_GRACE_MS = 10_000;

/**
 * Returns the grace period of an attempt. The server ends an attempt within twice the group's timeout. Only the worker
 * can do that for a job's own timeout.
 */
export function graceMsOf(ownTimeoutMs: number | null): number {
  return Math.min(TIMEOUT_GRACE_MS, ownTimeoutMs ?? Infinity);
}

/** Whether a handler's error decides the attempt even after its signal was aborted. */
export function isFinalError(thrown: unknown): boolean {
  return thrown instanceof JobError && thrown.action === 'dead';
}

export interface Timeout {
  readonly afterMs: number;
  readonly graceMs: number;
  /** Signals the handler to stop. Returns the error to reject with if it does not. */
  expire(): Error;
}

/** Settles like `work`, or rejects when the grace period after the timeout ends. */
export async function withTimeout(work: unknown, { afterMs, graceMs, expire }: Timeout): Promise<unknown> {
  let timer: NodeJS.Timeout | undefined;
  const givenUp = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      timer = setTimeout(reject, graceMs, expire());
    }, afterMs);
  });
  try {
    return await Promise.race([work, givenUp]);
  } finally {
    clearTimeout(timer);
  }
}

/** Resolves with true when `work` resolves, or with false after `maxMs`. */
export function waitAtMost(work: Promise<unknown>, maxMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, maxMs, false);
    void work.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}

/** Resolves after `ms`, or as soon as the signal is aborted. */
export async function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  let unsubscribe: (() => void) | undefined;
  await new Promise<void>((resolve) => {
    timer = setTimeout(resolve, ms);
    unsubscribe = signal && whenAborted(signal, resolve);
  });
  clearTimeout(timer);
  unsubscribe?.();
}
