// Decides what an HTTP response means for its job.
import { JobError } from '../../client/groups/job-error.ts';
import type { Overload } from './concurrency.ts';
import type { PushResponse } from './endpoint.ts';

const TOO_MANY_REQUESTS = 429;
const BAD_GATEWAY = 502;
const UNAVAILABLE = 503;
const GATEWAY_TIMEOUT = 504;
const DELAY_MS_MIN = 1_000;
const DELAY_MS_MAX = 3_600_000;

/** Returns null if the job is done, or the error that makes the worker retry, snooze or dead-letter it. */
export function jobErrorOf(response: PushResponse): JobError | null {
  const { status, retryAfterMs, isDead } = response;
  if (isDead) return new JobError(describe(response), { action: 'dead' });
  if (status >= 200 && status < 300) return null;
  if (retryAfterMs !== null && (status === TOO_MANY_REQUESTS || status === UNAVAILABLE)) {
    const delayMs = Math.min(DELAY_MS_MAX, Math.max(DELAY_MS_MIN, retryAfterMs));
    return new JobError(describe(response), { action: status === UNAVAILABLE ? 'again' : 'snooze', delayMs });
  }
  return new JobError(describe(response));
}

/** Returns null unless the response indicates that the application is down or has too many requests. */
export function overloadOf({ status, retryAfterMs, isDead }: PushResponse): Overload | null {
  if (isDead) return null;
  if (status === BAD_GATEWAY) return 'bad-gateway';
  if (status === GATEWAY_TIMEOUT) return 'timeout';
  if (status === UNAVAILABLE) return retryAfterMs === null ? 'unavailable' : 'rejected';
  return status === TOO_MANY_REQUESTS && retryAfterMs === null ? 'rejected' : null;
}

/** Describes a response without its body, which may quote the job. */
export function summaryOf({ status }: PushResponse): string {
  return `the endpoint responded with ${status}`;
}

function describe(response: PushResponse): string {
  const summary = summaryOf(response);
  // The body of a redirect repeats its Location, which may be signed.
  if (response.status >= 300 && response.status < 400) {
    return `${summary}; redirects are not followed, so set the push's url to the final address`;
  }
  const text = response.text();
  return text === '' ? summary : `${summary}: ${text}`;
}
