// The only part of the Kafka interface that every node loads. A node without `--kafka` can lead a log to which
// another node's Kafka clients write, so it loads the leader's handlers when the first such request arrives.
import type { Handlers, NodeService } from '../serve/service.ts';
import { Reader } from '../wire/bytes.ts';
import { ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';

const KAFKA_OPS = [
  Op.KAFKA_TOPIC,
  Op.KAFKA_APPEND,
  Op.KAFKA_LEASE,
  Op.KAFKA_COMMIT,
  Op.KAFKA_GROUPS,
  Op.KAFKA_COORDINATE,
];

export function addKafkaOnDemand(service: NodeService): void {
  const handlers: Handlers = {};
  let loading: Promise<unknown> | null = null;
  for (const op of KAFKA_OPS) {
    handlers[op] = (_service, client, id, payload) => {
      const copy = new Reader(Buffer.from(payload.rest()));
      loading ??= import('./leader/handlers.ts').then(({ addKafkaHandlers }) => addKafkaHandlers(service));
      loading
        .then(() => service.request(client.session, op, id, copy))
        .catch((error: unknown) => {
          if (!(error instanceof ProtocolError)) throw error;
          client.refuse(id, op, error);
        });
    };
  }
  service.addHandlers(handlers);
}
