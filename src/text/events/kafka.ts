// Log events about Kafka's clients.
import type { EventTable } from './declaration.ts';

export const KAFKA_EVENTS: EventTable = {
  'kafka is off': {
    message: "The server closed a connection that began like Kafka's protocol, which needs --kafka.",
  },
  'kafka request refused': {
    message: "The server refused a Kafka client's request, and logs this reason only once.",
    effect: 'the client got an error, or its connection was closed; other clients are not affected',
    remedy: 'follow the reason; docs/guides/kafka.md lists what does not work',
  },
  'kafka clients sent away': {
    message:
      'This node cannot reach a majority of its cluster, so it closes each Kafka connection that needs the other nodes.',
    effect: 'those clients move to another node; writes continue in logs whose only replica is on this node',
    remedy: 'check the other nodes and the network between them',
  },
  'kafka client sees one broker': {
    message:
      'A Kafka client has connected from another host, and this cluster node lists only itself as a broker.',
    effect: 'writes continue, but such a client may stall when this node fails; this is logged only once',
    remedy: 'if the clients can reach every node, remove --kafka-brokers self on all nodes',
  },
  'kafka topic is not forwarded': {
    message:
      'A Kafka client has created a topic that has no forward, on a server that forwards other topics to Kafka.',
    effect: 'its records stay on this server, and do not reach Kafka; writes continue',
    remedy: 'add a --forward for this log, or correct the name of the topic in the app',
  },
  'kafka config ignored': {
    message: 'A Kafka client has set a topic config that has no effect here.',
    effect: 'the topic works without this config, and DescribeConfigs shows the real values',
    remedy: 'for max.message.bytes, check that --max-batch admits your largest record',
  },
  'kafka consumer behind compaction': {
    message:
      "A Kafka consumer continues from an offset that is below its topic's start, or below an expired tombstone.",
    effect: 'the consumer gets every current value, but may have missed tombstones; writes continue',
    remedy: "rebuild the consumer's state if it must forget deleted keys, and raise delete.retention.ms",
  },
  'kafka consumer skipped lost records': {
    message: 'A Kafka consumer continues after records whose loss an operator has accepted.',
    effect: 'the consumer gets no error, and never receives those records; writes continue',
    remedy: 'produce those records again if you have a copy',
  },
  'kafka offset out of range': {
    message: 'A Kafka consumer asked for an offset that the log does not have.',
    effect: 'the consumer follows its auto.offset.reset, and by default skips to the end; writes continue',
    remedy:
      "check what the consumer has missed; set auto.offset.reset to none, or raise the log's retention; " +
      'on a compacted log, clear its state and read from the beginning',
  },
};
