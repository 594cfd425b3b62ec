// One machine whose node has a bucket: the owner, the node and its service that ship, on a simulated disk and
// clock. It stands in for sidecar.ts and wiring/bucket.ts. Its apps run inside its process and die with it.
import { BucketOwner } from '../../../src/features/bucket/owner.ts';
import type { BucketOptions, BucketPorts } from '../../../src/features/bucket/ports.ts';
import { openIdentity, settleIdentity } from '../../../src/node/identity.ts';
import { Node, type NodeConfig } from '../../../src/node/node.ts';
import { NodeService } from '../../../src/serve/service.ts';
import { attachFeatures } from '../../../src/wiring/features.ts';
import { Turn } from '../../../src/tls/turn.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import type { Prng } from '../../support/prng.ts';
import { type CrashOptions, SimDisk } from '../../support/sim-disk.ts';
import { TraceKind } from '../core/trace.ts';
import { ADMIN, type Stage } from '../delivery/stage.ts';
import { JournalUse } from '../journal/use.ts';
import { SimProcess } from '../node/process.ts';
import { SimClock } from '../node/sim-clock.ts';
import type { SimStore } from './sim-store.ts';

const TICK_US = 50_000;
export const TRASH_KEEP_MS = 5_000;

/** A process that serves. */
export interface Life {
  readonly process: SimProcess;
  readonly node: Node;
  readonly service: NodeService;
  readonly logs: Logs;
  /** Null without a bucket. */
  readonly owner: BucketOwner | null;
  isStopping: boolean;
}

export class Host {
  readonly name: string;
  readonly clock: SimClock;
  disk: SimDisk;
  process: SimProcess | null = null;
  /** Null until its process serves. */
  life: Life | null = null;
  /** Set as soon as a process with a bucket starts. */
  owner: BucketOwner | null = null;
  /** The setting of the next process. */
  trashKeepMs = TRASH_KEEP_MS;
  onLogged: (level: string, event: string, fields: Record<string, unknown>) => void = () => {};
  readonly #stage: Stage;
  readonly #store: SimStore;
  readonly #prng: Prng;

  constructor(name: string, stage: Stage, store: SimStore) {
    this.name = name;
    this.#stage = stage;
    this.#store = store;
    this.#prng = stage.prng.fork();
    this.clock = new SimClock(stage.scheduler);
    this.disk = this.#emptyDisk();
  }

  /** Starts a process, with null one without a bucket. Never settles if that is killed first. */
  async start(options: BucketOptions | null): Promise<Life> {
    const process = new SimProcess(this.name, this.#stage.scheduler, (error) => this.#stage.failed(error));
    this.process = process;
    this.clock.restart();
    this.say(`starts, acks from ${options?.ack ?? 'a plain disk'}`);
    try {
      this.life = await this.#start(process, options);
    } catch (error) {
      if (this.process === process) this.kill();
      throw error;
    }
    this.say('is up');
    return this.life;
  }

  /** As at SIGTERM. The bucket is given up after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const life = this.life!;
    const { process, node, owner, logs } = life;
    life.isStopping = true;
    this.say('stops');
    logs.end();
    owner?.hurry();
    process.later(graceMs * 1000, () => owner?.end());
    const deadlineMs = this.clock.monotonicMs() + graceMs;
    await node.stop();
    await owner?.finish(deadlineMs);
    owner?.end();
    this.kill({ mode: 'process', keep: 'all' });
  }

  kill(options: CrashOptions = { mode: 'process' }): void {
    if (this.process === null) return;
    this.say(options.mode === 'process' ? 'ends' : 'loses power');
    this.process.end();
    this.process = this.life = this.owner = null;
    this.disk = this.disk.crash(options);
  }

  wipe(): void {
    this.kill();
    this.say('loses its disk');
    this.disk = this.#emptyDisk();
  }

  say(text: string): void {
    this.#stage.trace.say(TraceKind.NODE, `${this.name} ${text}`);
  }

  /** For work of a process of its own on this disk, such as a restore. */
  ports(process: SimProcess): BucketPorts {
    return {
      store: this.#store.reachedBy(process),
      disk: this.disk,
      clock: this.clock,
      randomBytes: (size) => this.#prng.bytes(size),
      yieldTurn: () => new Promise((resolve) => process.later(5, resolve)),
      setTimer: (ms, task) => {
        let isCanceled = false;
        process.later(Math.ceil(ms * 1000), () => isCanceled || task());
        return () => {
          isCanceled = true;
        };
      },
      logEvent: (level, event, fields = {}) => {
        if (!process.alive) return;
        this.#stage.trace.line(`${this.name} ${level} ${event} ${JSON.stringify(fields)}`);
        this.onLogged(level, event, fields);
      },
    };
  }

  async #start(process: SimProcess, options: BucketOptions | null): Promise<Life> {
    const ports = this.ports(process);
    const { disk, randomBytes } = ports;
    const owner = options && new BucketOwner(ports, options);
    this.owner = owner;
    const journal = JournalUse.of(this.#stage.scheduler);
    const writeJournal = journal && (await journal.replay(this.disk, ports.logEvent));
    await owner?.start();
    const identity = await openIdentity(disk, randomBytes, true, () => {});
    const config: NodeConfig = {
      nodeName: this.name,
      nodeId: Buffer.from(identity.nodeId, 'hex'),
      clusterId: Buffer.from(identity.clusterId, 'hex'),
      incarnation: identity.startCount,
      createDefault: identity.fresh,
      address: '',
      zone: '',
      version: 'sim',
      maxBatchBytes: 65_536,
      segmentBytes: 1 << 20,
      logsMax: 100,
      memoryLimitBytes: 1 << 20,
      trashKeepMs: this.trashKeepMs,
      reserveBytes: 100_000,
      syncsMax: 4,
      ballastBytes: 4_096,
      openLogsMax: this.#prng.pick([1, 100]),
      unusedMs: 0,
      cacheBytes: this.#prng.pick([0, 65_536]),
      writeJournal,
    };
    const { defer } = new Turn((task) => process.later(1 + this.#prng.next(200), task));
    const node = await Node.start(
      { ...ports, defer, onMemoryPause: () => {}, offsite: owner?.offsite },
      config,
    );
    owner?.attach(node);
    if (identity.fresh) await settleIdentity(disk, identity);
    const service = new NodeService(node, { cluster: config });
    attachFeatures(node, service);
    const tick = (): void => {
      node.tick();
      process.later(TICK_US, tick);
    };
    process.later(TICK_US, tick);
    return { process, node, service, logs: service.open(ADMIN), owner, isStopping: false };
  }

  #emptyDisk(): SimDisk {
    return new SimDisk({
      prng: this.#prng.fork(),
      schedule: (end, operation) => {
        JournalUse.of(this.#stage.scheduler)?.observe(this.life?.node, operation);
        this.process?.later(operation.call.startsWith('sync') ? this.#prng.between(100, 2_000) : 20, end);
      },
    });
  }
}
