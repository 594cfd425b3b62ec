// The simulation run of `--journal`: busy logs on one machine under crashes, failed syncs, dropped pages and a full
// disk. Copies of the disk lose their power at the steps of checkpoints and replays, and are inspected.
import { ACTIVE_VERSION_MIN } from '../../../src/node/active-version.ts';
import { keepIdentity } from '../../../src/node/identity.ts';
import { Prng } from '../../support/prng.ts';
import { type DiskCall, type DiskOperation, SimDisk } from '../../support/sim-disk.ts';
import { demand, Violation } from '../core/failure.ts';
import { Scheduler } from '../core/scheduler.ts';
import { Trace, TraceKind } from '../core/trace.ts';
import { Counters } from '../counters.ts';
import type { WorldResult } from '../world.ts';
import { checkSettled, inspectAfterPowerCut } from './inspections.ts';
import { Machine } from './machine.ts';
import { LogModel } from './model.ts';
import { durableBytes, JOURNAL_FILES, PAGE } from './parser.ts';
import { smallLimits } from './use.ts';

const SECOND_US = 1_000_000;
const FAULT_COUNT = 16;
const CHECKPOINT_MS = 150;
/** The chance of an inspection at an operation: on a segment during a replay, on the journal, or any other. */
const INSPECTION_CHANCES: Readonly<Record<string, number>> = {
  'replay-write': 0.1,
  'replay-sync': 0.4,
  journal: 0.015,
  other: 0.002,
};

export class JournalWorld {
  readonly scheduler = new Scheduler();
  readonly #seed: number;
  readonly #prng: Prng;
  readonly #trace: Trace;
  readonly #counters = new Counters();
  readonly #models: LogModel[];
  readonly #machine: Machine;
  readonly #isShared: boolean;
  /** The active version in `node.json`. */
  #storedVersion = 6;
  #violation: Violation | null = null;

  constructor(seed: number, lines: ((line: string) => void) | null) {
    const prng = new Prng(seed);
    this.#seed = seed;
    this.#prng = prng;
    this.#trace = new Trace(() => this.scheduler.nowUs, lines);
    this.#isShared = seed % 10 === 9;
    this.#models = Array.from(
      { length: prng.between(3, 5) },
      (_, i) => new LogModel(String(i + 1).repeat(32)),
    );
    const thresholds = { crowdedSyncs: prng.pick([0, 0, 1]), memberGroups: prng.pick([1, 3]) };
    this.#machine = new Machine({
      scheduler: this.scheduler,
      trace: this.#trace,
      prng: prng.fork(),
      models: this.#models,
      limits: { ...smallLimits(prng), ...thresholds, checkpointMs: CHECKPOINT_MS },
      isShared: this.#isShared,
      failed: this.#failed,
      onOperation: (operation) => {
        try {
          this.#observe(operation);
        } catch (error) {
          this.#failed(error);
        }
      },
    });
  }

  async run(): Promise<WorldResult> {
    process.on('unhandledRejection', this.#failed);
    try {
      await this.#upgrade();
      for (let left = FAULT_COUNT; left > 0; left--) await this.#injectFault();
      await this.#finish();
    } catch (error) {
      this.#failed(error);
    } finally {
      process.off('unhandledRejection', this.#failed);
    }
    const { scheduler } = this;
    for (const { counts } of this.#machine.journals) this.#counters.journalFrames += counts.frames;
    return {
      seed: this.#seed,
      violation: this.#violation,
      hash: this.#trace.hash,
      events: scheduler.executed,
      simulatedSeconds: scheduler.nowUs / SECOND_US,
      counters: this.#counters,
    };
  }

  /** As in a cluster, the node runs before it has stored the version. */
  async #upgrade(): Promise<void> {
    await this.#storeVersion(6);
    this.#machine.start();
    await this.#pass(200_000);
    await this.#storeVersion(ACTIVE_VERSION_MIN);
    await this.#pass(400_000);
  }

  async #storeVersion(activeVersion: number): Promise<void> {
    const id = 'a'.repeat(32);
    const scratch = new SimDisk();
    await keepIdentity(scratch, {
      nodeId: id,
      clusterId: id,
      startCount: 1,
      fresh: false,
      starts: [],
      activeVersion,
    });
    this.#machine.disk.place('node.json', scratch.contents('node.json'));
    this.#storedVersion = activeVersion;
  }

  async #injectFault(): Promise<void> {
    const prng = this.#prng;
    const kind = prng.pick(['crash', 'crash', 'crash', 'sync', 'sync', 'write', 'evict', 'stop']);
    this.#trace.say(TraceKind.FAULT, kind);
    if (kind === 'crash') await this.#crash();
    if (kind === 'sync') this.#failSoon(['sync'], 'EIO');
    if (kind === 'write') this.#failSoon(['write', 'writeNow'], prng.pick(['ENOSPC', 'ENOSPC', 'EIO']));
    if (kind === 'evict') this.#machine.disk.evictFailedPages();
    if (kind === 'stop') await this.#restart();
    await this.#pass(prng.between(20_000, 300_000));
  }

  /** The next startup may meet a fault, or be interrupted itself. */
  async #crash(): Promise<void> {
    const prng = this.#prng;
    const machine = this.#machine;
    const mode = prng.pick(['process', 'power'] as const);
    this.#counters[mode === 'power' ? 'powerCuts' : 'crashes']++;
    machine.crash({ mode, keep: prng.pick(['none', 'random', 'random']) });
    if (prng.chance(0.5)) machine.disk.evictFailedPages();
    if (prng.chance(0.3)) this.#failSoon(['sync', 'write'], prng.pick(['EIO', 'ENOSPC']));
    machine.start();
    if (prng.chance(0.6)) return;
    await this.#pass(prng.next(8_000));
    await this.#crash();
  }

  /** Fails one of the next operations on a segment or on the journal. */
  #failSoon(calls: readonly DiskCall[], code: string): void {
    const pattern = this.#prng.chance(0.7) ? /\.seg$/ : /^write-journal/;
    let left = this.#prng.between(1, 8);
    this.#counters.diskErrors++;
    this.#machine.disk.fail(({ call, path }) =>
      calls.includes(call) && pattern.test(path) && --left === 0 ? code : null,
    );
  }

  async #stop(): Promise<void> {
    const machine = this.#machine;
    await this.#until(() => machine.drivers.length > 0, 'the startup does not end');
    machine.stop();
    await this.#until(() => !machine.isRunning, 'the shutdown does not end');
  }

  async #restart(): Promise<void> {
    this.#counters.restarts++;
    await this.#stop();
    this.#machine.start();
  }

  /** Without faults a replay succeeds, an idle journal is wiped, and a shutdown removes it. */
  async #finish(): Promise<void> {
    const machine = this.#machine;
    await this.#restart();
    await this.#pass(SECOND_US / 2);
    const { state } = machine.journals.at(-1)!;
    const isKept = state === 'kept' || state === 'retained';
    demand(!isKept, 'replay', () => 'a startup without faults has kept the old journal');
    const wasUsed = machine.journals.some(({ counts }) => counts.frames > 0);
    demand(this.#isShared || wasUsed, 'coverage', () => 'no process has used the journal');
    for (const driver of machine.drivers) driver.isPaused = true;
    await this.#pass(10 * CHECKPOINT_MS * 1000);
    for (const path of this.#journalFiles) {
      const frameBytes = durableBytes(machine.disk.media.file(path)!).subarray(2 * PAGE);
      demand(
        frameBytes.every((byte, at) => byte === frameBytes[at % 8]),
        'erasure',
        () => `${path} keeps copies while the node is idle`,
      );
    }
    await this.#stop();
    demand(this.#journalFiles.length === 0, 'erasure', () => 'the journal outlives a shutdown');
    await inspectAfterPowerCut(machine.disk, this.#models, this.#prng);
  }

  get #journalFiles(): string[] {
    return JOURNAL_FILES.filter((path) => this.#machine.disk.media.file(path) !== null);
  }

  #observe({ call, path, position }: DiskOperation): void {
    const isOfJournal = JOURNAL_FILES.includes(path);
    if (isOfJournal && this.#journalFiles.length > 0) {
      demand(
        this.#storedVersion >= ACTIVE_VERSION_MIN,
        'rollback',
        () => 'release 0.7 would ignore this journal',
      );
      demand(!this.#isShared, 'shared disk', () => 'a paused server could overwrite records');
    }
    if (isOfJournal && call === 'write' && position === 0) checkSettled(this.#machine.disk, path);
    const step =
      this.#machine.isReplaying && path.endsWith('.seg')
        ? `replay-${call}`
        : isOfJournal
          ? 'journal'
          : 'other';
    if (!this.#prng.chance(INSPECTION_CHANCES[step] ?? 0)) return;
    this.#counters.operations++;
    inspectAfterPowerCut(this.#machine.disk, this.#models, this.#prng).catch(this.#failed);
  }

  async #pass(us: number): Promise<void> {
    await this.scheduler.run(this.scheduler.nowUs + us, () => this.#violation !== null);
    if (this.#violation !== null) throw this.#violation;
  }

  async #until(holds: () => boolean, problem: string): Promise<void> {
    await this.scheduler.run(
      this.scheduler.nowUs + 30 * SECOND_US,
      () => this.#violation !== null || holds(),
    );
    if (this.#violation !== null) throw this.#violation;
    demand(holds(), 'liveness', () => problem);
  }

  readonly #failed = (error: unknown): void => {
    if (this.#violation !== null) return;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#violation = error instanceof Violation ? error : new Violation('crash', text, { cause: error });
    this.#trace.say(TraceKind.CHECK, this.#violation.message);
  };
}
