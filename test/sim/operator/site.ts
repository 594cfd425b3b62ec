// The hosts that a simulated operator works with: what runs on each, and what the checks may expect of it.
import { remainders } from '../../../src/catalog/safety.ts';
import { Prng } from '../../support/prng.ts';
import { Violation } from '../core/failure.ts';
import { Scheduler } from '../core/scheduler.ts';
import { Trace, TraceKind } from '../core/trace.ts';
import { Network } from '../net/network.ts';
import { SimNode } from '../node/sim-node.ts';

export const SECOND_US = 1_000_000;
const HOSTS = 7;
const POLL_US = 100_000;
/** Simulated time that anything which is waited for may take. */
const PATIENCE_US = 240 * SECOND_US;

/**
 * What a host's directory is to the checks:
 * - `member`: of the cluster. What it acks must be kept, and it must never be put out of service;
 * - `stray`: another history that nobody has told so. What it acks counts for nothing;
 * - `barred`: it must ack nothing.
 */
export type Role = 'member' | 'stray' | 'barred';

/** How a node is started: without a secret, without --join, or with --join and --bootstrap-expect N. */
export type Flags = 'single' | 'no-join' | 0 | 3;

export class Site {
  readonly scheduler = new Scheduler();
  readonly trace;
  readonly network;
  readonly prng;
  readonly nodes: SimNode[] = [];
  /** Hosts that are missing here are not in use, and no client knows them. */
  readonly roles = new Map<SimNode, Role>();
  violation: Violation | null = null;
  readonly #flags = new Map<SimNode, Flags>();
  readonly #hasGossip: boolean;

  constructor(
    seed: number,
    lines: ((line: string) => void) | null,
    { hasGossip = false, memoryLimits = null } = {},
  ) {
    this.#hasGossip = hasGossip;
    this.prng = new Prng(seed ^ 0x09e7a);
    this.trace = new Trace(() => this.scheduler.nowUs, lines);
    this.network = new Network(this.scheduler, this.prng.fork(), {
      delayMinUs: 100,
      delayMaxUs: this.prng.pick([300, 5_000]),
      delayRareUs: 0,
      splitChance: 0,
      windowBytes: 1 << 20,
      lossChance: 0,
      repeatChance: 0,
      reorderChance: 0,
    });
    // A slow copy gives a node that calls itself ready too early the time to do harm.
    const catchUpRate = this.prng.pick([32 * 1024, 128 * 1024, Infinity]);
    for (let i = 1; i <= HOSTS; i++) {
      const memoryLimitBytes = memoryLimits === null ? 1 << 24 : this.prng.pick(memoryLimits);
      this.nodes.push(this.#makeNode(`n${i}`, catchUpRate, memoryLimitBytes));
    }
  }

  get members(): SimNode[] {
    return this.nodes.filter((node) => this.roles.get(node) === 'member');
  }

  get spares(): SimNode[] {
    return this.nodes.filter((node) => !this.roles.has(node) && node.process === null);
  }

  say(text: string): void {
    this.trace.say(TraceKind.FAULT, `OPERATOR ${text}`);
  }

  failed(error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.violation ??= error instanceof Violation ? error : new Violation('crash', text, { cause: error });
  }

  /** Runs a world's work, and returns the part of its result that the site knows. Never rejects. */
  async run(work: () => Promise<void>) {
    const failed = (error: unknown) => this.failed(error);
    process.on('unhandledRejection', failed);
    await work().catch(failed);
    process.off('unhandledRejection', failed);
    const { violation, trace, scheduler } = this;
    if (violation !== null) trace.say(TraceKind.CHECK, violation.message);
    const simulatedSeconds = scheduler.nowUs / SECOND_US;
    return { violation, hash: trace.hash, events: scheduler.executed, simulatedSeconds };
  }

  /** Lets time pass. Throws the first violation, which ends the operator's day. */
  async pass(us: number): Promise<void> {
    await this.scheduler.run(this.scheduler.nowUs + us, () => this.violation !== null);
    if (this.violation !== null) throw this.violation;
  }

  /** Polls until `whyNot` says ''. */
  async until(whyNot: () => string | Promise<string>): Promise<void> {
    const deadlineUs = this.scheduler.nowUs + PATIENCE_US;
    for (let why = await whyNot(); why !== ''; why = await whyNot()) {
      if (this.scheduler.nowUs > deadlineUs) throw new Violation('liveness', why);
      await this.pass(POLL_US);
    }
  }

  /** Lets time pass until the work is done; null when it is not within `us`. */
  async finish<T>(work: Promise<T>, us = 30 * SECOND_US): Promise<T | null> {
    let done: { value: T } | null = null;
    work.then(
      (value) => {
        done = { value };
      },
      (error) => this.failed(error),
    );
    await this.scheduler.run(this.scheduler.nowUs + us, () => done !== null || this.violation !== null);
    if (this.violation !== null) throw this.violation;
    return done?.value ?? null;
  }

  /** Without flags it is started as it was last time. */
  start(node: SimNode, role: Role | null, flags?: Flags): void {
    if (flags !== undefined) this.#flags.set(node, flags);
    if (role === null) this.roles.delete(node);
    else this.roles.set(node, role);
    node.start();
  }

  /** In good order, by kill -9, or by pulling the plug. */
  async stop(node: SimNode, how = this.prng.pick(['stop', 'stop', 'kill', 'power'])): Promise<void> {
    if (how === 'stop' && node.listening) node.stop();
    else node.crash({ mode: how === 'power' ? 'power' : 'process' });
    await this.until(() => (node.process === null ? '' : `${node.name} does not stop`));
  }

  /** As an orchestrator asks /readyz. */
  ready(node: SimNode): Promise<void> {
    return this.until(() => {
      const why = node.node === null ? 'it has not started' : (node.node.cluster?.notReady ?? '');
      return why === '' ? '' : `${node.name} is not ready: ${why}`;
    });
  }

  /** As `sidelog cluster status --wait` at some member. */
  allIsWell(): Promise<void> {
    return this.#untilStatus(({ isWell, doubt, nodes, logs }) => {
      const problems = [...nodes, ...logs].filter(({ problem }) => problem !== '');
      return isWell ? '' : `not well: ${doubt} ${JSON.stringify(problems)}`;
    });
  }

  /** As `sidelog cluster remove NODE --dry-run`. */
  async mayGo({ name }: SimNode): Promise<boolean> {
    let isSafe = false;
    await this.#untilStatus(({ logs, doubt }) => {
      isSafe = remainders(logs, name).every(({ danger }) => danger === '');
      return doubt;
    });
    return isSafe;
  }

  /** Until `sidelog cluster status` shows that no replica lacks an entry. All is well before that. */
  nobodyLags(): Promise<void> {
    return this.#untilStatus(({ logs }) => {
      const lagging = logs.find(({ replicas }) => replicas.some(({ behind }) => behind !== 0));
      return lagging === undefined ? '' : `a replica lags: ${JSON.stringify(lagging)}`;
    });
  }

  #untilStatus(whyNot): Promise<void> {
    return this.until(async () => {
      const cluster = this.prng.pick(this.members).node?.cluster;
      const status = cluster?.isReady ? await this.finish(cluster.status()) : null;
      return status === null ? 'there is no status' : whyNot(status);
    });
  }

  /** Waits until the node has left the service, and from then on takes an ack of it for a violation. */
  async retired(node: SimNode): Promise<void> {
    await this.until(() => (node.node?.cluster?.standing.isRetired ? '' : `${node.name} does not give way`));
    this.roles.set(node, 'barred');
  }

  /** Nothing passes between these nodes and all others; clients still reach them. Returns what ends it. */
  isolate(nodes: readonly SimNode[]): () => void {
    const inside = nodes.map(({ name }) => name);
    const outside = this.nodes.filter((node) => !nodes.includes(node)).map(({ name }) => name);
    this.network.partition(inside, outside, 'both');
    return () => this.network.heal();
  }

  #makeNode(name: string, catchUpRate: number, memoryLimitBytes: number): SimNode {
    const options = {
      pace: { syncMinUs: 200, syncMaxUs: 2_000, syncRareChance: 0, syncRareUs: 0 },
      mapBackend: 'heap',
      diskBytes: Number.MAX_SAFE_INTEGER,
      turnMaxUs: 300,
      idleMs: 60_000,
      config: {
        maxBatchBytes: 64 * 1024,
        segmentBytes: 1 << 20,
        logsMax: 20,
        memoryLimitBytes,
        trashKeepMs: 5_000,
        reserveBytes: 400_000,
        syncsMax: 4,
        ballastBytes: 65_536,
        catchUpRate,
        scrubBytes: 0,
      },
    };
    const events = {
      up: () => {},
      down: (node, why) => {
        if (why.startsWith('could not start')) this.failed(new Violation('start', `${node.name} ${why}`));
      },
      crashed: (_node, error) => this.failed(error),
      logged: (node, _level, event, { reason }) => {
        if (event !== 'node is out of service' || this.roles.get(node) !== 'member') return;
        this.failed(new Violation('healthy cluster', `${node.name} is a member, and was stopped: ${reason}`));
      },
      operation: () => {},
    };
    return new SimNode(name, this.scheduler, this.trace, this.prng.fork(), options, events, {
      network: this.network,
      nodes: this.nodes,
      messages: null,
      hasGossip: this.#hasGossip,
      sent: () => {},
      expectOf: (node) => (typeof this.#flags.get(node) === 'number' ? this.#flags.get(node) : 1),
      isSingle: (node) => this.#flags.get(node) === 'single',
      joinOf: (node) => (this.#flags.get(node) === 'no-join' ? [] : this.members),
    });
  }
}
