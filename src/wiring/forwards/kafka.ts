// Builds the upstream of a forward to Kafka. Only a node with such a forward loads this file and its imports.
import type { TlsOptions } from '../../client/types.ts';
import { kafkaUpstream } from '../../features/forwards/kafka-target/upstream.ts';
import { KafkaCluster } from '../../features/forwards/targets/kafka/cluster.ts';
import type { Upstream } from '../../features/forwards/upstream.ts';
import { saslLoginOf } from '../../start/forwards/credentials.ts';
import type { ForwardOptions } from '../../start/forwards/options.ts';
import type { KafkaTarget } from '../../start/forwards/target.ts';

/** Throws RangeError if the password file is invalid. */
export function kafkaClusterOf(
  options: ForwardOptions,
  { addresses, topic }: KafkaTarget,
  tls: () => TlsOptions,
): KafkaCluster {
  const { timeoutMs, allowsPlaintext, usesTls, isCompressed } = options;
  const areConfigsOptional = options.settings.kafka!.keepsTimes;
  const secrets = { tls: usesTls ? tls : null, login: saslLoginOf(options) };
  return new KafkaCluster({
    addresses,
    topic,
    timeoutMs,
    allowsPlaintext,
    isCompressed,
    areConfigsOptional,
    ...secrets,
  });
}

export function buildKafkaUpstream(
  options: ForwardOptions,
  target: KafkaTarget,
  tls: () => TlsOptions,
): Upstream {
  return kafkaUpstream(kafkaClusterOf(options, target, tls));
}
