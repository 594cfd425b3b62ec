// Three simulated nodes with `--kafka`, to which only the events of a test happen.
import type { LogReplica } from '../../../src/replica/replica.ts';
import type { KafkaApi } from '../../../src/kafka/requests/api.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import { DEFAULT_SETTINGS, type Logs, type NewSettings } from '../../../src/wire/session/logs.ts';
import { ADMIN } from '../delivery/stage.ts';
import type { SimNode, SimNodeOptions } from '../node/sim-node.ts';
import { replicaOn, Story } from '../story.ts';
import { type Broker, startBroker } from './broker.ts';
import { KafkaConnection } from './connection.ts';

/** The size at which the nodes split batches. */
export const PART_BYTES = 1_000;

export class KafkaStory extends Story {
  readonly #brokers = new Map<SimNode, Broker>();
  #logCount = 0;

  constructor(config: Partial<SimNodeOptions['config']> = {}, nodeCount: 1 | 3 | 5 = 3) {
    super(nodeCount, config, { isSingle: nodeCount === 1 });
  }

  /** No client can name the coordinator's log, so this asks its replica. */
  async moveCoordinator(to: SimNode): Promise<void> {
    const { replicaId } = replicaOn(to, KAFKA_GROUPS_LOG)!.descriptor;
    this.leadingReplica(KAFKA_GROUPS_LOG).group.transferLeadership(replicaId);
    await this.until(() => this.leaderOf(KAFKA_GROUPS_LOG) === to);
  }

  /** Creates a log with a new name, and resolves with the name once the log has a leader. */
  async newLog(settings: Partial<NewSettings> = {}): Promise<string> {
    const log = `log-${++this.#logCount}`;
    await this.use(this.nodes[0]!, (logs) => logs.create(log, { ...DEFAULT_SETTINGS, ...settings }));
    await this.until(() => this.nodes.every(({ node }) => node!.directory.find(log) !== null));
    await this.until(() => this.cluster.unfinished() === '' && this.leaderOf(log) !== undefined);
    return log;
  }

  leadingReplica(log: string): LogReplica {
    return replicaOn(this.leaderOf(log)!, log)!;
  }

  /** Returns the two nodes that do not lead the log. */
  followersOf(log: string): [SimNode, SimNode] {
    return this.nodes.filter((node) => node !== this.leaderOf(log)) as [SimNode, SimNode];
  }

  /** Calls the typed service of a node. */
  async use<T>(node: SimNode, work: (logs: Logs) => Promise<T>): Promise<T> {
    const logs = node.service!.open(ADMIN);
    return this.finish(work(logs)).finally(() => logs.end());
  }

  dial(node: SimNode): KafkaConnection {
    if (this.#brokers.get(node)?.process !== node.process)
      this.#brokers.set(node, startBroker(node, PART_BYTES));
    return new KafkaConnection(this, 'app', this.#brokers.get(node)!);
  }

  /** The node must have been dialed. */
  frontOf(node: SimNode): Broker['front'] {
    return this.#brokers.get(node)!.front;
  }

  /** Sends one request on a new connection. */
  async ask<Request, Response>(
    node: SimNode,
    api: KafkaApi<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response> {
    const connection = this.dial(node);
    const response = await this.finish(connection.call(api, request));
    connection.abandon();
    if (response === null) throw new Error(`${node.name} has closed the connection during ${api.name}`);
    return response;
  }
}
