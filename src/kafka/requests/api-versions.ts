// The table of the served requests, and ApiVersions, which lists them for clients.
import { KafkaCode } from '../../kafka-wire/errors.ts';
import { API_VERSIONS_LAYOUT } from '../../kafka-wire/messages.ts';
import { DESCRIBE_ACLS, LIST_PARTITION_REASSIGNMENTS } from './absent-features.ts';
import { type KafkaApi, kafkaApi } from './api.ts';
import { ALTER_CONFIGS, DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from './configs.ts';
import { CONSUMER_GROUP_DESCRIBE } from './consumer-group-describe.ts';
import { CONSUMER_GROUP_HEARTBEAT } from './consumer-group-heartbeat.ts';
import { FETCH } from './fetch.ts';
import { DELETE_GROUPS, DESCRIBE_GROUPS, LIST_GROUPS, OFFSET_DELETE } from './group-admin.ts';
import { LIST_OFFSETS } from './list-offsets.ts';
import { FIND_COORDINATOR, HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from './membership.ts';
import { DESCRIBE_CLUSTER, METADATA } from './metadata.ts';
import { OFFSET_COMMIT } from './offset-commit.ts';
import { OFFSET_FETCH } from './offset-fetch.ts';
import { INIT_PRODUCER_ID, PRODUCE } from './produce.ts';
import { ALTER_PARTITION_REASSIGNMENTS } from './reassignments.ts';
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from './sasl.ts';
import { DELETE_RECORDS, DESCRIBE_LOG_DIRS } from './storage.ts';
import { CREATE_PARTITIONS, CREATE_TOPICS, DELETE_TOPICS } from './topics.ts';

const VERSION_MAX = 4;

export const API_VERSIONS = kafkaApi({
  ...API_VERSIONS_LAYOUT,
  versions: [0, VERSION_MAX],
  serve: ({ version }): { error: number; apis: typeof LISTED } => ({
    error: version >= 0 && version <= VERSION_MAX ? KafkaCode.NONE : KafkaCode.UNSUPPORTED_VERSION,
    apis: LISTED,
  }),
});

const SERVED: readonly KafkaApi<unknown, unknown>[] = [
  PRODUCE,
  FETCH,
  LIST_OFFSETS,
  METADATA,
  OFFSET_COMMIT,
  OFFSET_FETCH,
  FIND_COORDINATOR,
  JOIN_GROUP,
  HEARTBEAT,
  LEAVE_GROUP,
  SYNC_GROUP,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
  SASL_HANDSHAKE,
  API_VERSIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
  DELETE_RECORDS,
  INIT_PRODUCER_ID,
  DESCRIBE_ACLS,
  DESCRIBE_CONFIGS,
  ALTER_CONFIGS,
  DESCRIBE_LOG_DIRS,
  SASL_AUTHENTICATE,
  CREATE_PARTITIONS,
  DELETE_GROUPS,
  INCREMENTAL_ALTER_CONFIGS,
  ALTER_PARTITION_REASSIGNMENTS,
  LIST_PARTITION_REASSIGNMENTS,
  OFFSET_DELETE,
  DESCRIBE_CLUSTER,
  CONSUMER_GROUP_HEARTBEAT,
  CONSUMER_GROUP_DESCRIBE,
];

export const APIS: ReadonlyMap<number, KafkaApi<unknown, unknown>> = new Map(
  SERVED.map((api) => [api.key, api]),
);

/** Like Kafka, this lists Produce from version 0, because librdkafka does not compress otherwise. */
const LISTED: readonly { key: number; first: number; last: number }[] = SERVED.map(({ key, versions }) => {
  return { key, first: key === PRODUCE.key ? 0 : versions[0], last: versions[1] };
});
