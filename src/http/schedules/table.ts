// The routes of scheduled records, with their part of the OpenAPI document.
import { LOG_QUERY } from '../logs/log-routes.ts';
import { inQuery, LOG_NAME, OF_BODIES, OF_READS, ok, responses } from '../openapi/parts.ts';
import {
  answerOf,
  count,
  flag,
  LOG_UID,
  listOf,
  orNull,
  RECORD_PARTS,
  ref,
  STRING,
} from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';
import { ALL_SCHEDULED, LIST_QUERY, ONE_SCHEDULED, RUN_SCHEDULED, SCHEDULED_ID } from './routes.ts';

const PATH = '/v1/logs/{log}/scheduled';
const OF_ONE = [
  LOG_NAME,
  { name: 'id', in: 'path', required: true, schema: SCHEDULED_ID.schema, example: 1 },
  ...inQuery(LOG_QUERY),
];
const OF_LISTS = [...OF_READS, 409, 504];
const WHO = 'It takes admin, or the identity that scheduled it. 404 WRONG_STATE unless it is pending.';
const DUE = count('When it enters the log, in Unix milliseconds.');

const ALL_DOCUMENT = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'listScheduled',
    summary: 'List the pending records of a log, in the order in which they will enter it',
    parameters: inQuery(LIST_QUERY),
    responses: responses({ 200: ok('One page.', 'ScheduledRecords') }, OF_LISTS),
  },
  delete: {
    operationId: 'cancelAllScheduled',
    summary: 'Cancel every pending record of a log. It takes admin',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 200: ok('How many.', 'CanceledScheduled') }, OF_BODIES),
  },
};

const ONE_DOCUMENT = {
  parameters: OF_ONE,
  get: {
    operationId: 'getScheduled',
    summary: 'Show a pending record',
    responses: responses({ 200: ok('The record.', 'ScheduledRecord') }, OF_LISTS),
  },
  delete: {
    operationId: 'cancelScheduled',
    summary: 'Cancel a pending record',
    description: WHO,
    responses: responses({ 204: { description: 'It will never enter the log.' } }, OF_BODIES),
  },
};

const RUN_DOCUMENT = {
  parameters: OF_ONE,
  post: {
    operationId: 'runScheduled',
    summary: 'Let a pending record enter the log now',
    description: WHO,
    responses: responses({ 204: { description: 'It is on its way.' } }, OF_BODIES),
  },
};

export const SCHEDULE_ROUTES: RouteTable = {
  routes: {
    [PATH]: { methods: ALL_SCHEDULED, document: ALL_DOCUMENT },
    [`${PATH}/{id}`]: { methods: ONE_SCHEDULED, document: ONE_DOCUMENT },
    [`${PATH}/{id}/run`]: { methods: RUN_SCHEDULED, document: RUN_DOCUMENT },
  },
  schemas: {
    Scheduled: answerOf({
      firstId: count('The records have the ids from this one on, in their order.'),
      count: count('How many they are.'),
      due: DUE,
      duplicate: flag('The Idempotency-Key was known: nothing was stored, and this is the first answer.'),
      logUid: LOG_UID,
    }),
    ScheduledRecord: answerOf(
      {
        id: count('By which it is canceled or run.'),
        due: DUE,
        scheduledBy: { ...STRING, description: 'The name of an identity.' },
        value: { oneOf: [ref('Bytes'), { type: 'null' }] },
      },
      { ...RECORD_PARTS, damaged: flag('It cannot be read from the disk.') },
    ),
    ScheduledRecords: answerOf({
      pending: count('Records that have not entered the log, with those that are on their way.'),
      nextDue: orNull(count('The earliest due time among them; null if there is none.')),
      lateMs: count('For how long that has passed.'),
      blocked: { ...orNull(STRING), description: 'Why records that are due cannot enter, for a person.' },
      records: listOf(ref('ScheduledRecord')),
      cursor: { ...orNull(STRING), description: 'For the next page; null on the last one.' },
    }),
    CanceledScheduled: answerOf({ canceled: count('Records that were pending.') }),
  },
};
