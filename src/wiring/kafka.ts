// Connects Kafka's protocol to the listener. It is loaded only with `--kafka`.
import type { Access } from '../access/access.ts';
import { addressingOf, isRemote, type NodeAddresses } from '../kafka/connection/addressing.ts';
import { KafkaSession } from '../kafka/connection/session.ts';
import { KafkaFront } from '../kafka/front.ts';
import { KERNEL_MEMORY } from '../kafka-wire/kernels/kernel.ts';
import type { NodeService } from '../serve/service.ts';
import type { Settings } from '../start/config.ts';
import type { Connection } from '../tls/connection.ts';
import type { Transport } from '../tls/transport.ts';
import { ErrorCode } from '../wire/errors.ts';
import type { WaitingReads } from '../wire/session/open-requests.ts';
import { needsTls } from './from-settings.ts';

const NEEDS_TLS = 'a client on another host must use TLS: set security.protocol to SSL or SASL_SSL';

export interface KafkaParts {
  readonly settings: Settings;
  readonly access: Access;
  readonly service: NodeService;
  readonly waitingReads: WaitingReads;
  onRequest(): void;
}

export class KafkaPort {
  readonly front: KafkaFront;
  readonly #parts: KafkaParts;
  readonly #addresses: NodeAddresses;
  #hasWarnedOfOneBroker = false;

  constructor(parts: KafkaParts) {
    const { settings, service, waitingReads, onRequest } = parts;
    const { listen, advertise, kafkaAdvertise, kafkaBrokers } = settings;
    const isBroker = kafkaBrokers === 'cluster' && service.parts.directory.cluster !== null;
    const brokerHost = isBroker ? (kafkaAdvertise ?? advertise ?? listen).host : null;
    this.#parts = parts;
    this.#addresses = { listen, kafkaAdvertise, brokerHost };
    this.front = new KafkaFront({
      service,
      maxBatch: settings.maxBatch,
      maxFrame: settings.maxFrame,
      defaultPartitions: settings.kafkaPartitions,
      ignoresPartitions: settings.kafkaIgnorePartitions,
      growsTopics: settings.kafkaGrowTopics,
      assignor: settings.kafkaAssignor,
      waitingReads,
      subscriptionsPerClientMax: settings.clientSubscriptions ?? Infinity,
      awaitsCommits: (settings.drain ?? 0) > 0,
      onRequest,
    });
    service.parts.context.memoryBudget.addHolder('kafka', KERNEL_MEMORY);
  }

  /** `refuse` is the code with which the node refuses new connections now, or 0. */
  createSession(host: Connection, transport: Transport, refuse: ErrorCode | 0): KafkaSession {
    const { settings, access } = this.#parts;
    const { identity, authRequired, authenticate, refusal } = access.enter(host, transport);
    const session = new KafkaSession(this.front, host, {
      address: host.peer,
      ...addressingOf(this.#addresses, host),
      identity,
      needsToken: authRequired,
      authenticate: (token) => authenticate('token', token),
      refusal: needsTls(settings, transport) ? NEEDS_TLS : (refusal?.message ?? null),
    });
    // Kafka's clients retry after a closed connection, at another address if they have one.
    if (refuse !== 0) session.goAway(ErrorCode.SHUTTING_DOWN, '');
    else this.#warnOfOneBroker(host.peer);
    return session;
  }

  #warnOfOneBroker(peer: string): void {
    const { settings, service } = this.#parts;
    const { directory, context } = service.parts;
    if (this.#hasWarnedOfOneBroker || settings.kafkaBrokers === 'cluster' || !isRemote(peer)) return;
    if (directory.cluster === null || directory.cluster.describe().nodes.length < 2) return;
    this.#hasWarnedOfOneBroker = true;
    context.logEvent('warn', 'kafka client sees one broker', { peer });
  }
}
