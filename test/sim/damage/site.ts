// The nodes of a damage simulation, under a supervisor that restarts them, and the means to wait for them.
import { Prng } from '../../support/prng.ts';
import type { DiskOperation, SectorChooser } from '../../support/sim-disk.ts';
import { BLOCK_SIZE } from '../../support/sim-media.ts';
import { Cluster } from '../cluster.ts';
import { Violation } from '../core/failure.ts';
import { Scheduler } from '../core/scheduler.ts';
import { Trace, TraceKind } from '../core/trace.ts';
import { Counters } from '../counters.ts';
import { JournalUse, smallLimits } from '../journal/use.ts';
import { Network } from '../net/network.ts';
import { SimNode, type SimNodeEvents, type SimNodeOptions } from '../node/sim-node.ts';
import { FRAME_SIZE_MAX } from './survey.ts';

export const SECOND_US = 1_000_000;
const POLL_US = 250_000;
/** The simulated time that a repair, or any other wait, may take. */
const PATIENCE_US = 180 * SECOND_US;
const NETWORK = {
  delayMinUs: 100,
  delayRareUs: 0,
  splitChance: 0,
  windowBytes: 1 << 20,
  lossChance: 0,
  repeatChance: 0,
  reorderChance: 0,
};

/** Of the unsynced sectors, `power` keeps none, and `tear` keeps half. */
export type Ending = 'stop' | 'kill' | 'power' | 'tear';

export class Site {
  readonly scheduler = new Scheduler();
  readonly counters = new Counters();
  readonly nodes: SimNode[] = [];
  readonly prng: Prng;
  readonly trace: Trace;
  readonly network: Network;
  readonly cluster: Cluster;
  readonly journal: JournalUse | null = null;
  violation: Violation | null = null;
  onOperation: ((node: SimNode, operation: DiskOperation) => void) | null = null;
  /** Why each node last went down. */
  readonly #endings = new Map<SimNode, string>();

  constructor(seed: number, nodeCount: number, lines: ((line: string) => void) | null) {
    const prng = new Prng(seed ^ 0xda3a6e);
    this.prng = prng;
    this.trace = new Trace(() => this.scheduler.nowUs, lines);
    const delayMaxUs = prng.pick([300, 5_000]);
    this.network = new Network(this.scheduler, prng.fork(), { ...NETWORK, delayMaxUs });
    this.cluster = new Cluster(this, prng.fork());
    if (prng.chance(0.75)) {
      const sizes = { fileBytes: prng.pick([18, 66]) * BLOCK_SIZE, frameBytes: FRAME_SIZE_MAX };
      const checkpointMs = prng.pick([1_000, 10_000]);
      this.journal = new JournalUse(this.scheduler, seed, { ...smallLimits(prng), ...sizes, checkpointMs });
    }
    const options = nodeOptions(prng);
    const { network, nodes } = this;
    const peers = { network, nodes, messages: null, sent: () => {}, expectOf: () => nodeCount };
    for (let i = 1; i <= nodeCount; i++) {
      const { scheduler, trace } = this;
      const world = nodeCount === 1 ? null : peers;
      nodes.push(new SimNode(`n${i}`, scheduler, trace, prng.fork(), options, this.#events(), world));
    }
  }

  get isSingle(): boolean {
    return this.nodes.length === 1;
  }

  say(text: string): void {
    this.trace.say(TraceKind.FAULT, text);
  }

  failed(error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.violation ??= error instanceof Violation ? error : new Violation('crash', text, { cause: error });
  }

  /** Lets time pass, until `isOver` at most. Throws the first violation. */
  async pass(us: number, isOver = (): boolean => false): Promise<void> {
    await this.scheduler.run(this.scheduler.nowUs + us, () => this.violation !== null || isOver());
    if (this.violation !== null) throw this.violation;
  }

  /** Polls until `whyNot` returns ''. The run breaks `rule` if that takes too long. */
  async until(rule: string, whyNot: () => string | Promise<string>): Promise<void> {
    const deadlineUs = this.scheduler.nowUs + PATIENCE_US;
    for (let why = await whyNot(); why !== ''; why = await whyNot()) {
      if (this.scheduler.nowUs > deadlineUs) throw new Violation(rule, why);
      await this.pass(POLL_US);
    }
  }

  /** The node stays down until `startAll`. */
  async takeDown(nodes: readonly SimNode[], ending: Ending): Promise<void> {
    for (const node of nodes) {
      node.held = true;
      if (ending === 'stop' && node.listening) node.stop();
      else this.crash(node, ending);
    }
    await this.until('shutdown', () => (nodes.some(({ process }) => process) ? 'a node does not stop' : ''));
  }

  crash(node: SimNode, ending: Ending): void {
    const { counters, prng } = this;
    if (ending === 'power' || ending === 'tear') counters.powerCuts++;
    else counters.crashes++;
    const keep: SectorChooser = (_path, _sector, versions) =>
      prng.chance(0.5) ? prng.between(1, versions) : 0;
    if (ending === 'tear') node.crash({ keep, names: 'random' });
    else node.crash(ending === 'power' ? { keep: 'none' } : { mode: 'process' });
  }

  startAll(): void {
    for (const node of this.nodes) {
      node.held = false;
      node.start();
    }
  }

  allAreUp(): Promise<void> {
    return this.until('startup', () => {
      const node = this.nodes.find(({ listening }) => !listening);
      return node === undefined ? '' : `${node.name} is not up; last it ${this.#endings.get(node)}`;
    });
  }

  #events(): SimNodeEvents {
    return {
      up: () => this.counters.restarts++,
      down: (node, why) => {
        this.#endings.set(node, why);
        const delayUs = why.startsWith('could not start') ? SECOND_US : this.prng.next(SECOND_US / 2);
        this.scheduler.after(delayUs, () => node.held || node.start());
      },
      crashed: (_node, error) => this.failed(error),
      logged: ({ name }, _level, event) => {
        const isDiverged = event === 'replica differs from the leader' || event === 'replica set aside';
        if (isDiverged) this.failed(new Violation('I4', `${name}: ${event}`));
      },
      operation: (node, operation) => this.onOperation?.(node, operation),
    };
  }
}

function nodeOptions(prng: Prng): SimNodeOptions {
  return {
    pace: { syncMinUs: 200, syncMaxUs: prng.pick([2_000, 20_000]), syncRareChance: 0, syncRareUs: 0 },
    mapBackend: prng.pick(['heap', 'mmap'] as const),
    diskBytes: Number.MAX_SAFE_INTEGER,
    turnMaxUs: 300,
    idleMs: 60_000,
    config: {
      maxBatchBytes: 64 * 1024,
      segmentBytes: 1 << 20,
      logsMax: 20,
      memoryLimitBytes: 1 << 24,
      trashKeepMs: 5_000,
      reserveBytes: 400_000,
      syncsMax: 4,
      ballastBytes: 65_536,
      openLogsMax: prng.pick([1, 256, 256]),
      unusedMs: 0,
      cacheBytes: prng.pick([0, 0, 65_536]),
    },
  };
}
