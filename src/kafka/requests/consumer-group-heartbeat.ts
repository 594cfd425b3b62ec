// ConsumerGroupHeartbeat, the group protocol of KIP-848. It is listed and always refused, because librdkafka waits
// silently for a broker that does not list it.
import { KafkaCode } from '../protocol/errors.ts';
import { int8, int16, int32, preset, type Schema, struct, throttleTime } from '../protocol/schema.ts';
import { kafkaApi } from './api.ts';

const MESSAGE = 'sidelog does not support group.protocol=consumer: set group.protocol=classic';

/** A string in the flexible encoding, which this request always uses. It must have fewer than 127 bytes. */
const shortCompactString: Schema<string> = {
  read: (r) => r.take(int8.read(r) - 1).toString(),
  write(w, text) {
    w.u8(text.length + 1);
    w.raw(Buffer.from(text));
  },
};
const noTaggedFields = preset(int8, 0);

export const CONSUMER_GROUP_HEARTBEAT = kafkaApi({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  versions: [0, 1],
  request: struct({}),
  response: struct({
    headerTags: noTaggedFields,
    throttleTime,
    error: int16,
    message: shortCompactString,
    nullMemberId: preset(int8, 0),
    memberEpoch: preset(int32, 0),
    heartbeatIntervalMs: preset(int32, 0),
    nullAssignment: preset(int8, -1),
    tags: noTaggedFields,
  }),
  serve: ({ caller }) => ({ error: caller.refuse(KafkaCode.UNSUPPORTED_VERSION, MESSAGE), message: MESSAGE }),
});
