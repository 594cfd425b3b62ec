// The layouts of the requests that a producer needs. The front serves them, and a forward to Kafka sends them.
import { KafkaCode } from './errors.ts';
import {
  array,
  authorizedOperations,
  boolean,
  bytes,
  changedIn,
  int8,
  int16,
  int32,
  int64,
  inVersions,
  leaderEpoch,
  NO_BYTES,
  NO_UUID,
  nullableArray,
  nullableString,
  preset,
  type Schema,
  since,
  string,
  struct,
  text,
  throttleTime,
  topicRef,
  topicsOf,
  until,
  uuid,
  type ValueOf,
} from './schema.ts';

export interface MessageLayout<Request, Response> {
  readonly key: number;
  readonly name: string;
  /** The first version with the flexible encoding, if there is one. */
  readonly flexibleSince?: number;
  readonly request: Schema<Request>;
  readonly response: Schema<Response>;
}

export const ResourceType = { TOPIC: 2, BROKER: 4 } as const;

/** Kafka distinguishes an empty transactional id from none. */
const transactionalId: Schema<string> = {
  read: string.read,
  write: (w, id) => nullableString.write(w, id === '' ? null : id),
};

export const API_VERSIONS_LAYOUT = {
  key: 18,
  name: 'ApiVersions',
  flexibleSince: 3,
  request: struct({ software: since(3, preset(text, '')), softwareVersion: since(3, preset(text, '')) }),
  response: struct({
    error: int16,
    apis: array(struct({ key: int16, first: int16, last: int16 })),
    throttleTime: since(1, throttleTime),
  }),
};

export const SASL_HANDSHAKE_LAYOUT = {
  key: 17,
  name: 'SaslHandshake',
  request: struct({ mechanism: string }),
  response: struct({ error: int16, mechanisms: preset(array(string), ['PLAIN']) }),
};

export const SASL_AUTHENTICATE_LAYOUT = {
  key: 36,
  name: 'SaslAuthenticate',
  flexibleSince: 2,
  request: struct({ credentials: bytes }),
  response: struct({
    error: int16,
    message: nullableString,
    challenge: preset(bytes, NO_BYTES),
    sessionLifetimeMs: since(1, preset(int64, 0)),
  }),
};

const partitionResponse = struct({
  index: int32,
  error: int16,
  offset: int64,
  logAppendTime: preset(int64, -1),
  logStart: since(5, int64),
  recordErrors: since(8, preset(array(struct({ index: int32, message: nullableString })), [])),
  message: since(8, nullableString),
});

export const PRODUCE_LAYOUT = {
  key: 0,
  name: 'Produce',
  flexibleSince: 9,
  request: struct({
    transactionalId,
    acks: int16,
    timeoutMs: int32,
    topics: topicsOf(struct({ index: int32, records: bytes })),
  }),
  response: struct({ topics: topicsOf(partitionResponse), throttleTime }),
};

const initProducerIdRequest = struct({
  transactionalId,
  transactionTimeoutMs: int32,
  /** As in Kafka, a producer without transactions always gets a new id. */
  formerId: since(3, preset(int64, -1)),
  formerEpoch: since(3, preset(int16, -1)),
});

type ProducerIdResponse<Id> = {
  throttleTime?: number | undefined;
  error: number;
  producerId: Id;
  epoch: number;
};

/** The front assigns ids that fit a number. A client must keep all 64 bits, so it passes another schema. */
export function initProducerIdLayout<Id extends number | string>(
  producerId: Schema<Id>,
): MessageLayout<ValueOf<typeof initProducerIdRequest>, ProducerIdResponse<Id>> {
  const response = struct({ throttleTime, error: int16, producerId, epoch: int16 }) as Schema<unknown>;
  return {
    key: 22,
    name: 'InitProducerId',
    flexibleSince: 2,
    request: initProducerIdRequest,
    response: response as Schema<ProducerIdResponse<Id>>,
  };
}

const partitionMetadata = struct({
  error: preset(int16, KafkaCode.NONE),
  index: preset(int32, 0),
  leader: int32,
  leaderEpoch: since(7, leaderEpoch),
  replicas: array(int32),
  inSyncReplicas: array(int32),
  offlineReplicas: since(5, preset(array(int32), [])),
});

const emptyForNull: Schema<string | null> = {
  read: string.read,
  write: (w, name) => string.write(w, name ?? ''),
};

export const topicMetadata = struct({
  error: int16,
  name: changedIn<string | null>(12, emptyForNull, nullableString),
  id: since(10, uuid),
  isInternal: since(1, preset(boolean, false)),
  partitions: array(partitionMetadata),
  operations: since(8, authorizedOperations),
});

export const brokerFields = { id: int32, host: string, port: int32 };
export const rack = preset(nullableString, null);

export const METADATA_LAYOUT = {
  key: 3,
  name: 'Metadata',
  flexibleSince: 9,
  request: struct({
    /** Null asks for all topics. In version 0, an empty list does. */
    topics: nullableArray(topicRef(struct({ id: since(10, uuid, NO_UUID), name: nullableString }))),
    allowsCreation: since(4, boolean, true),
    includeClusterOperations: inVersions(8, 10, preset(boolean, false)),
    includeTopicOperations: since(8, preset(boolean, false)),
  }),
  response: struct({
    throttleTime: since(3, throttleTime),
    brokers: array(struct({ ...brokerFields, rack: since(1, rack) })),
    clusterId: since(2, nullableString),
    controllerId: since(1, int32),
    topics: array(topicMetadata),
    operations: inVersions(8, 10, authorizedOperations),
  }),
};

export const resourceFields = { type: int8, name: string };
export const resultFields = { error: int16, message: nullableString, ...resourceFields };

export const describedConfig = struct({
  name: string,
  value: nullableString,
  isReadOnly: boolean,
  isDefault: until(0, boolean),
  source: since(1, int8),
  isSensitive: preset(boolean, false),
  synonyms: since(1, preset(array(struct({ name: string, value: nullableString, source: int8 })), [])),
  type: since(3, preset(int8, 0)),
  documentation: since(3, preset(nullableString, null)),
});

export const DESCRIBE_CONFIGS_LAYOUT = {
  key: 32,
  name: 'DescribeConfigs',
  flexibleSince: 4,
  request: struct({
    resources: array(struct({ ...resourceFields, keys: nullableArray(string) })),
    includeSynonyms: since(1, preset(boolean, false)),
    includeDocumentation: since(3, preset(boolean, false)),
  }),
  response: struct({
    throttleTime,
    results: array(struct({ ...resultFields, configs: array(describedConfig) })),
  }),
};
