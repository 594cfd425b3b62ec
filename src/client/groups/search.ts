// Finds jobs, and applies bulk actions to the jobs that were found.
import * as described from '../../wire/groups/job-search/described.ts';
import { FILTER_TEXT_SIZE_MAX, type SearchRequest } from '../../wire/groups/job-search/messages.ts';
import { JOBS_LISTED_MAX, type JobAction } from '../../wire/groups/jobs.ts';
import { RECORD_KEY_SIZE_MAX } from '../../wire/limits.ts';
import { CHANGE_JOBS, FIND_JOBS, SUMMARIZE_JOBS } from '../../wire/operations/job-search.ts';
import { ArgumentSizeError, bytesOf, refused } from '../../wire/record.ts';
import type { ClientContext } from '../call.ts';
import { invoke } from '../invoke.ts';
import { type Checks, checkOptions, oneOf, text, whole } from '../options.ts';
import type * as types from './search-types.ts';

export interface GroupNames {
  readonly log: string;
  readonly group: string;
  readonly logUid: Buffer | undefined;
}

const CAUSES_MAX = 10_000;

const FILTER: Checks<types.JobFilter> = {
  state(field, value) {
    for (const state of [value].flat()) oneOf(...described.SEARCHED_STATE_NAMES)(field, state);
  },
  key(field, value) {
    const { length } = bytesOf(field, value);
    if (length <= RECORD_KEY_SIZE_MAX) return;
    throw new ArgumentSizeError(`${field} must have at most ${RECORD_KEY_SIZE_MAX} bytes, not ${length}`);
  },
  task: text(FILTER_TEXT_SIZE_MAX),
  error: text(FILTER_TEXT_SIZE_MAX),
  cause: text(FILTER_TEXT_SIZE_MAX),
};

const SEARCH: Checks<types.JobSearch> = {
  ...FILTER,
  order: oneOf(...Object.keys(described.JOB_ORDERS)),
  limit: whole(1, JOBS_LISTED_MAX),
  cursor: parseToken,
};

export async function findJobs(
  context: ClientContext,
  names: GroupNames,
  search: types.JobSearch = {},
): Promise<types.FoundJobs> {
  const { order = 'oldest', limit = 0, cursor } = checkOptions('search', search, SEARCH);
  const request = { ...firstRequest(names, search), order: described.JOB_ORDERS[order], limit };
  if (cursor !== undefined) request.cursor = parseToken('cursor', cursor);
  return described.foundJobsOf(await invoke(context, FIND_JOBS, request));
}

export async function summarizeJobs(
  context: ClientContext,
  names: GroupNames,
  filter: types.JobFilter,
): Promise<types.JobSummary> {
  if (filter === undefined) throw refused('filter', filter, 'an object');
  checkOptions('filter', filter, FILTER);
  const request = firstRequest(names, filter);
  const causes = new Map<string, number>();
  const selection: string[] = [];
  let total = 0;
  do {
    const page = await invoke(context, SUMMARIZE_JOBS, request);
    total += page.count;
    if (page.count > 0) selection.push(described.tokenText(page.selection)!);
    for (const { cause, count } of page.causes) {
      if (causes.has(cause) || causes.size < CAUSES_MAX) causes.set(cause, (causes.get(cause) ?? 0) + count);
    }
    request.cursor = page.next;
  } while (request.cursor.length > 0);
  return { count: total, causes: described.sortedCauses(causes), selection };
}

export async function changeJobs(
  context: ClientContext,
  names: GroupNames,
  action: JobAction,
  found: types.JobSelection,
): Promise<types.ChangeJobsResult> {
  if (found?.selection === undefined) throw refused('found', found, 'a result of findJobs or summarizeJobs');
  const selections = [found.selection ?? []].flat().map((token) => parseToken('selection', token));
  const result = { changed: 0, skipped: 0, left: 0, blocked: null as string | null };
  for (let selection of selections) {
    while (selection.length > 0) {
      const response = await invoke(context, CHANGE_JOBS, { ...names, action, selection });
      result.changed += response.changed;
      result.skipped += response.skipped;
      selection = response.rest;
      if (response.blocked === '') continue;
      result.left += response.left;
      result.blocked = response.blocked;
      break;
    }
  }
  return result;
}

/** @throws TypeError if a condition is present but empty */
function firstRequest(names: GroupNames, filter: types.JobFilter): SearchRequest {
  for (const name of Object.keys(FILTER) as (keyof types.JobFilter)[]) {
    if (!(name in filter) || filter[name]?.length) continue;
    throw new TypeError(`${name} must not be empty or undefined; omit it to match any ${name}`);
  }
  const { state, key, task, error, cause } = filter;
  return {
    ...names,
    states: described.stateMask(typeof state === 'string' ? [state] : state),
    key: key === undefined ? undefined : Buffer.from(key),
    task,
    error,
    cause,
    cursor: Buffer.alloc(0),
  };
}

/** @throws TypeError */
function parseToken(field: string, value: unknown): Buffer {
  if (typeof value === 'string' && described.TOKEN_PATTERN.test(value))
    return Buffer.from(value, 'base64url');
  throw refused(field, value, 'the value that a job search returned');
}
