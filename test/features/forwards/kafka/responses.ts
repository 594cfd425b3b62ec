// Valid responses of a broker with one topic, which tests change and encode.
import type { Call } from '../../../../src/features/forwards/targets/kafka/frames.ts';
import { int32, MessageWriter } from '../../../../src/kafka-wire/schema.ts';

export const TOPIC = 'orders';

const config = (name: string, value: string) => ({
  name,
  value,
  isReadOnly: false,
  isDefault: false,
  source: 1,
});

export const RESPONSES = {
  ApiVersions: { error: 0, apis: [0, 3, 17, 22, 32, 36].map((key) => ({ key, first: 0, last: 12 })) },
  SaslHandshake: { error: 0, mechanisms: ['PLAIN', 'SCRAM-SHA-256'] },
  SaslAuthenticate: { error: 0, message: null, challenge: Buffer.from('r=nonce-more,s=c2FsdA==,i=4096') },
  Metadata: {
    brokers: [{ id: 1, host: '127.0.0.1', port: 9092 }],
    clusterId: 'first',
    controllerId: 1,
    topics: [
      {
        error: 0,
        name: TOPIC,
        id: '01'.repeat(16),
        partitions: [{ index: 0, leader: 1, replicas: [1], inSyncReplicas: [1] }],
      },
    ],
  },
  DescribeConfigs: {
    results: [
      {
        error: 0,
        message: null,
        type: 2,
        name: TOPIC,
        configs: [
          config('retention.ms', '604800000'),
          config('message.timestamp.after.max.ms', '9223372036854775807'),
        ],
      },
    ],
  },
  InitProducerId: { error: 0, producerId: '7fffffffffffff01', epoch: 0 },
  Produce: {
    topics: [{ name: TOPIC, partitions: [{ index: 0, error: 0, offset: 0, logStart: 0, message: null }] }],
  },
};

export function encodeResponse(
  { layout, version, correlationId }: Call<unknown, unknown>,
  response: unknown,
): Buffer {
  const w = new MessageWriter(version);
  int32.write(w, 0);
  int32.write(w, correlationId);
  w.isFlexible = version >= (layout.flexibleSince ?? Infinity);
  w.endTaggedFields();
  layout.response.write(w, response);
  w.patchU32(0, w.size - 4);
  return Buffer.concat(w.chunks());
}
