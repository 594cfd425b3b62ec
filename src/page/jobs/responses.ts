// The JSON API's responses, under the dashboard's names. Most of them derive from the server's declarations.
import type {
  ForwardDeadLetter,
  ForwardDeadLetterPage,
  ForwardStatus,
} from '../../wire/forwards/described-forwards.ts';
import type { GroupDescription, JobDescription } from '../../wire/groups/described-groups.ts';
import type { ScheduleSummary } from '../../wire/schedules/described-schedules.ts';
import type { StatusFacts } from '../../wire/groups/described-status.ts';
import type { CauseCount, FoundJobs } from '../../wire/groups/job-search/described.ts';
import type { LaneDescription } from '../../wire/groups/lanes.ts';
import type { Encoded } from '../value.ts';

export type Group = GroupDescription;
export type Job = Omit<JobDescription, 'outcome'>;

export interface JobStatus extends StatusFacts {
  readonly resultBase64?: string;
  /** The source text of the response's field `result`. */
  readonly resultJson?: string | undefined;
}

export type JobKey = Pick<LaneDescription, 'key' | 'keyBase64'> & { readonly keyTruncated?: boolean };
export type Lane = JobKey & Pick<LaneDescription, 'waiting' | 'running'>;
export type FoundJob = Job & JobKey;

export type SearchPage = Omit<FoundJobs, 'jobs'> & { readonly jobs: readonly FoundJob[] };

export interface SummaryPage extends Pick<FoundJobs, 'selection' | 'next'> {
  readonly count: number;
  readonly causes: readonly CauseCount[];
}

export interface BulkResult {
  readonly changed: number;
  readonly skipped: number;
  /** The selection of the jobs that the request did not reach. */
  readonly rest: string | null;
  readonly blocked: string | null;
}

export interface Content {
  readonly key?: Encoded;
  readonly headers?: readonly (readonly [string, Encoded])[];
  readonly value: Encoded | null;
}

export interface RecordList {
  readonly records: readonly (Content & {
    readonly offset: number;
    readonly appendTime: number;
    readonly copy?: boolean;
  })[];
  readonly nextOffset: number;
  readonly logStart: number;
  readonly committedEnd: number;
  readonly upToDate: boolean;
}

export interface ScheduledPage extends ScheduleSummary {
  readonly records: readonly (Content & { readonly id: number; readonly due: number })[];
  readonly cursor: string | null;
}

export interface JobPage {
  readonly jobs: readonly Job[];
  readonly next: number | null;
}

export type Forward = ForwardStatus;
export type Letter = ForwardDeadLetter;
export type LetterPage = ForwardDeadLetterPage;
