// The public types of job searches and bulk actions.
import type { CauseCount, SearchedState } from '../../wire/groups/job-search/described.ts';

export type {
  CauseCount,
  FoundJob,
  FoundJobs,
  SearchedState,
} from '../../wire/groups/job-search/described.ts';

/**
 * A job must match every condition. A condition that is empty or `undefined` is a TypeError, so that an unset
 * variable cannot select all jobs.
 */
export interface JobFilter {
  /** Default: all unfinished and dead jobs. */
  state?: SearchedState | readonly SearchedState[];
  /** The record's exact key. */
  key?: string | Uint8Array;
  /** The exact value of the record's `task` header. */
  task?: string;
  /** Text that the job's last error contains, ignoring case. Without an error, its `reason` is searched. */
  error?: string;
  /** An exact `cause` from `summarizeJobs`. */
  cause?: string;
}

/** Selects a page of `groups.findJobs`. */
export interface JobSearch extends JobFilter {
  /** The order of dead jobs, by the time of their death. Default `oldest`. */
  order?: 'oldest' | 'newest' | undefined;
  /** The maximum number of jobs on the page. Default 100; at most 1,000. */
  limit?: number | undefined;
  /** The `next` of the previous page. Pass the same filter for every page. */
  cursor?: string | undefined;
}

/** The result of `groups.summarizeJobs`. */
export interface JobSummary {
  /** The number of jobs that match the filter. */
  readonly count: number;
  /** The causes of the jobs that have failed, most frequent first. Only the first 10,000 causes are counted. */
  readonly causes: readonly CauseCount[];
  /** Identifies exactly the counted jobs. */
  readonly selection: readonly string[];
}

/** A result of `findJobs` or `summarizeJobs`. It stays valid until its log is restored or its group deleted. */
export interface JobSelection {
  /** The `selection` of a page or a summary. Null selects no jobs. */
  readonly selection: string | readonly string[] | null;
}

/** The result of a bulk action, such as `groups.retryJobs`. */
export interface ChangeJobsResult {
  /** The number of jobs to which the action was applied. */
  readonly changed: number;
  /** Jobs whose state does not allow the action. This includes jobs changed by a request whose response was lost. */
  readonly skipped: number;
  /** Jobs that a limit of the group has stopped. Repeat the call later to change them. */
  readonly left: number;
  /** A sentence that names that limit, or null if no job is left. */
  readonly blocked: string | null;
}
