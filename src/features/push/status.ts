// What a push reports in /status and /metrics. Counters start at 0 when the node starts.

/**
 * - `starting`: the push has not tried its group or its endpoint yet.
 * - `active`: it claims and sends jobs.
 * - `unreachable`: it cannot connect to the endpoint, and claims no jobs.
 * - `blocked`: it cannot claim jobs, for example because the group was deleted.
 * - `backing-off`: the application is down or overloaded, so the push sends single jobs with pauses. In a fair
 *   push, this may concern only some keys.
 */
export const PUSH_STATES = ['starting', 'active', 'unreachable', 'blocked', 'backing-off'] as const;
export type PushState = (typeof PUSH_STATES)[number];

/** What became of a job that the push claimed. A `released` job was not sent, and used no attempt. */
export const PUSH_RESULTS = ['done', 'failed', 'snoozed', 'dead', 'released'] as const;
export type PushResult = (typeof PUSH_RESULTS)[number];

export interface PushStatus extends Readonly<Record<PushResult, number>> {
  readonly log: string;
  readonly group: string;
  /** The endpoint's origin, without credentials, path or query. */
  readonly target: string;
  readonly state: PushState;
  readonly openRequests: number;
  /** The current limit of concurrent requests, from 1 to the setting `parallel`. */
  readonly concurrency: number;
  /**
   * Why the push is unreachable or blocked. Otherwise the error of the last request; '' if it succeeded. It
   * includes the response body only for a client that may read the log's records.
   */
  readonly lastError: string;
}
