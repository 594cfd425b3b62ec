// One machine with logs and a write journal, but without Raft or clients, so that a run has many checkpoints and
// replays. Its disk outlives its processes.
import { LogFiles } from '../../../src/node/logs/files.ts';
import { MemoryBudget, planMemory } from '../../../src/node/memory-budget.ts';
import { createWriteJournal } from '../../../src/node/write-journal/setup.ts';
import { replayWriteJournal } from '../../../src/node/write-journal/startup-replay.ts';
import { SyncGate } from '../../../src/segment/gates.ts';
import type { WriteJournal } from '../../../src/segment/write-journal/journal.ts';
import type { JournalLimits } from '../../../src/segment/write-journal/limits.ts';
import { Turn } from '../../../src/tls/turn.ts';
import type { Prng } from '../../support/prng.ts';
import { type CrashOptions, type DiskOperation, SimDisk } from '../../support/sim-disk.ts';
import type { Scheduler } from '../core/scheduler.ts';
import { type Trace, TraceKind } from '../core/trace.ts';
import { DiskPace } from '../node/disk-pace.ts';
import { SimProcess } from '../node/process.ts';
import { LogDriver } from './log-driver.ts';
import type { LogModel } from './model.ts';

const TICK_US = 50_000;
const PACE = { syncMinUs: 200, syncMaxUs: 2_000, syncRareChance: 0.01, syncRareUs: 60_000 };

export interface MachineOptions {
  readonly scheduler: Scheduler;
  readonly trace: Trace;
  readonly prng: Prng;
  readonly models: readonly LogModel[];
  readonly limits: JournalLimits;
  readonly isShared: boolean;
  readonly failed: (error: unknown) => void;
  readonly onOperation: (operation: DiskOperation) => void;
}

export class Machine {
  disk: SimDisk;
  /** The journals of all its processes. */
  readonly journals: WriteJournal[] = [];
  drivers: LogDriver[] = [];
  isReplaying = false;
  #process: SimProcess | null = null;
  readonly #options: MachineOptions;

  constructor(options: MachineOptions) {
    this.#options = options;
    const pace = new DiskPace(PACE, options.prng.fork());
    this.disk = new SimDisk({
      prng: options.prng.fork(),
      schedule: (end, operation) => {
        const { number, call, path, position, length } = operation;
        options.trace.add(TraceKind.DISK, number, position, length);
        if (options.trace.lines !== null) options.trace.line(`disk ${call} ${path} ${position}+${length}`);
        this.#process?.later(pace.duration(call, length), end);
        options.onOperation(operation);
      },
    });
  }

  get isRunning(): boolean {
    return this.#process !== null;
  }

  start(): void {
    const process = new SimProcess('node', this.#options.scheduler, this.#options.failed);
    this.#process = process;
    this.#say('starts');
    this.#live(process).catch(this.#options.failed);
  }

  /** Closes the logs and the journal, and then ends the process. */
  stop(): void {
    for (const driver of this.drivers) driver.stop();
  }

  crash(options: CrashOptions): void {
    this.#say(options.mode === 'process' ? 'ends' : 'loses power');
    this.#process?.end();
    this.#process = null;
    this.drivers = [];
    this.isReplaying = false;
    this.disk = this.disk.crash(options);
  }

  async #live(process: SimProcess): Promise<void> {
    const { disk } = this;
    const { scheduler, prng, models, limits, isShared } = this.#options;
    const logEvent = (_level: string, event: string, fields = {}): void =>
      this.#say(`${event} ${JSON.stringify(fields)}`);
    this.isReplaying = true;
    const kept = await replayWriteJournal(disk, logEvent);
    this.isReplaying = false;
    const files = new LogFiles(disk);
    await files.prepare();
    await files.syncRestoring();
    await files.findLogs();
    const { defer } = new Turn((task) => process.later(1 + prng.next(100), task));
    const ports = { disk, syncGate: new SyncGate(4), defer };
    const monotonicMs = (): number => scheduler.nowUs / 1000;
    const parts = {
      ...ports,
      monotonicMs,
      logEvent,
      randomBytes: (size: number) => prng.bytes(size),
      space: { freeBytes: Number.MAX_SAFE_INTEGER, reserveBytes: 0 },
      memoryBudget: new MemoryBudget(planMemory(null), defer),
    };
    const writeJournal = createWriteJournal(parts, { isShared, kept, limits });
    this.journals.push(writeJournal);
    const sleep = (us: number): Promise<void> => new Promise((resolve) => process.later(us, resolve));
    const shared = { ...ports, writeJournal };
    const drivers = models.map(
      (one) => new LogDriver(one, { shared, prng: prng.fork(), sleep, say: this.#say }),
    );
    this.drivers = drivers;
    const tick = (): void => {
      writeJournal.tick();
      for (const driver of drivers) driver.tick(monotonicMs());
      process.later(TICK_US, tick);
    };
    tick();
    await Promise.all(drivers.map((driver) => driver.run()));
    await writeJournal.close();
    this.crash({ mode: 'process', keep: 'all' });
  }

  readonly #say = (text: string): void => this.#options.trace.say(TraceKind.NODE, text);
}
