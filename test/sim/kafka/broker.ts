// Kafka's protocol in one simulated server process. It stands in for src/wiring/kafka.ts.
import { KafkaSession } from '../../../src/kafka/connection/session.ts';
import { KafkaFront } from '../../../src/kafka/front.ts';
import type { NodeService } from '../../../src/serve/service.ts';
import type { Connection } from '../../../src/tls/connection.ts';
import { ADMIN } from '../delivery/stage.ts';
import type { SimSocket } from '../net/stream.ts';
import type { SimProcess } from '../node/process.ts';
import type { SimNode } from '../node/sim-node.ts';

const TICK_US = 200_000;

type Listener = (socket: SimSocket, createSession: (host: Connection) => KafkaSession) => void;

export class Broker {
  readonly process: SimProcess;
  readonly front: KafkaFront;
  /** Whether new connections see the other brokers. */
  showsCluster = false;
  readonly #listener: Listener;

  /** Batches are split into parts of at most `partBytes`. */
  constructor(process: SimProcess, service: NodeService, partBytes: number, listener: Listener) {
    this.process = process;
    this.#listener = listener;
    this.front = new KafkaFront({
      service,
      maxBatch: partBytes,
      maxFrame: 0,
      ignoresPartitions: false,
      waitingReads: { count: 0, max: 1_000 },
      subscriptionsPerClientMax: Infinity,
      onRequest: () => {},
    });
    this.#tick();
  }

  accept(socket: SimSocket): void {
    const entry = {
      address: '',
      broker: { host: this.process.name, port: 8400 },
      mayReachCluster: this.showsCluster,
      identity: ADMIN,
      needsToken: false,
      authenticate: () => null,
      refusal: null,
    };
    this.#listener(socket, (host) => new KafkaSession(this.front, host, entry));
  }

  /** Describes what the front still holds. The result is empty if it holds nothing. */
  heldResources(): string[] {
    const { gates, memberCount, coordinator, connectionCount, options, pageCache } = this.front;
    const counts: [string, number][] = [
      ['connections', connectionCount],
      ['members', memberCount],
      ['bytes for groups', coordinator.bytes],
      ['bytes read ahead', pageCache.bytes],
      ['waiting reads', options.waitingReads.count],
    ];
    for (const [name, { budget, watched }] of Object.entries(gates))
      counts.push([`bytes for ${name}`, budget.bytes], [`watchers of ${name}`, watched.size]);
    return counts.flatMap(([what, count]) => (count === 0 ? [] : `${this.process.name}: ${count} ${what}`));
  }

  #tick(): void {
    this.front.tick(this.front.nowMs);
    this.process.later(TICK_US, () => this.#tick());
  }
}

/** Enables Kafka's protocol in the node's current process. */
export function startBroker(node: SimNode, partBytes: number): Broker {
  const broker = new Broker(node.process!, node.service!, partBytes, (socket, createSession) =>
    node.accept(socket, createSession),
  );
  broker.showsCluster = node.kafkaBroker !== null && node.node!.cluster !== null;
  return broker;
}
