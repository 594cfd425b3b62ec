// The routes of groups, each with its part of the OpenAPI document.
import type { JOB_ACTIONS } from '../../wire/groups/described-groups.ts';
import type { Methods } from '../call.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import * as part from '../openapi/parts.ts';
import { NAME } from '../openapi/schemas.ts';
import type { RouteEntry, RouteTable } from '../route-table.ts';
import { CLAIM, CLAIM_QUERY } from './claim-routes.ts';
import { DEAD_QUERY, DISCARD_DEAD, GROUP, GROUPS, PURGE, RETRY_DEAD } from './group-routes.ts';
import { JOB, JOB_OFFSET, JOB_QUERY, JOBS, JOBS_QUERY, jobChange, STATUS_QUERY } from './job-routes.ts';
import { SCHEMAS } from './schemas.ts';
import { JOB_SEARCH, JOB_SUMMARY, SEARCH_QUERY, SUMMARY_QUERY, selectionChange } from './search-routes.ts';
import { EXTEND, EXTEND_QUERY, SETTLE } from './token-routes.ts';

const { bodyOf, inQuery, ok, responses } = part;

const GROUP_PATH = '/v1/logs/{log}/groups/{group}';
const NAMES = [part.LOG_NAME, part.inPath('group', NAME, 'workers')];
const JOB_PATH = `${GROUP_PATH}/jobs/{offset}`;
const JOB_PARAMETERS = [
  ...NAMES,
  { name: 'offset', in: 'path', required: true, schema: JOB_OFFSET.schema, example: 0 },
  ...inQuery(JOB_QUERY),
];

const GROUPS_DOCUMENT = {
  parameters: [part.LOG_NAME],
  get: {
    operationId: 'listGroups',
    summary: 'List the groups of a log',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 200: ok('All of them.', 'Groups') }, part.OF_READS),
  },
};

const GROUP_DOCUMENT = {
  parameters: [...NAMES, ...inQuery(LOG_QUERY)],
  get: {
    operationId: 'describeGroup',
    summary: 'Describe a group',
    responses: responses({ 200: ok('The group.', 'Group') }, part.OF_READS),
  },
  put: {
    operationId: 'createGroup',
    summary: 'Create a group, unless it exists and these are its first or its present settings',
    requestBody: bodyOf('NewGroup', false),
    responses: responses(
      { 200: ok('It exists.', 'Group'), 201: ok('It was created.', 'Group') },
      part.OF_BODIES,
    ),
  },
  patch: {
    operationId: 'alterGroup',
    summary: 'Change the settings that are given, or pause and resume. No finished job runs again',
    requestBody: bodyOf('GroupChange', false),
    responses: responses({ 200: ok('The group as it is now.', 'Group') }, part.OF_BODIES),
  },
  delete: {
    operationId: 'deleteGroup',
    summary: 'Delete a group. The log and the dead letters stay',
    responses: responses({ 204: { description: 'It was deleted.' } }, part.OF_CHANGES),
  },
};

const { state, ...PAGE_QUERY } = JOBS_QUERY;

const JOBS_DOCUMENT = {
  parameters: NAMES,
  get: {
    operationId: 'listJobs',
    summary:
      'List the jobs in one state: the lowest offsets first, dead ones in the order in which they died',
    parameters: [{ ...inQuery({ state })[0], required: true }, ...inQuery(PAGE_QUERY)],
    responses: responses({ 200: ok('One page.', 'Jobs') }, [...part.OF_READS, 504]),
  },
};

const JOB_DOCUMENT = {
  parameters: JOB_PARAMETERS,
  get: {
    operationId: 'describeJob',
    summary: 'Get the state, outcome and result of a job, or wait for its outcome',
    parameters: inQuery({ wait: STATUS_QUERY.wait }),
    responses: responses({ 200: ok('The job.', 'JobStatus') }, [...part.OF_READS, 504]),
  },
};

function changeOfJob(action: keyof typeof JOB_ACTIONS, summary: string): Record<string, RouteEntry> {
  const operation = {
    operationId: `${action}Job`,
    summary,
    description: '409 WRONG_STATE if the state of the job does not allow it.',
    responses: responses({ 204: { description: 'It is committed.' } }, part.OF_BODIES),
  };
  const document = { parameters: JOB_PARAMETERS, post: operation };
  return { [`${JOB_PATH}/${action}`]: { methods: jobChange(action), document } };
}

function post(methods: Methods, success: object, operation: object): RouteEntry {
  const answers = responses({ 200: success }, part.OF_BODIES);
  return { methods, document: { parameters: NAMES, post: { ...operation, responses: answers } } };
}

function search(methods: Methods, success: object, operation: object): RouteEntry {
  const answers = responses({ 200: success }, [...part.OF_READS, 409, 504]);
  return { methods, document: { parameters: NAMES, get: { ...operation, responses: answers } } };
}

function changeOfSelection(action: keyof typeof JOB_ACTIONS, summary: string): Record<string, RouteEntry> {
  const route = post(selectionChange(action), ok('The changes are committed.', 'ChangedJobs'), {
    operationId: `${action}Jobs`,
    summary,
    description: '409 WRONG_STATE if the selection is from another group, or from before a restore.',
    parameters: inQuery(LOG_QUERY),
    requestBody: bodyOf('JobSelection', true),
  });
  return { [`${GROUP_PATH}/${action}-jobs`]: route };
}

const OUTCOMES = ok('The outcome, or one for each item of a list.', 'Outcomes');

export const GROUP_ROUTES: RouteTable = {
  schemas: SCHEMAS,
  routes: {
    '/v1/logs/{log}/groups': { methods: GROUPS, document: GROUPS_DOCUMENT },
    [GROUP_PATH]: { methods: GROUP, document: GROUP_DOCUMENT },
    [`${GROUP_PATH}/claim`]: post(CLAIM, ok('Records, or none if the wait is over.', 'Claimed'), {
      operationId: 'claimRecords',
      summary: 'Claim records. Each is delivered at least once, until it is settled',
      parameters: inQuery(CLAIM_QUERY),
    }),
    [`${GROUP_PATH}/settle`]: post(SETTLE, OUTCOMES, {
      operationId: 'settleRecords',
      summary: 'Report the outcome of claimed records. Safe to retry',
      description: 'A single token gets 409 if its record was claimed again, and 400 if it is unknown.',
      parameters: inQuery(LOG_QUERY),
      requestBody: bodyOf('Settlements', true),
    }),
    [`${GROUP_PATH}/extend`]: post(EXTEND, OUTCOMES, {
      operationId: 'extendLeases',
      summary: 'Extend leases',
      description: 'A single token gets 409 if its lease is lost, and 400 if it is unknown.',
      parameters: inQuery(EXTEND_QUERY),
      requestBody: bodyOf('Extensions', true),
    }),
    [`${GROUP_PATH}/retry-dead`]: post(RETRY_DEAD, ok('How many.', 'Retried'), {
      operationId: 'retryDeadLetters',
      summary: 'Retry the pending dead letters',
      parameters: inQuery(DEAD_QUERY),
    }),
    [`${GROUP_PATH}/discard-dead`]: post(DISCARD_DEAD, ok('How many.', 'Discarded'), {
      operationId: 'discardDeadLetters',
      summary: 'Discard the pending dead letters. They stay in their log, and cannot be retried',
      parameters: inQuery(DEAD_QUERY),
    }),
    [`${GROUP_PATH}/purge`]: post(PURGE, ok('How many.', 'Purged'), {
      operationId: 'purgeGroup',
      summary: 'Cancel all unfinished jobs. The log and the dead letters are kept',
      parameters: inQuery(LOG_QUERY),
    }),
    [`${GROUP_PATH}/jobs`]: { methods: JOBS, document: JOBS_DOCUMENT },
    [`${GROUP_PATH}/job-search`]: search(JOB_SEARCH, ok('One page.', 'FoundJobs'), {
      operationId: 'findJobs',
      summary: 'Find jobs by key, task or error. Dead jobs come first, then unfinished jobs by offset',
      parameters: inQuery(SEARCH_QUERY),
    }),
    [`${GROUP_PATH}/job-summary`]: search(JOB_SUMMARY, ok('The counts of one page.', 'JobSummary'), {
      operationId: 'summarizeJobs',
      summary: 'Count the jobs that match a filter, by the cause of their failure',
      parameters: inQuery(SUMMARY_QUERY),
    }),
    ...changeOfSelection('run', 'Run the selected retrying jobs now'),
    ...changeOfSelection('cancel', 'Cancel the selected unfinished jobs. Safe to repeat'),
    ...changeOfSelection('retry', 'Retry the selected dead jobs. Safe to repeat'),
    ...changeOfSelection('discard', 'Discard the selected dead jobs. Safe to repeat'),
    [JOB_PATH]: { methods: JOB, document: JOB_DOCUMENT },
    ...changeOfJob('run', 'Run a delayed job now'),
    ...changeOfJob('cancel', 'Cancel a job'),
    ...changeOfJob('retry', 'Retry a dead job'),
    ...changeOfJob('discard', 'Discard a dead job. Its dead letter stays in the log'),
  },
};
