// Simulated nodes to which only happens what a test says. They talk over the connections that ship, minutes pass in a moment,
// and each run is the same. For what worlds of random faults are too short for, or meet too seldom.
import type { Cluster as NodeCluster } from '../../src/node/cluster/cluster.ts';
import type { LogReplica } from '../../src/replica/replica.ts';
import { endOf } from '../../src/serve/relay/far-fetch.ts';
import type { Reader } from '../../src/wire/bytes.ts';
import type { Layout } from '../../src/wire/layout.ts';
import { NONE } from '../../src/wire/limits.ts';
import {
  createLogRequest, createLogResponse, fetchRequest, fetchResponse, produceRequest, produceResponse, transferLeaderRequest, transferLeaderResponse,
} from '../../src/wire/messages.ts';
import type { CreateLogRequest } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { records, valuesOf } from '../replica/support.ts';
import { Prng } from '../support/prng.ts';
import { ClientLink } from './clients/link.ts';
import type { Outcome } from './clients/link.ts';
import { Cluster } from './cluster.ts';
import { Scheduler } from './core/scheduler.ts';
import { Trace } from './core/trace.ts';
import { Counters } from './counters.ts';
import { Network } from './net/network.ts';
import { SimNode } from './node/sim-node.ts';
import type { SimNodeOptions } from './node/sim-node.ts';

const SECOND_US = 1_000_000;
export const NETWORK = { delayMinUs: 100, delayMaxUs: 500, delayRareUs: 0, splitChance: 0, windowBytes: 1 << 20, lossChance: 0, repeatChance: 0, reorderChance: 0 };
export const NODE: SimNodeOptions = {
  pace: { syncMinUs: 500, syncMaxUs: 2000, syncRareChance: 0, syncRareUs: 0 },
  mapBackend: 'heap', diskBytes: Number.MAX_SAFE_INTEGER, turnMaxUs: 50, idleMs: 60_000,
  config: {
    maxBatchBytes: 65_536, segmentBytes: 1 << 20, logsMax: 100, memoryLimitBytes: 1 << 24, trashKeepMs: 86_400_000, reserveBytes: 0, syncsMax: 4, ballastBytes: 65_536,
  },
};

export class Story {
  readonly #prng = new Prng(Number(process.env['SEED'] ?? 1));
  readonly scheduler = new Scheduler();
  readonly trace = new Trace(() => this.scheduler.nowUs, null);
  readonly network = new Network(this.scheduler, this.#prng.fork(), { ...NETWORK });
  readonly counters = new Counters();
  readonly nodes: SimNode[] = [];
  readonly cluster = new Cluster(this, this.#prng.fork());

  /** Nodes that are not started yet. The first three found the cluster. */
  constructor(count: number, config: Partial<SimNodeOptions['config']> = {}, { hasGossip = false, isSingle = false } = {}) {
    const { network, nodes, scheduler, trace } = this;
    const nothing = (): void => {};
    const events = { up: nothing, down: nothing, logged: nothing, operation: nothing, crashed: (_node: SimNode, error: unknown) => this.failed(error) };
    const peers = { network, nodes, messages: null, hasGossip, sent: nothing, expectOf: (node: SimNode) => (nodes.indexOf(node) < 3 ? 3 : 0) };
    for (let i = 1; i <= count; i++) nodes.push(new SimNode(`n${i}`, scheduler, trace, this.#prng.fork(), { ...NODE, config: { ...NODE.config, ...config } }, events, isSingle ? null : peers));
  }

  failed(error: unknown): void {
    throw error;
  }

  /** Starts all that do not run, and resolves when every log has its copies. */
  async start(): Promise<this> {
    for (const node of this.nodes) node.start();
    await this.pass(3);
    await this.until(() => this.cluster.unfinished() === '');
    return this;
  }

  pass(seconds: number): Promise<void> {
    return this.scheduler.run(this.scheduler.nowUs + seconds * SECOND_US, () => false);
  }

  /** Rejects when it does not hold within so many simulated seconds. */
  async until(holds: () => boolean, seconds = 60): Promise<void> {
    await this.scheduler.run(this.scheduler.nowUs + seconds * SECOND_US, holds);
    if (!holds()) throw new Error(`did not come true in ${seconds} s: ${holds.toString()}; ${this.cluster.unfinished()}`);
  }

  /** Lets time pass until `work` has ended. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isOver = false;
    void work.catch(() => {}).then(() => (isOver = true));
    await this.until(() => isOver);
    return work;
  }

  leaderOf(log: string): SimNode | undefined {
    return this.cluster.leader(this.cluster.catalog!.named(log)!)?.node;
  }

  /** Until `network.heal()`. */
  cutOff(...nodes: SimNode[]): void {
    this.network.partition(nodes.map(({ name }) => name), this.nodes.filter((node) => !nodes.includes(node)).map(({ name }) => name), 'both');
  }

  async connect(node: SimNode): Promise<ClientLink> {
    const link = new ClientLink(this, 'app', this.#prng.fork(), () => [node], { ready: () => {}, lost: () => {} });
    await this.until(() => link.ready);
    return link;
  }

  /** One request of a new client of that node. Rejects with the ProtocolError that is its answer. */
  async call<Q, A>(node: SimNode, op: Op, request: Layout<Q>, value: Q, answer: { read(r: Reader): A }): Promise<A> {
    const link = await this.connect(node);
    const outcome = await this.finish(new Promise<Outcome<A>>((done) => link.deliver(() => link.call(op, request, value, answer, done))));
    link.close();
    if (!outcome.ok) throw outcome.error;
    return outcome.value;
  }

  create(node: SimNode, log: string, settings: Partial<CreateLogRequest> = {}) {
    const request = { log, durability: 1, replication: 0, intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 0, ...settings } as const;
    return this.call(node, Op.CREATE_LOG, createLogRequest, request, createLogResponse);
  }

  produce(node: SimNode, log: string, value: string) {
    return this.call(node, Op.PRODUCE, produceRequest, { log, flags: 0, timeoutMs: 0, expectedOffset: NONE, fence: 0, batch: records(value) }, produceResponse);
  }

  /** All records, as `offset:value`. */
  async read(node: SimNode, log: string): Promise<string[]> {
    const values: string[] = [];
    for (let from: From = From.EARLIEST, value = 0; ; from = From.OFFSET) {
      const request = { log, from, flags: 0, value, positionName: '', minBytes: 0, maxBytes: 1 << 20, maxWaitMs: 0 };
      const found = await this.call(node, Op.FETCH, fetchRequest, request, fetchResponse);
      values.push(...valuesOf(found.batches));
      value = endOf(found);
      if (value >= found.committedEnd) return values;
    }
  }

  /** As an operator does it. */
  async transfer(log: string, to: SimNode): Promise<void> {
    await this.until(() => this.leaderOf(log) !== undefined);
    await this.call(this.leaderOf(log)!, Op.TRANSFER_LEADER, transferLeaderRequest, { log, node: to.name }, transferLeaderResponse);
    await this.until(() => this.leaderOf(log) === to);
  }
}

export function kill(...nodes: SimNode[]): void {
  for (const node of nodes) node.crash({ mode: 'process', keep: 'all' });
}

/** Runs long enough for each node to store its time, and restarts all of them with their clocks moved. */
export async function restartWithClocksMoved(story: Story, jumpMs: number): Promise<void> {
  await story.pass(30);
  kill(...story.nodes);
  for (const node of story.nodes) {
    node.clock.jumpWall(jumpMs);
    node.start();
  }
  await story.pass(10);
}

/** The part that a running node has in its cluster. */
export function partOf({ node }: SimNode): NodeCluster {
  return node!.cluster!;
}

export function replicaOn({ node }: SimNode, log: string): LogReplica | null {
  return node?.directory.find(log)?.here?.replica ?? null;
}
