// The requests that a forward sends to Kafka, and the checks of their responses. Pure.
//
// Invariant: a response is untrusted. These functions throw an Error that says what is wrong with it, and report a batch
// as acknowledged only if the response names its topic and partition once, without an error.
import { KafkaCode } from '../../../../kafka-wire/errors.ts';
import {
  DESCRIBE_CONFIGS_LAYOUT,
  initProducerIdLayout,
  METADATA_LAYOUT,
  PRODUCE_LAYOUT,
} from '../../../../kafka-wire/messages.ts';
import { NO_UUID, type Schema, type ValueOf } from '../../../../kafka-wire/schema.ts';
import type { Destination, ProducerId } from '../../../../replica/modules/forwards/kafka-rounds.ts';
import type { Address } from '../../../../text/units.ts';
import type { BatchResponse } from '../../kafka-target/client.ts';
import { explainCode, nameOfCode } from '../../kafka-target/responses.ts';
import { oneLine, RETRY_AFTER_MS_MAX } from '../../retries.ts';

const PRODUCER_ID_SIZE = 8;
const CLUSTER_ID_LENGTH_MAX = 255;
const HOST = /^[\w.:-]{1,253}$/;
/** After any other error a broker may still return the configs, so a forward must not assume the defaults. */
const FINAL_CONFIG_ERRORS: readonly number[] = [
  KafkaCode.TOPIC_AUTHORIZATION_FAILED,
  KafkaCode.CLUSTER_AUTHORIZATION_FAILED,
  KafkaCode.UNSUPPORTED_VERSION,
  KafkaCode.INVALID_REQUEST,
];

const hexInt64: Schema<string> = {
  read: (r) => r.take(PRODUCER_ID_SIZE).toString('hex'),
  write: (w, id) => w.raw(Buffer.from(id, 'hex')),
};

/** Before version 4, a request for a missing topic would create it. */
export const METADATA = { ...METADATA_LAYOUT, versions: [4, 12] } as const;
export const DESCRIBE_CONFIGS = { ...DESCRIBE_CONFIGS_LAYOUT, versions: [0, 4] } as const;
export const INIT_PRODUCER_ID = { ...initProducerIdLayout(hexInt64), versions: [0, 4] } as const;
export const PRODUCE = { ...PRODUCE_LAYOUT, versions: [3, 9] } as const;

export interface TopicMetadata {
  readonly destination: Destination;
  /** The advertised address of each partition's leader, or null if it has none. */
  readonly leaders: readonly (Address | null)[];
}

/** `defaultClusterId` stands for a cluster that reports no id. */
export function readMetadata(
  response: ValueOf<typeof METADATA.response>,
  topic: string,
  defaultClusterId: string,
): TopicMetadata {
  const found = response.topics.find(({ name }) => name === topic);
  if (found === undefined) throw new Error(`the broker did not describe the topic ${topic}`);
  if (found.error !== KafkaCode.NONE)
    throw new Error(explainCode(found.error, `a request for the topic ${topic}`));
  const clusterId = response.clusterId || defaultClusterId;
  if (clusterId.length > CLUSTER_ID_LENGTH_MAX)
    throw new Error(`a cluster id must have at most ${CLUSTER_ID_LENGTH_MAX} characters`);
  const brokers = new Map<number, Address>();
  for (const { id, host, port } of response.brokers) {
    if (id >= 0 && HOST.test(host) && port >= 1 && port <= 65_535) brokers.set(id, { host, port });
  }
  const partitions = found.partitions.toSorted((a, b) => a.index! - b.index!);
  if (partitions.length === 0 || partitions.some(({ index }, at) => index !== at))
    throw new Error(`the broker's list of the partitions of ${topic} is incomplete`);
  const leaders = partitions.map(({ leader }) => brokers.get(leader) ?? null);
  return { destination: { clusterId, topic, topicId: found.id ?? NO_UUID }, leaders };
}

/** Returns null if the cluster does not let this client read the configs. */
export function readConfigs(
  { results }: ValueOf<typeof DESCRIBE_CONFIGS.response>,
  topic: string,
  isOptional = false,
): Map<string, string> | null {
  const found = results.find(({ name }) => name === topic);
  if (found?.error === KafkaCode.NONE)
    return new Map(found.configs.flatMap(({ name, value }) => (value === null ? [] : [[name, value]])));
  if (isOptional || (found !== undefined && FINAL_CONFIG_ERRORS.includes(found.error))) return null;
  const reason = found === undefined ? 'the response omits the topic' : nameOfCode(found.error);
  throw new Error(
    `the configs of ${topic} cannot be read (${reason}). If the service never returns them, set the forward's keepTimes`,
  );
}

export function readProducerId({
  error,
  producerId: id,
  epoch,
}: ValueOf<typeof INIT_PRODUCER_ID.response>): ProducerId {
  if (error !== KafkaCode.NONE) throw new Error(explainCode(error, 'a request for a producer id'));
  // A negative id would turn idempotence off.
  if (id[0]! >= '8' || epoch < 0)
    throw new Error(explainCode(KafkaCode.UNSUPPORTED_VERSION, 'a request for a producer id'));
  return { id, epoch };
}

/** Returns the response for each of the partitions, in their order. */
export function readProduced(
  response: ValueOf<typeof PRODUCE.response>,
  topic: string,
  partitions: readonly number[],
): BatchResponse[] {
  const results = response.topics.flatMap(({ name, partitions }) => (name === topic ? partitions : []));
  const byIndex = new Map(results.map((result) => [result.index, result]));
  if (results.length !== partitions.length || !partitions.every((partition) => byIndex.has(partition)))
    throw new Error('the broker responded for other partitions than those in the request');
  const throttleMs = Math.min(RETRY_AFTER_MS_MAX, Math.max(0, response.throttleTime ?? 0));
  return partitions.map((partition) => {
    const { error: code, message, recordErrors } = byIndex.get(partition)!;
    return { kind: 'response', code, text: oneLine(recordErrors?.[0]?.message ?? message ?? ''), throttleMs };
  });
}
