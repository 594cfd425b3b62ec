// What the worlds of groups and of forwards share: simulated time, the network, and one or two installations
// (a single node or a cluster), each with the faults of ../nemesis.ts.
import { Durability } from '../../../src/wire/ops.ts';
import { Prng } from '../../support/prng.ts';
import { Cluster } from '../cluster.ts';
import { Violation } from '../core/failure.ts';
import { Scheduler } from '../core/scheduler.ts';
import { Trace, TraceKind } from '../core/trace.ts';
import { Counters } from '../counters.ts';
import { History } from '../history/history.ts';
import { Watch } from '../history/watch.ts';
import { Nemesis } from '../nemesis.ts';
import { Network } from '../net/network.ts';
import { SimNode, type SimNodeOptions } from '../node/sim-node.ts';
import { drawOptions, type FaultKind, type SimOptions } from '../options.ts';
import type { WorldResult } from '../world.ts';

export const SECOND_US = 1_000_000;
export const ADMIN = { name: 'admin', mechanism: 'local', admin: true } as const;

/** Simulated time that the work left after the faults may take. */
const LIVENESS_SECONDS = 180;
/** Damage is judged by the checkers of ../world.ts, which know every entry. */
const WITHOUT: FaultKind[] = ['rot'];

type NodeSettings = Partial<SimNodeOptions['config']>;

export class Stage {
  readonly scheduler = new Scheduler();
  readonly counters = new Counters();
  readonly trace: Trace;
  readonly prng: Prng;
  readonly options: SimOptions;
  readonly network: Network;
  readonly nodes: SimNode[] = [];
  readonly clientNames: string[] = [];
  violation: Violation | null = null;

  constructor(seed: number, lines: ((line: string) => void) | null, network?: SimOptions['network']) {
    this.trace = new Trace(() => this.scheduler.nowUs, lines);
    this.prng = new Prng(seed ^ 0xde11);
    this.options = drawOptions(seed, { nodeCount: 3, links: true });
    this.network = new Network(this.scheduler, this.prng.fork(), network ?? this.options.network);
  }

  get nowMs(): number {
    return this.scheduler.nowUs / 1000;
  }

  say(text: string): void {
    this.trace.say(TraceKind.CLIENT, text);
  }

  failed(error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.violation ??= error instanceof Violation ? error : new Violation('crash', text, { cause: error });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(ms * 1000, resolve));
  }

  /** Lets time pass. Throws what has gone wrong meanwhile. */
  async pass(seconds: number, isOver = () => false): Promise<void> {
    const untilUs = this.scheduler.nowUs + seconds * SECOND_US;
    await this.scheduler.run(untilUs, () => this.violation !== null || isOver());
    if (this.violation !== null) throw this.violation;
  }

  /** Lets time pass until `work` has ended. */
  async finish<T>(work: Promise<T>, what: () => string): Promise<T> {
    let isOver = false;
    void work.catch(() => {}).then(() => (isOver = true));
    await this.pass(LIVENESS_SECONDS, () => isOver);
    if (!isOver) throw new Violation('liveness', `${what()} within ${LIVENESS_SECONDS} s`);
    return work;
  }

  /** Never rejects: what went wrong is in the result. */
  async run(play: () => Promise<void>): Promise<WorldResult> {
    const failed = (error: unknown) => this.failed(error);
    process.on('unhandledRejection', failed);
    await play().catch(failed);
    process.off('unhandledRejection', failed);
    const { violation, trace, scheduler, counters, options } = this;
    if (violation !== null) trace.say(TraceKind.CHECK, violation.message);
    const simulatedSeconds = scheduler.nowUs / SECOND_US;
    const events = scheduler.executed;
    return { seed: options.seed, violation, hash: trace.hash, events, simulatedSeconds, counters };
  }
}

export class Installation {
  readonly nodes: SimNode[] = [];
  readonly cluster: Cluster;
  readonly options: SimOptions;
  /** A node's process has begun to serve. */
  onUp: (node: SimNode) => void = () => {};
  onSettled: (node: SimNode) => void = () => {};
  onClosing: (node: SimNode) => void = () => {};
  onLogged: (text: string) => void = () => {};
  readonly #nemesis: Nemesis;

  constructor(
    stage: Stage,
    prefix: string,
    nodeCount: number,
    without: FaultKind[] = [],
    config: NodeSettings = {},
  ) {
    const { scheduler, network, trace, counters, prng, clientNames } = stage;
    const { nodes } = this;
    const options = drawOptions(prng.next32(), { nodeCount, without: [...WITHOUT, ...without] });
    this.options = options;
    for (let i = 1; i <= nodeCount; i++) nodes.push(this.#makeNode(stage, `${prefix}${i}`, config));
    stage.nodes.push(...nodes);
    this.cluster = new Cluster({ nodes, trace, failed: (error) => stage.failed(error) }, prng.fork());
    const history = new History(
      new Watch([]),
      () => Durability.FSYNC,
      () => scheduler.nowUs,
    );
    const weak = nodeCount === 1 ? [] : [prng.pick(nodes)];
    const { cluster } = this;
    const world = {
      options,
      scheduler,
      network,
      trace,
      counters,
      history,
      nodes,
      weak,
      cluster,
      clientNames,
    };
    this.#nemesis = new Nemesis(world, prng.fork());
  }

  start(): void {
    for (const node of this.nodes) node.start();
  }

  beginFaults(): void {
    this.#nemesis.begin();
  }

  heal(): void {
    this.#nemesis.heal();
    this.start();
  }

  /** Takes from every node all that it has not synced. */
  cutPower(): void {
    for (const node of this.nodes) node.crash({ mode: 'power', keep: 'none' });
  }

  #makeNode(stage: Stage, name: string, overrides: NodeSettings): SimNode {
    const { options, nodes } = this;
    const { scheduler, trace, network, prng } = stage;
    const { pace, mapBackend, turnMaxUs, memoryLimitBytes, openLogsMax, cacheBytes, nodeCount } = options;
    const config = {
      maxBatchBytes: 65_536,
      segmentBytes: 1 << 20,
      logsMax: 20,
      memoryLimitBytes,
      trashKeepMs: 5000,
      reserveBytes: 400_000,
      syncsMax: 4,
      ballastBytes: 65_536,
      openLogsMax,
      unusedMs: 0,
      cacheBytes,
      ...overrides,
    };
    const machine = {
      pace,
      mapBackend,
      diskBytes: Number.MAX_SAFE_INTEGER,
      turnMaxUs,
      idleMs: 60_000,
      config,
    };
    const events = {
      up: (started: SimNode) => this.onUp(started),
      settled: (started: SimNode) => this.onSettled(started),
      closing: (stopping: SimNode) => this.onClosing(stopping),
      down: (gone: SimNode) => this.#nemesis.wentDown(gone),
      crashed: (_: SimNode, error: unknown) => stage.failed(error),
      logged: (_: SimNode, _level: string, event: string, fields: object) =>
        this.onLogged(`${event} ${JSON.stringify(fields)}`),
      operation: (...told: Parameters<Nemesis['operation']>) => this.#nemesis.operation(...told),
    };
    const peers = { network, nodes, messages: null, sent: () => {}, expectOf: () => nodeCount };
    const node = new SimNode(
      name,
      scheduler,
      trace,
      prng.fork(),
      machine,
      events,
      nodeCount > 1 ? peers : null,
    );
    node.clock.driftPpm = options.driftPpm;
    return node;
  }
}
