// The routes of the spool and of forwards, with their part of the OpenAPI document.
import { FORWARD_STATES } from '../../wire/forwards/forward-states.ts';
import {
  bodyOf,
  inPath,
  inQuery,
  json,
  OF_BODIES,
  OF_CHANGES,
  OF_READS,
  ok,
  responses,
} from '../openapi/parts.ts';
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
import { DUE_HEADER_PARAMETERS } from '../schedules/add.ts';
import * as control from './control-routes.ts';
import { SPOOL } from './spool.ts';
import { KEY_PARAMETER } from '../logs/idempotency.ts';
import { FORWARD_STATISTICS } from '../../wire/statistics.ts';
import { statisticSchemas } from '../openapi/statistics.ts';

const described = (description: string) => ({ ...STRING, description });

const STATISTICS = statisticSchemas(FORWARD_STATISTICS);

const STATUS = {
  name: NAME,
  log: STRING,
  target: described('Without anything that may be secret. Empty if the forward has left the settings.'),
  deadLetterLog: STRING,
  state: { type: 'string', enum: FORWARD_STATES },
  leader: described('The node that leads the log, and so sends. Empty if it is not known.'),
  ...STATISTICS,
  // `behind` and `oldestAgeMs` are null while the forward's state is `unknown`.
  behind: orNull(STATISTICS.behind),
  oldestAgeMs: orNull(STATISTICS.oldestAgeMs),
  lastError: described('Why it retries or holds, or else a warning. Seeing the response needs read.'),
  lastErrorAt: count('Unix milliseconds; 0 = never.'),
};

const OPTIONAL_STATUS = {
  compactedTarget: described('The name of the target log, if it is compacted and the leader has reached it.'),
  missingBefore: count('Present if the target lacks the records that were sent before this offset.'),
};

const DEAD_LETTER = {
  letter: count('Its offset in the dead-letter log, by which it is named.'),
  offset: count('Of its record in the forwarded log.'),
  deadAt: count('Unix milliseconds.'),
  reason: described('refused, partly accepted, unsendable or skipped.'),
  status: described("The upstream's; empty if there was none."),
  answer: described("The start of the upstream's answer."),
  isQueued: flag('It is about to be sent again.'),
  size: count('Bytes of its value.'),
  preview: described('The first 256 of them, read as UTF-8.'),
};

const LETTER_COUNTS = {
  letters: count('How many this request has queued or discarded.'),
  skipped: count(
    'Without a record, of another forward, newer than a restored log, or named and not waiting.',
  ),
  partlyAccepted: count('Left out, because they were not named.'),
};

const FORWARD_NAME = inPath('forward', NAME, 'hooks');
const THE_FORWARD = { 200: ok('The forward.', 'Forward') };

function spoolRoute(operationId: string, summary: string, ...parameters: object[]): RouteEntry {
  const stored = {
    description: 'It is synced to disk. The body is empty for a request in protobuf, and else {}.',
    content: { ...json({ type: 'object' }), 'application/x-protobuf': {} },
  };
  const chosen = { description: "The same, if the forward's spoolStatus says so." };
  const post = {
    operationId,
    summary,
    description:
      'The body is stored as it came, with the query, Content-Type, Content-Encoding, traceparent, ' +
      "tracestate, ce-*, Idempotency-Key and webhook-id headers, and those in the forward's keepHeaders. " +
      'A temporary failure, such as a full log or disk, returns 503.',
    requestBody: { required: false, content: { ...json({}), '*/*': {} } },
    responses: responses({ 200: stored, 201: chosen, 202: chosen, 204: chosen }, [404, 408, 409, 413, 422]),
  };
  const put = {
    ...post,
    operationId: `${operationId}ByPut`,
    summary: "The same as a PUT, with the forward's allowPut",
  };
  const headers = [KEY_PARAMETER, ...DUE_HEADER_PARAMETERS];
  return {
    methods: SPOOL,
    document: { parameters: [inPath('log', NAME, 'hooks'), ...parameters, ...headers], post, put },
  };
}

function forwardRoute(methods: RouteEntry['methods'], operations: object): RouteEntry {
  return { methods, document: { parameters: [FORWARD_NAME], ...operations } };
}

const WAITING = {
  summary: 'Wait until the forward has passed all that is in its log now; 504 after the timeout',
  parameters: inQuery(control.WAIT_QUERY),
  responses: responses(THE_FORWARD, [...OF_READS, 408, 413, 504]),
};

export const FORWARD_ROUTES: RouteTable = {
  routes: {
    '/v1/spool/{log}': spoolRoute('spool', "Store a request, which the log's forwards send to their targets"),
    '/v1/spool/{log}/{path}': spoolRoute(
      'spoolWithPath',
      "The same for a path below the target's",
      inPath('path', described('May have slashes, and no . or .. segment.'), 'events'),
    ),
    '/v1/forwards': {
      methods: control.FORWARDS,
      document: {
        get: {
          operationId: 'listForwards',
          summary: 'List forwards, with their backlog and state',
          responses: responses({ 200: ok('All that this client may see.', 'Forwards') }, []),
        },
      },
    },
    '/v1/forwards/{forward}': forwardRoute(control.FORWARD, {
      get: {
        operationId: 'getForward',
        summary: 'Show a forward',
        responses: responses(THE_FORWARD, OF_READS),
      },
      delete: {
        operationId: 'forgetForward',
        summary:
          'Delete the position of a forward that is no longer configured. Its backlog may then be deleted',
        responses: responses({ 204: { description: 'It is forgotten.' } }, OF_CHANGES),
      },
    }),
    '/v1/forwards/{forward}/wait': forwardRoute(control.WAIT, {
      get: { operationId: 'waitForForward', ...WAITING },
      post: { operationId: 'waitForForwardByPost', ...WAITING },
    }),
    '/v1/forwards/{forward}/skip': forwardRoute(control.SKIP, {
      post: {
        operationId: 'skipRecord',
        summary: 'Skip the next record, and write it to the dead-letter log',
        requestBody: bodyOf('ForwardSkip', false),
        responses: responses({ 200: ok('It is skipped.', 'SkippedRecord') }, OF_BODIES),
      },
    }),
    '/v1/forwards/{forward}/move': forwardRoute(control.MOVE, {
      post: {
        operationId: 'moveForward',
        summary: 'Move the position. Records that it passes are never sent; moving back sends records again',
        requestBody: bodyOf('ForwardMove', true),
        responses: responses(THE_FORWARD, OF_BODIES),
      },
    }),
    '/v1/forwards/{forward}/dead-letters': forwardRoute(control.DEAD_LETTERS, {
      get: {
        operationId: 'listForwardDeadLetters',
        summary: 'List the pending dead letters, oldest first. Needs read on both logs',
        parameters: inQuery(control.DEAD_LETTER_QUERY),
        responses: responses({ 200: ok('A page of them.', 'ForwardDeadLetters') }, [...OF_READS, 409, 504]),
      },
    }),
    '/v1/forwards/{forward}/retry-dead': forwardRoute(control.RETRY_DEAD, {
      post: {
        operationId: 'retryForwardDeadLetters',
        summary: 'Resend the given dead letters, or all except the partly accepted ones',
        requestBody: bodyOf('ForwardRetryDead', false),
        responses: responses({ 200: ok('They are queued.', 'ForwardLetterResult') }, OF_BODIES),
      },
    }),
    '/v1/forwards/{forward}/discard-dead': forwardRoute(control.DISCARD_DEAD, {
      post: {
        operationId: 'discardForwardDeadLetters',
        summary: 'Discard dead letters. They stay in their log, and can no longer be retried',
        requestBody: bodyOf('ForwardDiscardDead', true),
        responses: responses({ 200: ok('They are discarded.', 'ForwardLetterResult') }, OF_BODIES),
      },
    }),
    '/v1/forwards/{forward}/new-origin': forwardRoute(control.NEW_ORIGIN, {
      post: {
        operationId: 'renewOrigin',
        summary: 'Give a forward a new origin, after a cloned data directory has stopped it',
        responses: responses(THE_FORWARD, OF_BODIES),
      },
    }),
  },
  schemas: {
    Forward: answerOf(STATUS, OPTIONAL_STATUS),
    Forwards: answerOf({ forwards: listOf(ref('Forward')) }),
    ForwardSkip: requestOf(schemasOf(control.SKIP_FIELDS)),
    SkippedRecord: answerOf({ ...STATUS, skipped: count('The offset of the record.') }, OPTIONAL_STATUS),
    ForwardMove: requestOf(schemasOf(control.MOVE_FIELDS), ['offset']),
    ForwardDeadLetters: answerOf({
      letters: listOf(answerOf(DEAD_LETTER)),
      next: orNull(count('The `from` of the next page; null = none. An empty page may have a next.')),
    }),
    ForwardRetryDead: requestOf(schemasOf(control.RETRY_FIELDS)),
    ForwardDiscardDead: requestOf(schemasOf(control.DISCARD_FIELDS), ['letters']),
    ForwardLetterResult: answerOf({ ...STATUS, ...LETTER_COUNTS }, OPTIONAL_STATUS),
  },
};
