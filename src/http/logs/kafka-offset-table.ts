// /v1/logs/NAME/kafka-offsets: offsets as Kafka's clients see them. In a compacted topic they differ from the log's, and
// a position that is stored in the usual way no longer counts as a Kafka group's.
import { NONE } from '../../wire/limits.ts';
import { KAFKA_COMMIT, KAFKA_READ, NO_CLAIM, Seek } from '../../wire/operations/kafka-offsets.ts';
import { From } from '../../wire/ops.ts';
import { headError } from '../../wire/partitions.ts';
import type { LogRef, Logs, LogState } from '../../wire/session/logs.ts';
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { refuseConditions } from '../conditions.ts';
import { bodyOf, LOG_UID, queryOf, whole } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import * as parts from '../openapi/parts.ts';
import { answerOf, count, flag, NAME, requestOf, schemasOf } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';
import { beyondEndError } from './position-routes.ts';

export interface KafkaOffsets {
  readonly isOrdered: boolean;
  readonly logStart: number;
  readonly committedEnd: number;
  readonly offset?: number;
}

const QUERY = {
  time: whole('Also find the first record that was appended at or after this Unix millisecond.'),
};
const COMMIT_FIELDS = { offset: whole('The next offset to read.'), logUid: LOG_UID };

/** Refuses a topic's head, which would look empty, and under whose name a commit would reach partition 0. */
async function stateOf(logs: Logs, ref: LogRef): Promise<LogState> {
  const state = await logs.confirmedState(ref);
  const role = logs.topicRoleOf(ref.log);
  if (role !== null && 'partitions' in role) throw headError(ref.log, role.partitions);
  return state;
}

async function find(call: Call): Promise<void> {
  const { logs, log } = call;
  const { time } = queryOf(call, QUERY);
  const state = await stateOf(logs, { log });
  const { logStart, nextOffset } = state.kafkaRange ?? state;
  const offsets: KafkaOffsets = {
    isOrdered: state.kafkaRange !== undefined,
    logStart,
    committedEnd: nextOffset,
    ...(time !== undefined && { offset: (await offsetAt(logs, state, time)) ?? nextOffset }),
  };
  answerJson(call.response, 200, offsets);
}

/** Resolves with null if a compacted topic has no such record. */
async function offsetAt(logs: Logs, state: LogState, value: number): Promise<number | null> {
  if (state.kafkaRange === undefined) {
    const found = await logs.read(state, { from: From.TIME, value }, { maxBytes: 1, waitMs: 0 });
    if (found.kafkaRange === undefined) return found.startOffset;
  }
  const { offset } = await logs.invoke(KAFKA_READ, { log: state.log, seek: Seek.TIME, value, maxBytes: 1 });
  return offset === NONE ? null : offset;
}

async function commit(call: Call): Promise<void> {
  const { logs, log, position, request } = call;
  refuseConditions(request.headers, 'logUid');
  queryOf(call, {});
  const { offset, logUid } = await bodyOf(call, COMMIT_FIELDS);
  if (offset === undefined)
    throw new HttpError(400, 'the body needs the next offset to read, as in {"offset":12}');
  const state = await stateOf(logs, { log, logUid });
  if (offset > state.nextOffset) throw beyondEndError(offset, state);
  const fields = { log, logUid: state.logUid, group: position, offset, metadata: '' };
  await logs.invoke(KAFKA_COMMIT, { ...NO_CLAIM, ...fields });
  answerJson(call.response, 200, { name: position, offset });
}

const OFFSETS_DOCUMENT = {
  parameters: [parts.LOG_NAME],
  get: {
    operationId: 'findKafkaOffsets',
    summary: "Find the start, the end or the offset of an append time, in Kafka's offsets",
    parameters: parts.inQuery(QUERY),
    responses: parts.responses({ 200: parts.ok('The offsets.', 'KafkaOffsets') }, parts.OF_READS),
  },
};

const COMMIT_DOCUMENT = {
  parameters: [parts.LOG_NAME, parts.inPath('position', NAME, 'reader')],
  put: {
    operationId: 'commitKafkaOffset',
    summary: "Store a position as a Kafka group's committed offset. A running member can overwrite it.",
    requestBody: parts.bodyOf('NewKafkaCommit', true),
    responses: parts.responses({ 200: parts.ok('It is committed.', 'KafkaCommit') }, parts.OF_BODIES),
  },
};

export const KAFKA_OFFSET_ROUTES: RouteTable = {
  routes: {
    '/v1/logs/{log}/kafka-offsets': { methods: { GET: find, HEAD: find }, document: OFFSETS_DOCUMENT },
    '/v1/logs/{log}/kafka-offsets/{position}': { methods: { PUT: commit }, document: COMMIT_DOCUMENT },
  },
  schemas: {
    KafkaOffsets: answerOf(
      {
        isOrdered: flag("Whether these offsets differ from the log's, because the topic was compacted."),
        logStart: count('The first offset.'),
        committedEnd: count('The offset after the last record.'),
      },
      { offset: count('The offset of `time`, or the end if no record is that new.') },
    ),
    NewKafkaCommit: requestOf(schemasOf(COMMIT_FIELDS), ['offset']),
    KafkaCommit: answerOf({ name: NAME, offset: count('The next offset to read.') }),
  },
};
