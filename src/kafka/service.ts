// The only part of the Kafka interface that every node loads. A node without `--kafka` can lead a log to which
// another node's Kafka clients write, so it loads the leader's handlers when the first such request arrives.
import { LogRequest } from '../serve/request.ts';
import type { Handlers, NodeService } from '../serve/service.ts';
import { Reader } from '../wire/bytes.ts';
import { ProtocolError } from '../wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../wire/hidden-logs.ts';
import type { ResponseOf } from '../wire/operation.ts';
import { LIST_CONSUMERS, type UnreadRecords } from '../wire/operations/consumers.ts';
import { Op } from '../wire/ops.ts';

const KAFKA_OPS = [
  Op.KAFKA_TOPIC,
  Op.KAFKA_READ,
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
  handlers[Op.LIST_CONSUMERS] = (_service, client, id, payload) => {
    const request = new LogRequest({ service, client, id, payload }, LIST_CONSUMERS);
    const { log } = request.fields;
    if (request.allow(log)) request.respond(listConsumers(service, client.session.identity.name, log));
  };
  service.addHandlers(handlers);
}

async function listConsumers(
  service: NodeService,
  identity: string,
  topic: string,
): Promise<ResponseOf<typeof LIST_CONSUMERS>> {
  if (service.find(KAFKA_GROUPS_LOG, null) === null) return { groups: [], mayListCommits: 0 };
  const { findReaders } = await import('./coordinator/readers.ts');
  return findReaders(service, identity, topic);
}

/** For the metrics. `startTimeout` returns a promise that ends the wait for the coordinator. */
export async function listUnreadRecords(
  service: NodeService,
  startTimeout: () => Promise<unknown>,
): Promise<UnreadRecords[]> {
  if (service.find(KAFKA_GROUPS_LOG, null) === null) return [];
  const { findUnreadRecords } = await import('./lag/unread.ts');
  return findUnreadRecords(service, startTimeout());
}

/** For the dashboard. It also lists the consumers of other interfaces, and only partitions that have records. */
export async function listAllUnreadRecords(
  service: NodeService,
  startTimeout: () => Promise<unknown>,
): Promise<UnreadRecords[]> {
  const { findAllUnreadRecords } = await import('./lag/unread.ts');
  return findAllUnreadRecords(service, startTimeout());
}
