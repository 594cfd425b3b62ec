// Three real nodes that serve Kafka's clients, and the faults that the tests inject into them.
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect } from '../../../../src/client/client.ts';
import { metric } from '../../../kafka/support/server.ts';
import { type ClusterNode, TestCluster, transferLeader } from '../../../support/cluster.ts';
import { proxyTo, type TcpProxy } from '../../../support/proxy.ts';
import { run, until } from '../../../support/sidecar.ts';

export const TOPIC = 'orders';
/** The limit for every wait. It detects a client that is stuck, and is far above the expected times. */
export const WAIT_MS = 90_000;
/** The smallest allowed value, so that the server splits the larger batches of the producers. */
export const SMALL_BATCHES = ['--max-batch', '64KiB'];

export interface NodeOptions {
  /** Whether Kafka's clients connect through proxies, which `loseResponses` needs. */
  readonly hasProxies?: boolean;
  /** Whether the first node runs without `--kafka`. */
  readonly hasPlainNode?: boolean;
  /** Further flags for every node. */
  readonly args?: readonly string[];
  readonly topic?: string;
  readonly replication?: 1 | 3;
}

/**
 * Discards responses from now on. The returned function closes the connections that have lost one, lets later
 * responses pass, and returns the number of those connections.
 */
export function discardResponses(proxies: readonly TcpProxy[]): () => number {
  const affected = new Set<Socket>();
  for (const proxy of proxies) proxy.onResponse = (_chunk, { client }) => affected.add(client);
  return () => {
    for (const proxy of proxies) proxy.onResponse = null;
    for (const client of affected) client.destroy();
    return affected.size;
  };
}

export class KafkaNodes {
  readonly nodes: readonly ClusterNode[];
  /** A native client, which reaches every node directly. */
  client!: Client;
  readonly #cluster: TestCluster;
  readonly #topic: string;
  readonly #proxies = new Map<ClusterNode, TcpProxy>();
  readonly #plainNode: ClusterNode | null;

  private constructor(cluster: TestCluster, { hasPlainNode, topic = TOPIC }: NodeOptions) {
    this.#cluster = cluster;
    this.#topic = topic;
    this.nodes = cluster.nodes;
    this.#plainNode = hasPlainNode ? cluster.nodes[0]! : null;
  }

  /** Resolves when the topic has all its replicas. */
  static async start(options: NodeOptions = {}): Promise<KafkaNodes> {
    const cluster = await TestCluster.prepare(3, {
      args: () => [...SMALL_BATCHES, ...(options.args ?? [])],
    });
    const self = new KafkaNodes(cluster, options);
    try {
      await self.#setUp(options);
    } catch (error) {
      await self.close();
      throw error;
    }
    return self;
  }

  async #setUp({ hasProxies, replication }: NodeOptions): Promise<void> {
    if (hasProxies) for (const node of this.nodes) this.#proxies.set(node, await proxyTo(node.address));
    await Promise.all(this.nodes.map((node) => this.#start(node)));
    this.client = await connect({ address: this.#cluster.addresses, connectTimeoutMs: WAIT_MS });
    await this.client.logs.create(this.#topic, { replication });
    await this.#cluster.voters(this.#topic, replication ?? 3);
  }

  /** The addresses for Kafka's clients. */
  get brokers(): string[] {
    return this.nodes
      .filter((node) => node !== this.#plainNode)
      .map((node) => (this.#proxies.get(node) ?? node).address);
  }

  get proxies(): TcpProxy[] {
    return [...this.#proxies.values()];
  }

  leader(): Promise<ClusterNode> {
    return this.#cluster.leaderOf(this.#topic);
  }

  /** Returns the number of group members that each node knows. */
  memberCounts(): Promise<number[]> {
    return Promise.all(this.nodes.map(({ server }) => metric(server!, 'sidelog_kafka_members')));
  }

  /** Resolves with the node that coordinates the groups, once one of them has a member. */
  coordinator(): Promise<ClusterNode> {
    return until(
      async () => this.nodes[(await this.memberCounts()).findIndex((count) => count > 0)],
      WAIT_MS,
    );
  }

  async createTopic(name: string, partitions: number): Promise<void> {
    const args = ['log', 'create', name, '--partitions', `${partitions}`, '--to', this.nodes[0]!.address];
    const { code, stderr } = await run(args);
    if (code !== 0) throw new Error(stderr);
  }

  makeLeader({ name }: ClusterNode): Promise<void> {
    return transferLeader(this.client, this.#topic, name);
  }

  /** Ends the node, and restarts it when `whileDown` has finished. */
  async restart(
    node: ClusterNode,
    signal: NodeJS.Signals,
    whileDown?: () => Promise<unknown>,
  ): Promise<void> {
    await node.end(signal);
    await whileDown?.();
    await this.#start(node);
    await until(() => this.#seesAllReplicas(node), WAIT_MS);
  }

  async pause({ server }: ClusterNode, durationMs: number): Promise<void> {
    server!.child.kill('SIGSTOP');
    await delay(durationMs);
    server!.child.kill('SIGCONT');
  }

  /** Discards all responses during `work`. Returns the number of connections that have lost one. */
  async loseResponses(work: () => Promise<unknown>): Promise<number> {
    const stop = discardResponses(this.proxies);
    await work();
    return stop();
  }

  async close(): Promise<void> {
    for (const proxy of this.#proxies.values()) proxy.close();
    await this.client?.close();
  }

  #start(node: ClusterNode): Promise<unknown> {
    if (node === this.#plainNode) return node.start();
    const proxy = this.#proxies.get(node);
    return node.start(['--kafka', ...(proxy === undefined ? [] : ['--kafka-advertise', proxy.address])]);
  }

  async #seesAllReplicas(node: ClusterNode): Promise<boolean> {
    const response = await fetch(`http://${node.address}/cluster`);
    const { logs = [] } = await response.json();
    return logs.some(({ name, problem, copies }) => name === this.#topic && problem === '' && copies === 3);
  }
}
