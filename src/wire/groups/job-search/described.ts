// Converts the messages of a job search to and from the objects that the client, HTTP and the CLI use.
import { isUtf8 } from 'node:buffer';
import { type JobDescription, jobOf, LISTED_STATES } from '../described-groups.ts';
import { JobState } from '../jobs.ts';
import * as wire from './messages.ts';

/** The states that LIST_JOBS accepts, by their JSON names and by their displayed names. */
export const STATE_WORDS = { ...LISTED_STATES, running: JobState.HELD, retrying: JobState.DELAYED } as const;

const SEARCHED_STATES = { ...STATE_WORDS, 'not-reached': JobState.NOT_REACHED } as const;

/** `running` means `held`, and `retrying` means `delayed`. `waiting` includes `not-reached`. */
export type SearchedState = keyof typeof SEARCHED_STATES;
export const SEARCHED_STATE_NAMES = Object.keys(SEARCHED_STATES) as SearchedState[];

export const JOB_ORDERS = { oldest: wire.JobOrder.OLDEST, newest: wire.JobOrder.NEWEST } as const;

/** The text form of a cursor or a selection is base64url. */
export const TOKEN_PATTERN = /^[A-Za-z0-9_-]{2,}$/;

export function stateMask(names: readonly SearchedState[] = SEARCHED_STATE_NAMES): number {
  const implied = names.includes('waiting') ? wire.stateBit(JobState.NOT_REACHED) : 0;
  return names.reduce((mask, name) => mask | wire.stateBit(SEARCHED_STATES[name]), implied);
}

/** A job that matches a search, with its record's key and task. */
export interface FoundJob extends JobDescription {
  /** Null if the record has no key, if the record is unreadable, or if the key is in `keyBase64`. */
  readonly key: string | null;
  /** The key, if it is not UTF-8. */
  readonly keyBase64?: string;
  /** Present if the key is longer than the 1,024 bytes that a list shows. */
  readonly keyTruncated?: true;
  /** The record's `task` header. */
  readonly task: string | null;
  /** When the record was appended, in Unix milliseconds. Null if the record is unreadable. */
  readonly appendTime: number | null;
}

export interface SearchPage {
  /** The number of jobs and dead letters that the server examined for this page. */
  readonly scanned: number;
  /** Identifies exactly the jobs of this page, for a bulk action. Null if the page has none. */
  readonly selection: string | null;
  /** The `cursor` of the next page, or null on the last page. */
  readonly next: string | null;
}

/** The result of `groups.findJobs`. */
export interface FoundJobs extends SearchPage {
  /** The matching jobs on this page. */
  readonly jobs: readonly FoundJob[];
}

/** A group of jobs that failed with similar errors. */
export interface CauseCount {
  /** An error without its stack frames, and with `#` in place of numbers and ids. */
  readonly cause: string;
  /** The number of jobs with this cause. */
  readonly count: number;
}

export function tokenText(token: Buffer): string | null {
  return token.length === 0 ? null : token.toString('base64url');
}

export function searchPageOf(page: wire.FindJobsResponse | wire.SummarizeJobsResponse): SearchPage {
  return { scanned: page.scanned, selection: tokenText(page.selection), next: tokenText(page.next) };
}

export function foundJobsOf(page: wire.FindJobsResponse): FoundJobs {
  return { jobs: page.jobs.map(foundJobOf), ...searchPageOf(page) };
}

function foundJobOf(job: wire.FoundJobInfo): FoundJob {
  const { flags, key, task, appendTime } = job;
  const isText = isUtf8(key);
  return {
    ...jobOf(job),
    key: (flags & wire.FOUND_HAS_KEY) !== 0 && isText ? key.toString() : null,
    ...(isText ? {} : { keyBase64: key.toString('base64') }),
    ...((flags & wire.FOUND_KEY_TRUNCATED) === 0 ? {} : { keyTruncated: true }),
    task: task || null,
    appendTime: appendTime || null,
  };
}

/** Lists the causes with the most frequent first. */
export function sortedCauses(counts: ReadonlyMap<string, number>): CauseCount[] {
  return Array.from(counts, ([cause, count]) => ({ cause, count })).sort((a, b) => b.count - a.count);
}
