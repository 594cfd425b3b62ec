// The routes that find a group's jobs, and that run, cancel, retry or discard the jobs that were found.
import { JOB_ACTIONS } from '../../wire/groups/described-groups.ts';
import * as described from '../../wire/groups/job-search/described.ts';
import { FILTER_TEXT_SIZE_MAX, type SearchRequest } from '../../wire/groups/job-search/messages.ts';
import { JOBS_LISTED_DEFAULT, JOBS_LISTED_MAX } from '../../wire/groups/jobs.ts';
import { RECORD_KEY_SIZE_MAX } from '../../wire/limits.ts';
import { CHANGE_JOBS, FIND_JOBS, SUMMARIZE_JOBS } from '../../wire/operations/job-search.ts';
import { answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { bodyOf, type Field, LOG_UID, oneOf, queryOf, text, type Values, whole } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { groupOf } from './group-routes.ts';

const STATE = `(${described.SEARCHED_STATE_NAMES.join('|')})`;

function condition(description: string, sizeMax = FILTER_TEXT_SIZE_MAX): Field<string> {
  return {
    schema: { type: 'string', minLength: 1, description },
    expected: `1 to ${sizeMax} bytes of text`,
    read: (value) =>
      typeof value === 'string' && value !== '' && Buffer.byteLength(value) <= sizeMax ? value : undefined,
  };
}

function token(description: string): Field<Buffer> {
  const expected = 'the value that a job search returned';
  return text(description, described.TOKEN_PATTERN, expected, (given) => Buffer.from(given, 'base64url'));
}

export const SUMMARY_QUERY = {
  state: text(
    'States, separated by commas; all by default. `waiting` includes `not-reached`.',
    new RegExp(`^${STATE}(,${STATE})*$`),
    `one or more of ${described.SEARCHED_STATE_NAMES.join(', ')}, separated by commas`,
    (given) => given.split(',') as described.SearchedState[],
  ),
  key: condition("The record's exact key. The log needs no key index.", RECORD_KEY_SIZE_MAX),
  keyBase64: text(
    'Like `key`, for a key that is not UTF-8.',
    /^[A-Za-z0-9+/_-]{2,}={0,2}$/,
    'a key in base64',
    (given) => Buffer.from(given, 'base64'),
  ),
  task: condition("The exact value of the record's `task` header."),
  error: condition(
    "Text that the job's `error` contains, or its `reason` if it has no error. Case is ignored.",
  ),
  cause: condition('An exact `cause` from the summary.'),
  cursor: token('The `next` of the previous page. Send the same filter for every page.'),
  logUid: LOG_UID,
};

export const SEARCH_QUERY = {
  ...SUMMARY_QUERY,
  order: oneOf('The order of dead jobs; oldest first by default.', ['oldest', 'newest']),
  limit: whole(`The maximum number of jobs; ${JOBS_LISTED_DEFAULT} by default.`, 1, JOBS_LISTED_MAX),
};

export const SELECTION_FIELDS = { selection: token('The `selection` of a page of a search or summary.') };

export const JOB_SEARCH: Methods = { GET: find, HEAD: find };
export const JOB_SUMMARY: Methods = { GET: summarize, HEAD: summarize };

export function selectionChange(action: keyof typeof JOB_ACTIONS): Methods {
  return {
    async POST(call) {
      const names = { log: call.log, group: groupOf(call), ...queryOf(call, LOG_QUERY) };
      const { selection } = await bodyOf(call, SELECTION_FIELDS);
      if (selection === undefined) {
        throw new HttpError(400, 'the body must have the selection that job-search or job-summary returned');
      }
      const request = { ...names, action: JOB_ACTIONS[action], selection };
      const { rest, blocked, ...counts } = await call.logs.invoke(CHANGE_JOBS, request);
      answerJson(call.response, 200, {
        ...counts,
        rest: described.tokenText(rest),
        blocked: blocked || null,
      });
    },
  };
}

async function find(call: Call): Promise<void> {
  const { order = 'oldest', limit = 0, ...query } = queryOf(call, SEARCH_QUERY);
  const request = { ...requestOf(call, query), order: described.JOB_ORDERS[order], limit };
  answerJson(call.response, 200, described.foundJobsOf(await call.logs.invoke(FIND_JOBS, request)));
}

async function summarize(call: Call): Promise<void> {
  const page = await call.logs.invoke(SUMMARIZE_JOBS, requestOf(call, queryOf(call, SUMMARY_QUERY)));
  answerJson(call.response, 200, { count: page.count, causes: page.causes, ...described.searchPageOf(page) });
}

function requestOf(call: Call, query: Values<typeof SUMMARY_QUERY>): SearchRequest {
  const { state, key, keyBase64, task, error, cause, cursor = Buffer.alloc(0), logUid } = query;
  if (key !== undefined && keyBase64 !== undefined)
    throw new HttpError(400, 'give key or keyBase64, not both');
  return {
    log: call.log,
    logUid,
    group: groupOf(call),
    states: described.stateMask(state),
    key: key === undefined ? keyBase64 : Buffer.from(key),
    task,
    error,
    cause,
    cursor,
  };
}
