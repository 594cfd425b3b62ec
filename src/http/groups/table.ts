// The routes of groups, each with its part of the OpenAPI document.
import { OUTCOME_NAMES, STATE_NAMES } from '../../wire/described-groups.ts';
import { CLAIM_RECORDS_MAX } from '../../wire/groups.ts';
import type { Methods } from '../call.ts';
import type { Schema } from '../fields.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import * as part from '../openapi/parts.ts';
import {
  answerOf,
  count,
  flag,
  listOf,
  NAME,
  orNull,
  ref,
  requestOf,
  STRING,
  schemasOf,
} from '../openapi/schemas.ts';
import type { RouteEntry, RouteTable } from '../route-table.ts';
import { CLAIM, CLAIM_QUERY } from './claim-routes.ts';
import { GROUP, GROUP_FIELDS, GROUP_SETTINGS, GROUPS, RETRY_DEAD, RETRY_QUERY } from './group-routes.ts';
import { EXTEND, EXTENSION_FIELDS, SETTLE, SETTLEMENT_FIELDS } from './token-routes.ts';

const { bodyOf, inQuery, ok, responses } = part;

const GROUP_PATH = '/v1/logs/{log}/groups/{group}';
const NAMES = [part.LOG_NAME, part.inPath('group', NAME, 'workers')];

const SUMMARY = {
  log: NAME,
  group: NAME,
  ...schemasOf(GROUP_SETTINGS),
  lowestOffset: count('Everything below is done, dead or lost.'),
  nextOffset: count('The first offset that the group has not looked at.'),
  backlog: count('Records that are neither done, dead nor lost.'),
  waiting: count('Records that the group has looked at, and that wait for a worker or for their key.'),
  held: count('Records that workers hold.'),
  delayed: count('Records that wait for their next attempt.'),
  dying: count('Records whose dead letters are being written.'),
  waitingClaims: count('Claims that wait for a record.'),
  oldestAgeMs: count('Since the oldest record of the backlog was appended.'),
  attempts: count('All attempts so far.'),
  redeliveries: count("Attempts after a record's first."),
  expiredLeases: count('Leases that have run out.'),
  done: count('Records that are done.'),
  dead: count('Dead letters.'),
  lost: count('Records that were trimmed or unreadable before they were done.'),
  retried: count('Dead letters that were brought back.'),
  blocked: { ...orNull(STRING), description: 'What keeps the group from going on.' },
};

const OPEN_RECORD = answerOf({
  offset: count('Of the record.'),
  state: { enum: Object.values(STATE_NAMES) },
  attempts: count('So far.'),
  leftMs: count('Until its lease or delay ends.'),
  blocks: count('Open records of its key that wait for it.'),
  error: { ...STRING, description: 'Of its last attempt.' },
});

const CLAIM_FACTS = answerOf(
  {
    ...schemasOf(EXTENSION_FIELDS),
    attempt: count('From 1.'),
    fence: count('Higher with every claim on the log.'),
  },
  { alone: flag('A lease on it has run out, so it may be what killed a worker.') },
);

const OUTCOME: Schema = { enum: Object.values(OUTCOME_NAMES), description: 'Only ok has changed anything.' };

function oneOrList(item: Schema): Schema {
  return { oneOf: [item, { ...listOf(item), maxItems: CLAIM_RECORDS_MAX }] };
}

const SCHEMAS = {
  NewGroup: requestOf(schemasOf(GROUP_FIELDS)),
  Group: answerOf({ ...SUMMARY, open: { ...listOf(OPEN_RECORD), description: 'Its lowest open records.' } }),
  Groups: answerOf({ groups: listOf(answerOf(SUMMARY)) }),
  Claimed: answerOf({
    records: listOf({ allOf: [ref('Record'), CLAIM_FACTS] }),
    leaseMs: count('How long the records are held, from now and from each extension.'),
    maxAttempts: count('After so many a record becomes a dead letter.'),
    backlog: count('Records that are neither done, dead nor lost, these included.'),
  }),
  Settlements: oneOrList(requestOf(schemasOf(SETTLEMENT_FIELDS), ['token'])),
  Extensions: oneOrList(requestOf(schemasOf(EXTENSION_FIELDS), ['token'])),
  Outcomes: { oneOf: [answerOf({ outcome: OUTCOME }), answerOf({ outcomes: listOf(OUTCOME) })] },
  Retried: answerOf({
    retried: count('Dead letters that get new attempts.'),
    skipped: count('Dead letters that do not hold their record.'),
    left: count('Dead letters beyond the limit, or beyond the bound on open records: ask again later.'),
  }),
};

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
    summary: 'Create a group, unless it exists with these settings',
    requestBody: bodyOf('NewGroup', false),
    responses: responses(
      { 200: ok('It exists.', 'Group'), 201: ok('It was created.', 'Group') },
      part.OF_BODIES,
    ),
  },
  delete: {
    operationId: 'deleteGroup',
    summary: 'Delete a group. The log and the dead letters stay',
    responses: responses({ 204: { description: 'It was deleted.' } }, part.OF_CHANGES),
  },
};

function post(methods: Methods, success: object, operation: object): RouteEntry {
  const answers = responses({ 200: success }, part.OF_BODIES);
  return { methods, document: { parameters: NAMES, post: { ...operation, responses: answers } } };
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
      summary: 'Tell what became of claimed records. Safe to repeat',
      description: 'A single token gets 409 if its record was claimed again, and 400 if it is unknown.',
      parameters: inQuery(LOG_QUERY),
      requestBody: bodyOf('Settlements', true),
    }),
    [`${GROUP_PATH}/extend`]: post(EXTEND, OUTCOMES, {
      operationId: 'extendLeases',
      summary: 'Start leases anew',
      description: 'A single token gets 409 if its lease is lost, and 400 if it is unknown.',
      parameters: inQuery(LOG_QUERY),
      requestBody: bodyOf('Extensions', true),
    }),
    [`${GROUP_PATH}/retry-dead`]: post(RETRY_DEAD, ok('How many.', 'Retried'), {
      operationId: 'retryDeadLetters',
      summary: 'Give new attempts to the dead letters that no earlier request has brought back',
      parameters: inQuery(RETRY_QUERY),
    }),
  },
};
