// Limits for single jobs that are stricter than those of their group. The server does not know them, so the worker
// enforces them through its settlements.
import { jobDelayMs } from '../../wire/backoff.ts';
import { DELAY_MS_MAX, Settle, type Settlement } from '../../wire/groups/groups.ts';
import { NONE } from '../../wire/limits.ts';
import type { LogRecord } from '../types.ts';
import type { Attempt, JobHandler } from './types.ts';

export interface AttemptLimits {
  /** Infinity leaves the group's limit, here and in `timeoutMs`. */
  readonly maxAttempts: number;
  readonly timeoutMs: number;
  /** Null leaves the backoff to the server. */
  readonly backoff: { readonly delayMs: number; readonly maxDelayMs: number } | null;
}

/** The worker calls `limitsOf` for each record that it has claimed. */
export type LimitedHandler = JobHandler & { limitsOf?: (record: LogRecord) => AttemptLimits | null };

/** Makes a failed last attempt final, and gives any other failure the job's own backoff. */
export function withinLimits(
  settlement: Omit<Settlement, 'token'>,
  { attempt }: Attempt,
  { maxAttempts, backoff }: AttemptLimits,
): Omit<Settlement, 'token'> {
  if (settlement.action !== Settle.AGAIN) return settlement;
  if (attempt >= maxAttempts) return { ...settlement, action: Settle.DEAD, delayMs: NONE };
  if (backoff === null || settlement.delayMs !== NONE) return settlement;
  return { ...settlement, delayMs: Math.min(DELAY_MS_MAX, jobDelayMs(backoff, attempt, Math.random())) };
}
