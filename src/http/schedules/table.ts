// The routes of scheduled records, with their part of the OpenAPI document.
import { SCHEDULED_STATES } from '../../wire/schedules/described-schedules.ts';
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
import {
  ALL_SCHEDULED,
  KEY_QUERY,
  LIST_QUERY,
  ONE_SCHEDULED,
  RUN_SCHEDULED,
  SCHEDULED_BY_KEY,
  SCHEDULED_ID,
  SCHEDULED_STATUS,
} from './routes.ts';

const PATH = '/v1/logs/{log}/scheduled';
const OF_ONE = [
  LOG_NAME,
  { name: 'id', in: 'path', required: true, schema: SCHEDULED_ID.schema, example: 1 },
  ...inQuery(LOG_QUERY),
];
const OF_LISTS = [...OF_READS, 409, 504];
const WHO =
  'It needs jobs or admin, or the identity that scheduled it. 404 WRONG_STATE unless it is pending.';
const DUE = count('When the record is due, in Unix milliseconds.');

const ALL_DOCUMENT = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'listScheduled',
    summary: 'List the pending records of a log, in order of due time',
    parameters: inQuery(LIST_QUERY),
    responses: responses({ 200: ok('One page.', 'ScheduledRecords') }, OF_LISTS),
  },
  delete: {
    operationId: 'cancelAllScheduled',
    summary: 'Cancel every pending record of a log. Needs admin',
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
    responses: responses({ 204: { description: 'The record will never be appended.' } }, OF_BODIES),
  },
};

const RUN_DOCUMENT = {
  parameters: OF_ONE,
  post: {
    operationId: 'runScheduled',
    summary: 'Append a pending record now',
    description: WHO,
    responses: responses({ 204: { description: 'The record is about to be appended.' } }, OF_BODIES),
  },
};

const STATUS_DOCUMENT = {
  parameters: OF_ONE,
  get: {
    operationId: 'getScheduledStatus',
    summary: 'Show whether a scheduled record is pending, was appended, or was canceled',
    responses: responses({ 200: ok('The status.', 'ScheduledStatus') }, OF_LISTS),
  },
};

const BY_KEY_DOCUMENT = {
  parameters: [LOG_NAME],
  delete: {
    operationId: 'cancelScheduledByKey',
    summary: 'Cancel the pending records that have an idempotency key',
    description: WHO,
    parameters: [
      ...inQuery({ key: KEY_QUERY.key }).map((parameter) => ({ ...parameter, required: true })),
      ...inQuery(LOG_QUERY),
    ],
    responses: responses({ 204: { description: 'The records will never be appended.' } }, OF_BODIES),
  },
};

export const SCHEDULE_ROUTES: RouteTable = {
  routes: {
    [PATH]: { methods: ALL_SCHEDULED, document: ALL_DOCUMENT },
    [`${PATH}/{id}`]: { methods: ONE_SCHEDULED, document: ONE_DOCUMENT },
    [`${PATH}/{id}/run`]: { methods: RUN_SCHEDULED, document: RUN_DOCUMENT },
    [`${PATH}/{id}/status`]: { methods: SCHEDULED_STATUS, document: STATUS_DOCUMENT },
    [`${PATH}-by-key`]: { methods: SCHEDULED_BY_KEY, document: BY_KEY_DOCUMENT },
  },
  schemas: {
    Scheduled: answerOf({
      firstId: count('The records have the ids from this one on, in their order.'),
      count: count('How many they are.'),
      due: DUE,
      duplicate: flag('The Idempotency-Key was known: nothing was stored, and this is the first answer.'),
      canceled: flag('This is a duplicate, and the original was canceled: nothing is scheduled.'),
      replaced: flag('Pending records with the same Idempotency-Key were canceled.'),
      logUid: LOG_UID,
    }),
    ScheduledStatus: answerOf({
      id: count('The id in the request.'),
      state: { ...STRING, enum: SCHEDULED_STATES, description: 'A finished id is known for at least a day.' },
      offset: orNull(count("The record's offset in the log; null unless the state is appended.")),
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
      pending: count('Records that have not been appended yet, including those that are being appended.'),
      nextDue: orNull(count('The earliest due time among them; null if there is none.')),
      lateMs: count('How long that record is overdue.'),
      blocked: { ...orNull(STRING), description: 'Why due records cannot be appended, as readable text.' },
      records: listOf(ref('ScheduledRecord')),
      cursor: { ...orNull(STRING), description: 'For the next page; null on the last one.' },
    }),
    CanceledScheduled: answerOf({ canceled: count('Records that were pending.') }),
  },
};
