// Makes a client of Kafka the upstream of a forward.
import type { KafkaUpstream } from '../upstream.ts';
import type { KafkaClient } from './client.ts';
import { KafkaSender } from './kafka-sender.ts';
import { KafkaLetterSender } from './letter-sender.ts';
import { KafkaSession } from './session.ts';
import { RoundSizing } from './sizing.ts';

export function kafkaUpstream(client: KafkaClient): KafkaUpstream {
  return {
    kind: 'kafka',
    createDriver(parts, ports) {
      const session = new KafkaSession(parts, ports, client);
      const forwardCount = ports.configured.filter(({ kafka }) => kafka !== undefined).length;
      const sizing = new RoundSizing(session.settings.timeoutMs, forwardCount);
      const sender = new KafkaSender(parts, session, sizing);
      return { sender, letterSender: new KafkaLetterSender(session), begin: (row) => sender.begin(row) };
    },
    close: () => client.close(),
  };
}
