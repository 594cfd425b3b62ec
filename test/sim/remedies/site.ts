// One node or a cluster, and a hub that is never damaged. A site has its own simulated time, so two sites can continue
// from the same disks at the same moment.
import type { LogReplica } from '../../../src/replica/replica.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import type { SimMedia } from '../../support/sim-media.ts';
import { Cluster } from '../cluster.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { ADMIN, Stage } from '../delivery/stage.ts';
import { SimNode, type SimNodeEvents, type SimNodeOptions } from '../node/sim-node.ts';
import { NETWORK, NODE, replicaOn } from '../story.ts';
import { Engines } from './engines.ts';
import type { Workload } from './workload.ts';

const PATIENCE_MS = 45_000;
const POLL_MS = 250;

export type Ending = 'shutdown' | 'kill' | 'power cut';

/** The disks of the hub and of each node at one moment. */
export interface SiteImage {
  readonly nowUs: number;
  readonly disks: readonly SimMedia[];
}

/** Sends requests to one node, and retries the errors that are marked as retriable. */
export class Client {
  readonly #stage: Stage;
  readonly node: SimNode;
  #connection: { readonly incarnation: number; readonly app: App } | null = null;

  constructor(stage: Stage, node: SimNode) {
    this.#stage = stage;
    this.node = node;
  }

  async call<T>(request: (logs: Logs) => Promise<T>): Promise<T> {
    const stage = this.#stage;
    for (const deadlineMs = stage.nowMs + PATIENCE_MS; ; await stage.sleep(POLL_MS)) {
      const logs = this.node.service!.open(ADMIN);
      stage.counters.operations++;
      try {
        return await request(logs);
      } catch (error) {
        stage.say(`a request fails: ${error}`);
        if (!(error instanceof ProtocolError && error.retriable) || stage.nowMs > deadlineMs) throw error;
      } finally {
        logs.end();
      }
    }
  }

  invoke<Fields, Response>(
    operation: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<Response> {
    return this.call((logs) => logs.invoke(operation, fields));
  }

  /** Like `invoke`, but over a connection, for the ops that the typed service lacks. */
  send<Fields, Response>(
    { op, request, response }: Operation<Fields, Response>,
    fields: NoInfer<Fields>,
  ): Promise<Response> {
    return this.call(async () => {
      const outcome = await this.#connect().call(op, request, fields, response);
      if (!outcome.ok) throw outcome.error;
      return outcome.value;
    });
  }

  #connect(): App {
    const { incarnation } = this.node;
    if (this.#connection?.incarnation !== incarnation) {
      this.#connection?.app.link.close();
      this.#connection = { incarnation, app: new App(this.#stage, 'app', [this.node]) };
    }
    return this.#connection.app;
  }
}

export class RemedySite extends Stage {
  readonly cluster: Cluster;
  readonly client: Client;
  readonly hub: Client;
  /** The values that workers and endpoints have received at this site. */
  readonly deliveries: string[] = [];
  isHubReachable = true;
  readonly engines = new Map<SimNode, Engines>();
  readonly workloads: readonly Workload[];
  readonly #settled = new Set<SimNode>();

  constructor(
    seed: number,
    nodeCount: number,
    workloads: readonly Workload[],
    lines: ((line: string) => void) | null,
  ) {
    super(seed, lines, { ...NETWORK });
    this.workloads = workloads;
    const { network, nodes, prng, scheduler, trace } = this;
    const options: SimNodeOptions = { ...NODE, config: { ...NODE.config, cacheBytes: 0 } };
    const peers = { network, nodes, messages: null, sent: () => {}, expectOf: () => nodeCount };
    const create = (name: string, hasPeers: boolean): SimNode =>
      new SimNode(name, scheduler, trace, prng.fork(), options, this.#events(), hasPeers ? peers : null);
    for (let i = 1; i <= nodeCount; i++) nodes.push(create(`n${i}`, nodeCount > 1));
    this.cluster = new Cluster(this, prng.fork());
    this.client = new Client(this, nodes[0]!);
    this.hub = new Client(this, create('hub', false));
  }

  get isCluster(): boolean {
    return this.nodes.length > 1;
  }

  get #machines(): SimNode[] {
    const needsHub = this.workloads.some(({ forwardOn, mirrorOn }) => forwardOn ?? mirrorOn);
    return needsHub ? [this.hub.node, ...this.nodes] : this.nodes;
  }

  image(): SiteImage {
    return { nowUs: this.scheduler.nowUs, disks: this.#machines.map(({ disk }) => disk.media.copy()) };
  }

  mount({ nowUs, disks }: SiteImage): void {
    this.scheduler.nowUs = nowUs;
    for (const [i, node] of this.#machines.entries()) node.mount(disks[i]!);
  }

  async start(): Promise<void> {
    for (const node of this.#machines) node.start();
    await this.until('every node starts', () => this.#machines.every((node) => this.#settled.has(node)));
  }

  async stop(ending: Ending): Promise<void> {
    for (const node of this.nodes) {
      if (ending === 'shutdown') node.stop();
      else node.crash(ending === 'kill' ? { mode: 'process', keep: 'all' } : { keep: 'none' });
    }
    await this.until('every node stops', () => this.nodes.every(({ process }) => process === null));
  }

  async until(expectation: string | (() => string), holds: () => boolean | Promise<boolean>): Promise<void> {
    const describe = (): string => (typeof expectation === 'string' ? expectation : expectation());
    for (const deadlineMs = this.nowMs + PATIENCE_MS; !(await holds()); await this.sleep(POLL_MS)) {
      demand(this.nowMs < deadlineMs, 'stuck', () => `expected that ${describe()}`);
    }
  }

  /** Returns the names of the logs on the first node, including hidden ones. */
  logNames(): string[] {
    return [...this.client.node.node!.replicas.slots()].map(({ name }) => name);
  }

  replicasOf(log: string): LogReplica[] {
    return this.nodes.flatMap((node) => replicaOn(node, log) ?? []);
  }

  #events(): SimNodeEvents {
    return {
      up: (node) => node !== this.hub.node && this.engines.set(node, new Engines(this, node, this.workloads)),
      settled: (node) => {
        this.#settled.add(node);
        this.engines.get(node)?.begin();
      },
      closing: (node) => this.engines.get(node)?.stop(),
      down: (node) => this.#settled.delete(node),
      crashed: (_node, error) => this.failed(error),
      logged: () => {},
      operation: () => {},
    };
  }
}
