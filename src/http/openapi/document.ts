// The OpenAPI 3.1 document of the JSON API, served at /v1/openapi.json. Parameters and settings come from the
// tables that the routes use to validate requests. test/external/openapi/run.mjs checks the rest with
// schemathesis.
import { STREAM_TEXT_SIZE_MAX } from '../../wire/streams/stream.ts';
import { ROUTE_TABLES } from '../features.ts';
import { LIST_QUERY, LOG_QUERY } from '../logs/log-routes.ts';
import { withInt64 } from './int64.ts';
import {
  bodyOf,
  ERRORS,
  inPath,
  inQuery,
  json,
  LOG_NAME,
  OF_BODIES,
  OF_CHANGES,
  OF_READS,
  ok,
  responses,
} from './parts.ts';
import { COUNT, LEVEL, NAME, ref, SCHEMAS } from './schemas.ts';
import { POSITION_CONDITIONS } from '../logs/position-routes.ts';
import { APPEND_QUERY, JSON_LINES_TYPES, READ_QUERY } from '../logs/record-routes.ts';
import { KEY_PARAMETER } from '../logs/idempotency.ts';

const RECORDS_READ = {
  description:
    'Records, or none if the wait is over. With live=sse, each message event has one Record as JSON.',
  content: { ...json(ref('Records')), 'text/event-stream': { schema: { type: 'string' } } },
};

const LOGS = {
  get: {
    operationId: 'listLogs',
    summary: 'List logs, by name, in pages',
    parameters: inQuery(LIST_QUERY),
    responses: responses({ 200: ok('One page.', 'Logs') }, []),
  },
};

const LOG = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'describeLog',
    summary: 'Describe a log',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 200: ok('The log.', 'Log') }, OF_READS),
  },
  put: {
    operationId: 'createLog',
    summary: 'Create a log, unless it exists with these settings',
    requestBody: bodyOf('NewLog', false),
    responses: responses({ 200: ok('It exists.', 'Log'), 201: ok('It was created.', 'Log') }, OF_BODIES),
  },
  patch: {
    operationId: 'alterLog',
    summary: 'Change settings. A shorter retention and dropRead delete records',
    parameters: inQuery(LOG_QUERY),
    requestBody: bodyOf('LogChange', false),
    responses: responses({ 200: ok('The log.', 'Log') }, OF_BODIES),
  },
  delete: {
    operationId: 'deleteLog',
    summary: 'Move a log to the trash',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 204: { description: 'It was deleted.' } }, OF_CHANGES),
  },
};

const PRODUCER_HEADERS = [
  {
    name: 'Producer-Id',
    description: 'With Producer-Epoch and Producer-Seq: a request that is sent again is stored once.',
    schema: { type: 'string', minLength: 1, maxLength: STREAM_TEXT_SIZE_MAX },
  },
  { name: 'Producer-Epoch', description: 'Higher after each restart of the producer.', schema: COUNT },
  { name: 'Producer-Seq', description: 'Counts the requests of an epoch, from 0.', schema: COUNT },
].map((header) => ({ ...header, in: 'header' }));

const RECORDS = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'readRecords',
    summary: 'Read records',
    parameters: inQuery(READ_QUERY),
    responses: responses({ 200: RECORDS_READ }, [...OF_READS, 409]),
  },
  post: {
    operationId: 'appendRecords',
    summary: 'Append records, all or none',
    description: `Also takes ${JSON_LINES_TYPES[0]}, a NewRecord on each line, and Content-Encoding: gzip.`,
    parameters: [...inQuery(APPEND_QUERY), KEY_PARAMETER, ...PRODUCER_HEADERS],
    requestBody: {
      required: true,
      content: {
        ...json({ oneOf: [ref('NewRecord'), { type: 'array', items: ref('NewRecord'), minItems: 1 }] }),
        'text/plain': { schema: { type: 'string', minLength: 1, description: 'A value on each line.' } },
      },
    },
    responses: responses(
      {
        200: ok('The records are committed.', 'Appended'),
        202: ok('With at or after: they are committed, and are appended when they are due.', 'Scheduled'),
      },
      [...OF_BODIES, 422],
    ),
  },
};

const POSITIONS = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'listPositions',
    summary: 'List the positions of a log, with their lag',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 200: ok('All of them.', 'Positions') }, OF_READS),
  },
};

const POSITION = {
  parameters: [LOG_NAME, inPath('position', NAME, 'reader')],
  get: {
    operationId: 'getPosition',
    summary: 'Read a position',
    parameters: inQuery(LOG_QUERY),
    responses: responses({ 200: ok('The position.', 'Position') }, OF_READS),
  },
  put: {
    operationId: 'putPosition',
    summary: 'Store a position',
    parameters: inQuery(POSITION_CONDITIONS),
    requestBody: bodyOf('NewPosition', true),
    responses: responses({ 200: ok('It is committed.', 'Position') }, OF_BODIES),
  },
  delete: {
    operationId: 'deletePosition',
    summary: 'Forget a position',
    parameters: inQuery(POSITION_CONDITIONS),
    responses: responses({ 204: { description: 'There is no such position now.' } }, OF_CHANGES),
  },
};

const SERVER_LEVEL = {
  get: {
    operationId: 'getLevel',
    summary: 'Show the log level of this node',
    responses: responses({ 200: ok('The level.', 'Level') }, []),
  },
  post: {
    operationId: 'setLevel',
    summary: 'Change the log level until the node restarts',
    parameters: [{ name: 'to', in: 'query', required: true, schema: LEVEL }],
    responses: responses({ 200: ok('The level.', 'Level') }, []),
  },
};

const KEYRING = {
  parameters: [
    inPath('change', { type: 'string', enum: ['list', 'install', 'use', 'remove'] }, 'use'),
    inPath('keyId', { type: 'string' }, '0123abcd'),
  ],
  post: {
    operationId: 'changeKeyring',
    summary: "Change the cluster's gossip keys, as `sidelog keyring` does. list and install take no keyId",
    responses: responses({ 200: ok('The keys.', 'Keyring') }, [404]),
  },
};

const DOCUMENT = {
  get: {
    operationId: 'getOpenApi',
    summary: 'This document',
    responses: responses({ 200: ok('The document.', 'Document') }, []),
  },
};

export function openApiDocument(): object {
  const refusals = Object.entries(ERRORS).map(([status, description]) => [status, ok(description, 'Error')]);
  const routes = ROUTE_TABLES.flatMap((table) => Object.entries(table.routes));
  return withInt64({
    openapi: '3.1.0',
    info: {
      title: 'sidelog',
      version: '1',
      description:
        'Logs, records and positions. The same logs are Durable Streams at /v1/stream/{log}. ' +
        'A log with a key index also holds one stream per key, at /v1/stream/{log}/{key}. ' +
        'To generate a client, use /v1/openapi-codegen.json.',
    },
    servers: [{ url: '/' }],
    // Loopback and client certificates need no token.
    security: [{}, { token: [] }],
    paths: {
      '/v1/logs': LOGS,
      '/v1/logs/{log}': LOG,
      '/v1/logs/{log}/records': RECORDS,
      '/v1/logs/{log}/positions': POSITIONS,
      '/v1/logs/{log}/positions/{position}': POSITION,
      ...Object.fromEntries(routes.map(([path, { document }]) => [path, document])),
      '/v1/admin/level': SERVER_LEVEL,
      '/v1/admin/keyring/{change}/{keyId}': KEYRING,
      '/v1/openapi.json': DOCUMENT,
    },
    components: {
      schemas: Object.assign({}, SCHEMAS, ...ROUTE_TABLES.map((table) => table.schemas)),
      responses: Object.fromEntries(refusals),
      securitySchemes: { token: { type: 'http', scheme: 'bearer' } },
    },
  });
}
