// DescribeAcls and ListPartitionReassignments. Tools send them while they describe a topic, and get the responses of a
// broker that has no authorizer and moves no partition.
import { KafkaCode } from '../../kafka-wire/errors.ts';
import {
  array,
  int8,
  int16,
  int32,
  nullableArray,
  nullableString,
  since,
  string,
  struct,
  throttleTime,
  topicsOf,
} from '../../kafka-wire/schema.ts';
import { kafkaApi } from './api.ts';

const resourceFields = { type: int8, name: nullableString, patternType: since(1, int8) };
const aclFields = { principal: nullableString, host: nullableString, operation: int8, permission: int8 };
const resultFields = { throttleTime, error: int16, message: nullableString };

export const DESCRIBE_ACLS = kafkaApi({
  key: 29,
  name: 'DescribeAcls',
  versions: [0, 3],
  flexibleSince: 2,
  request: struct({ ...resourceFields, ...aclFields }),
  response: struct({
    ...resultFields,
    resources: array(struct({ ...resourceFields, acls: array(struct(aclFields)) })),
  }),
  serve: () => ({
    error: KafkaCode.SECURITY_DISABLED,
    message: 'sidelog has no ACLs: its permissions come from --policy',
    resources: [],
  }),
});

export const LIST_PARTITION_REASSIGNMENTS = kafkaApi({
  key: 46,
  name: 'ListPartitionReassignments',
  versions: [0, 0],
  flexibleSince: 0,
  request: struct({
    timeoutMs: int32,
    topics: nullableArray(struct({ name: string, partitions: array(int32) })),
  }),
  response: struct({
    ...resultFields,
    topics: topicsOf(
      struct({ index: int32, replicas: array(int32), adding: array(int32), removing: array(int32) }),
    ),
  }),
  serve: () => ({ error: KafkaCode.NONE, message: null, topics: [] }),
});
