// ConsumerGroupHeartbeat, the group protocol of KIP-848. It is listed and always refused, because librdkafka waits
// silently for a broker that does not list it.
import { KafkaCode } from '../protocol/errors.ts';
import {
  int8,
  int16,
  int32,
  nullableString,
  preset,
  type Schema,
  struct,
  throttleTime,
} from '../protocol/schema.ts';
import { kafkaApi } from './api.ts';

const MESSAGE = 'sidelog does not support group.protocol=consumer: set group.protocol=classic';

/** Passes over the fields, which the refusal does not need. */
const unread: Schema<object> = { read: () => ({}), write: () => {} };

export const CONSUMER_GROUP_HEARTBEAT = kafkaApi({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  versions: [0, 1],
  flexibleSince: 0,
  request: unread,
  response: struct({
    throttleTime,
    error: int16,
    message: nullableString,
    memberId: preset(nullableString, null),
    memberEpoch: preset(int32, 0),
    heartbeatIntervalMs: preset(int32, 0),
    nullAssignment: preset(int8, -1),
  }),
  serve: ({ caller }) => ({ error: caller.refuse(KafkaCode.UNSUPPORTED_VERSION, MESSAGE), message: MESSAGE }),
});
