// A job's status as the client, the HTTP API and the command show it, and the requests that obtain it.
import { type JobDescription, jobOf, OUTCOME_OF_JOB_NAMES } from './described-groups.ts';
import { ErrorCode, hasCode, tryOr } from '../errors.ts';
import { JobOutcome, type JobResult, NO_RESULT, ResultKind } from './job-outcomes.ts';
import { type JobStatusResponse, STATUS_WAIT_MS_MAX } from './job-status.ts';
import { type JobInfo, outcomeOfState } from './jobs.ts';

export const RESULT_STATE_NAMES = {
  [ResultKind.NONE]: null,
  [ResultKind.EMPTY]: 'empty',
  [ResultKind.JSON]: 'present',
  [ResultKind.BYTES]: 'present',
  [ResultKind.MISSING]: 'missing',
  [ResultKind.FORBIDDEN]: 'forbidden',
} as const;

export interface StatusFacts extends JobDescription {
  /**
   * Null unless the job is done and its group keeps results.
   * - `present`: the handler returned a value.
   * - `empty`: the handler returned nothing.
   * - `missing`: the result was not stored or has expired. `resultError` has the reason.
   * - `forbidden`: reading results needs the permission `read`.
   */
  readonly resultState: (typeof RESULT_STATE_NAMES)[ResultKind];
  /** Why the result is missing, or null. */
  readonly resultError: string | null;
  /**
   * When the attempt that succeeded was claimed, in Unix milliseconds. Null unless the job is done and its result
   * is stored, and null if the leader changed or the lease expired during that attempt.
   */
  readonly claimedAt: number | null;
  /** When the worker settled the job, in Unix milliseconds. Null unless the job is done and its result is stored. */
  readonly settledAt: number | null;
  /** Why the worker snoozed the job. Absent once the job runs again, and without the permission `read`. */
  readonly snoozeReason?: string;
}

export function statusFactsOf({
  job,
  outcome,
  resultKind,
  result,
  completion,
  snoozeReason,
}: JobStatusResponse): StatusFacts {
  return {
    ...jobOf(job),
    outcome: OUTCOME_OF_JOB_NAMES[outcome],
    resultState: RESULT_STATE_NAMES[resultKind],
    resultError: resultKind === ResultKind.MISSING ? result.toString() : null,
    claimedAt: completion?.claimedAt || null,
    settledAt: completion?.settledAt || null,
    ...(snoozeReason !== undefined && { snoozeReason }),
  };
}

/** Returns the parsed JSON, or a Buffer for bytes and for invalid JSON, or undefined if there is no value. */
export function valueOfResult({ resultKind, result }: JobResult): unknown {
  if (resultKind === ResultKind.BYTES) return result;
  if (resultKind !== ResultKind.JSON) return undefined;
  return tryOr(
    () => JSON.parse(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(result)),
    result,
  );
}

export interface StatusRequests {
  /** Sends JOB_STATUS. */
  status(waitMs: number): Promise<JobStatusResponse>;
  /** Sends DESCRIBE_JOB. A client needs it for a server of release 0.10 below active version 4. */
  describe?(): Promise<{ job: JobInfo }>;
  /** How much longer the caller wants to wait for an outcome. */
  leftMs(): number;
}

/**
 * Asks until the job has an outcome or the time is over. After UNSUPPORTED_FEATURE, a request that does not wait
 * falls back to DESCRIBE_JOB.
 */
export async function requestStatus(requests: StatusRequests): Promise<JobStatusResponse> {
  const waits = requests.leftMs() > 0;
  try {
    for (;;) {
      const waitMs = Math.max(0, Math.min(Math.ceil(requests.leftMs()), STATUS_WAIT_MS_MAX));
      const status = await requests.status(waitMs);
      if (status.outcome !== JobOutcome.NONE || requests.leftMs() <= 0) return status;
    }
  } catch (error) {
    if (waits || !requests.describe || !hasCode(error, ErrorCode.UNSUPPORTED_FEATURE)) throw error;
    const { job } = await requests.describe();
    return { job, outcome: outcomeOfState(job.state), ...NO_RESULT };
  }
}

/** The status as JSON text. A JSON result is copied as it is, because parsing would round large numbers. */
export function statusJson(status: JobStatusResponse): string {
  const facts = statusFactsOf(status);
  const value = valueOfResult(status);
  if (value === undefined) return JSON.stringify(facts);
  if (Buffer.isBuffer(value)) return JSON.stringify({ ...facts, resultBase64: value.toString('base64') });
  return `${JSON.stringify(facts).slice(0, -1)},"result":${status.result}}`;
}
