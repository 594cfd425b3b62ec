// The JSON Schemas of the API's requests and responses, for the OpenAPI document (document.ts).
import { NAME_SIZE_MAX, U16_MAX, U64_MAX } from '../../wire/limits.ts';
import type { Fields, Schema } from '../fields.ts';
import { CHANGE_FIELDS, CREATE_FIELDS } from '../logs/log-settings.ts';
import { POSITION_FIELDS } from '../logs/position-routes.ts';

export type Properties = Record<string, Schema>;

export const ref = (name: string): Schema => ({ $ref: `#/components/schemas/${name}` });

export const NAME: Schema = {
  type: 'string',
  pattern: '^[A-Za-z0-9_-][A-Za-z0-9._-]*$',
  maxLength: NAME_SIZE_MAX,
};
export const COUNT: Schema = { type: 'integer', minimum: 0, maximum: U64_MAX };
export const STRING: Schema = { type: 'string' };
export const BOOLEAN: Schema = { type: 'boolean' };
export const LOG_UID: Schema = {
  type: 'string',
  pattern: '^[0-9a-f]{32}$',
  description: "The log's identity. A log that is deleted and created again has another.",
};

export const count = (description: string): Schema => ({ ...COUNT, description });
export const flag = (description: string): Schema => ({ ...BOOLEAN, description });
export const orNull = (schema: Schema): Schema => ({ ...schema, type: [schema.type, 'null'] });
export const listOf = (items: Schema): Schema => ({ type: 'array', items });
const pairOf = (first: Schema, second: Schema): Schema => ({
  type: 'array',
  prefixItems: [first, second],
  minItems: 2,
  maxItems: 2,
});

/** The schema of a response. It allows additional properties, because later releases may add fields. */
export function answerOf(properties: Properties, optional: Properties = {}): Schema {
  return { type: 'object', properties: { ...properties, ...optional }, required: Object.keys(properties) };
}

export function requestOf(properties: Properties, required: readonly string[] = []): Schema {
  return { type: 'object', properties, required, additionalProperties: false };
}

export function schemasOf(fields: Fields): Properties {
  return Object.fromEntries(Object.entries(fields).map(([name, { schema }]) => [name, schema]));
}

const RANGE: Properties = {
  logStart: count('The first offset that the log still has.'),
  committedEnd: count('The offset after its last record.'),
  logUid: LOG_UID,
};

const POSITION: Properties = {
  name: NAME,
  offset: count('The next offset to read.'),
  lag: count('Records that are not read yet.'),
};

const ANY_BYTES =
  'A string is stored as UTF-8, {"base64":"…"} as those bytes, any other value as its JSON text.';
const HEADER_VALUE: Schema = { not: { type: 'null' }, description: ANY_BYTES };

/** The optional fields of a record in a response. */
export const RECORD_PARTS: Properties = {
  key: ref('Bytes'),
  headers: listOf(pairOf(STRING, ref('Bytes'))),
  clientTime: COUNT,
};

const RECORD_SCHEMAS: Properties = {
  Bytes: {
    description: 'A string if the bytes are UTF-8.',
    oneOf: [STRING, answerOf({ base64: STRING })],
  },
  NewRecord: requestOf(
    {
      value: { description: `${ANY_BYTES} null is a tombstone, which differs from an empty value.` },
      key: { description: `${ANY_BYTES} At most ${U16_MAX} bytes.` },
      headers: {
        description: 'An object, or a list of pairs if a name is repeated.',
        anyOf: [
          { type: 'object', additionalProperties: HEADER_VALUE },
          listOf(pairOf(STRING, HEADER_VALUE)),
          { type: 'null' },
        ],
      },
      clientTime: orNull(count("The producer's time, in Unix milliseconds.")),
      offset: { description: 'Ignored, so that a record that was read can be appended again.' },
      appendTime: { description: 'Ignored too.' },
      copy: { description: 'Ignored too.' },
    },
    ['value'],
  ),
  Record: answerOf(
    {
      offset: COUNT,
      appendTime: count('Unix milliseconds.'),
      value: { oneOf: [ref('Bytes'), { type: 'null' }] },
    },
    { ...RECORD_PARTS, copy: flag('True if compaction has appended this unchanged record again.') },
  ),
  Records: answerOf(
    {
      records: listOf(ref('Record')),
      nextOffset: count('The `from` of the next request.'),
      upToDate: flag('True if the response reaches the end of the log.'),
      closed: flag('True if the log is closed, so that no more records follow.'),
      ...RANGE,
    },
    {
      lastTerm: count(
        'The `prevTerm` of the next request. Absent if the term is unknown, in a log with fsync and several voters, and in a read by key.',
      ),
    },
  ),
  Appended: answerOf(
    {
      baseOffset: orNull(count("Of the first record; null for a producer's duplicate.")),
      nextOffset: count("After the last record; for a producer's duplicate, the end of the log."),
      duplicate: flag('The request was stored before, as its Idempotency-Key, appendId or producer shows.'),
      logUid: LOG_UID,
    },
    { warning: { ...STRING, description: 'Why the Idempotency-Key was ignored.' } },
  ),
};

const has = (...required: string[]): Schema => ({ required });
const isOneOf = (name: string, ...values: unknown[]): Schema => ({
  ...has(name),
  properties: { [name]: { enum: values } },
});

/** Constraints between the settings of a new log. */
const NEW_LOG_RULES: readonly Schema[] = [
  { anyOf: [{ not: isOneOf('durability', 'interval') }, has('intervalMs')] },
  { anyOf: [{ not: has('intervalMs') }, isOneOf('durability', 'interval')] },
  { not: { allOf: [isOneOf('durability', 'interval', 'memory'), isOneOf('replication', 3, 5)] } },
  { not: has('ttlSeconds', 'expiresAtMs') },
  { dependentRequired: { ttlSeconds: ['contentType'], expiresAtMs: ['contentType'] } },
];

const { partitions: _, ...LOG_SETTINGS } = schemasOf(CREATE_FIELDS);

const TOPIC_ROLE: Properties = {
  partitions: count('Only for a partitioned topic. It is 0 until the creation is finished.'),
  offlinePartitions: {
    ...listOf(COUNT),
    description: "The indexes of a topic's partitions whose logs are missing.",
  },
  topic: { ...NAME, description: 'Only for a partition: its topic.' },
  partition: count('Only for a partition: its index.'),
};

const LOG_SCHEMAS: Properties = {
  NewLog: { ...requestOf(schemasOf(CREATE_FIELDS)), allOf: NEW_LOG_RULES },
  LogChange: requestOf(schemasOf(CHANGE_FIELDS)),
  Log: answerOf(
    {
      log: NAME,
      ...RANGE,
      ...LOG_SETTINGS,
      intervalMs: COUNT,
      segmentBytes: COUNT,
      replication: COUNT,
      contentType: orNull(STRING),
      ttlSeconds: orNull(COUNT),
      expiresAtMs: orNull(COUNT),
      closed: flag('The log accepts no more records.'),
      bytes: count('Of its segments.'),
      created: count('Unix milliseconds.'),
      fence: COUNT,
      term: COUNT,
      leader: STRING,
      replicas: listOf(answerOf({ node: STRING, role: { enum: ['voter', 'learner'] } })),
    },
    {
      ...TOPIC_ROLE,
      mirror: {
        ...answerOf({
          source: {
            ...orNull(STRING),
            description: "The source's URL, if the log's leader has reported it.",
          },
          loading: flag('The mirror has not reached its source yet, or is loading a table.'),
        }),
        description: 'Present if the log is a read-only mirror.',
      },
      warning: {
        ...STRING,
        description:
          'After a PATCH: which readers will get copies from compaction, or which positions a new partition lacks.',
      },
    },
  ),
  Logs: answerOf({
    logs: listOf(answerOf({ log: NAME, logUid: LOG_UID, created: COUNT }, TOPIC_ROLE)),
    next: { ...orNull(STRING), description: '`after` of the next page; null on the last one.' },
  }),
};

export const LEVEL: Schema = { type: 'string', enum: ['debug', 'info', 'warn', 'error'] };

export const SCHEMAS: Properties = {
  ...LOG_SCHEMAS,
  ...RECORD_SCHEMAS,
  NewPosition: requestOf(schemasOf(POSITION_FIELDS), ['offset']),
  Position: answerOf({ ...POSITION, ...RANGE }),
  Positions: answerOf({
    positions: listOf(
      answerOf(
        { ...POSITION, updated: count('Unix milliseconds.') },
        {
          soft: {
            type: 'boolean',
            description: 'Set for a soft position, whose reader has stored no offset.',
          },
        },
      ),
    ),
    ...RANGE,
  }),
  Level: answerOf({ level: LEVEL }),
  Keyring: answerOf({ keys: { type: 'array' } }),
  Document: answerOf({ openapi: STRING }),
  Error: answerOf(
    {
      code: { ...STRING, description: "A name from the protocol's table of errors, such as LOG_NOT_FOUND." },
      message: { ...STRING, description: 'What went wrong and what to do, for a person.' },
      retriable: flag('The same request may succeed later.'),
      outcomeUnknown: flag('The request may have had its effect. If not, it certainly had none.'),
    },
    {
      ...RANGE,
      nextOffset: count(
        'With OFFSET_MISMATCH and CORRUPT_BATCH: the end of the log, or the next readable offset.',
      ),
      offset: count(
        'With POSITION_MISMATCH: where the position is. With KEY_CHANGED: the conflicting record.',
      ),
      key: { ...STRING, description: 'With KEY_CHANGED: the key that has changed.' },
      keyBase64: { ...STRING, description: 'With KEY_CHANGED: the key, if it is not UTF-8.' },
      expectedSeq: count('With SEQ_GAP: the Producer-Seq that comes next.'),
    },
  ),
};
