// The wire format for finding jobs and for changing the jobs that were found (docs/protocol/jobs.md).
import { optional } from '../group-settings.ts';
import { ERROR_SIZE_MAX } from '../groups.ts';
import { JOBS_LISTED_MAX, JobAction, JobState, jobFields } from '../jobs.ts';
import type { Field, Values } from '../../layout.ts';
import { answer, answerFlags, bytes, bytesUpTo, checked, layout, list, name, oneOf } from '../../layout.ts';
import { str, struct, u8, u16, u32, u64 } from '../../layout.ts';
import { RECORD_KEY_SIZE_MAX } from '../../limits.ts';
import { logUidTlv } from '../../messages.ts';

/** The maximum size of a filter's task name, error text or cause, in bytes. */
export const FILTER_TEXT_SIZE_MAX = ERROR_SIZE_MAX;
/** A response carries at most this many bytes of a job's key, and of its task name. */
export const SHOWN_SIZE_MAX = 1_024;
export const CURSOR_SIZE_MAX = 512;
export const SELECTION_SIZE_MAX = 10 * 1024;

/** Returns the bit that stands for a state in a filter's `states`. */
export function stateBit(state: JobState): number {
  return 1 << (state - 1);
}

export const ALL_STATES = stateBit(JobState.FINISHED) - 1;

export const JobOrder = { OLDEST: 0, NEWEST: 1 } as const;

export const FOUND_HAS_KEY = 1;
export const FOUND_KEY_TRUNCATED = 2;

/** An optional condition. An empty value is invalid, so that an unset variable cannot select every job. */
function condition<T extends string | Buffer>(field: Field<T>, sizeMax: number): Field<T | undefined> {
  const value = checked(field, (given) => {
    const size = Buffer.byteLength(given);
    if (size >= 1 && size <= sizeMax) return null;
    return { message: `a filter must have 1 to ${sizeMax} bytes, not ${size}` };
  });
  return optional(value);
}

const searchFields = {
  log: name,
  group: name,
  states: checked(u8, (states) =>
    states >= 1 && states <= ALL_STATES
      ? null
      : { message: `states must be 1 to ${ALL_STATES}, not ${states}` },
  ),
  key: condition(bytes, RECORD_KEY_SIZE_MAX),
  task: condition(str, FILTER_TEXT_SIZE_MAX),
  error: condition(str, FILTER_TEXT_SIZE_MAX),
  cause: condition(str, FILTER_TEXT_SIZE_MAX),
  /** Empty for the first page, or the `next` of the previous page. */
  cursor: bytesUpTo(CURSOR_SIZE_MAX),
};

const pageFields = {
  /** The number of jobs and dead letters that the server examined for this page. */
  scanned: u32,
  /** Identifies the page's jobs for CHANGE_JOBS. Empty if the page has none. */
  selection: bytes,
  /** Empty on the last page. */
  next: bytes,
};

// FIND_JOBS

export const findJobsRequest = layout(
  {
    ...searchFields,
    order: oneOf(...Object.values(JobOrder)),
    /** 0 = `JOBS_LISTED_DEFAULT`. */
    limit: checked(u16, (limit) => {
      if (limit <= JOBS_LISTED_MAX) return null;
      return { message: `limit must be at most ${JOBS_LISTED_MAX}, not ${limit}`, limit: JOBS_LISTED_MAX };
    }),
  },
  { logUid: logUidTlv },
);

export type FoundJobInfo = Values<typeof foundJobInfo>;
export const foundJobInfo = struct({
  ...jobFields,
  flags: answerFlags(FOUND_HAS_KEY | FOUND_KEY_TRUNCATED),
  key: bytes,
  task: str,
  /** 0 if the record is unreadable. */
  appendTime: u64,
});

export type FindJobsResponse = Values<typeof findJobsResponse>;
export const findJobsResponse = answer({ jobs: list(foundJobInfo), ...pageFields });

// SUMMARIZE_JOBS

export type SearchRequest = Values<typeof summarizeJobsRequest>;
export const summarizeJobsRequest = layout(searchFields, { logUid: logUidTlv });

export const causeCount = struct({ cause: str, count: u32 });

export type SummarizeJobsResponse = Values<typeof summarizeJobsResponse>;
export const summarizeJobsResponse = answer({ count: u32, causes: list(causeCount), ...pageFields });

// CHANGE_JOBS

export const changeJobsRequest = layout(
  {
    log: name,
    group: name,
    action: oneOf(...Object.values(JobAction)),
    selection: bytesUpTo(SELECTION_SIZE_MAX),
  },
  { logUid: logUidTlv },
);

export const changeJobsResponse = answer({
  changed: u32,
  /** The number of jobs whose state does not allow the action. */
  skipped: u32,
  /** The number of jobs that the request did not reach. `rest` is their selection. */
  left: u32,
  rest: bytes,
  /** The limit that stops the remaining jobs, or '' if the client can send `rest` immediately. */
  blocked: str,
});
