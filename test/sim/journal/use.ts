// Lets the nodes of every kind of simulation use the write journal in some seeds, with small files and low thresholds,
// and fails a run that should have reached the journal and did not.
import type { Node } from '../../../src/node/node.ts';
import type { JournalConfig } from '../../../src/node/write-journal/setup.ts';
import { replayWriteJournal } from '../../../src/node/write-journal/startup-replay.ts';
import type { LogEvent } from '../../../src/replica/context.ts';
import type { WriteJournal } from '../../../src/segment/write-journal/journal.ts';
import type { JournalLimits } from '../../../src/segment/write-journal/limits.ts';
import { Prng } from '../../support/prng.ts';
import type { DiskOperation, SimDisk } from '../../support/sim-disk.ts';
import { Violation } from '../core/failure.ts';
import type { Scheduler } from '../core/scheduler.ts';
import { PAGE } from './parser.ts';

/** A node that could use the journal has done so after this many syncs of segments. */
const SYNCS_TO_REACH = 100;

const uses = new WeakMap<Scheduler, JournalUse>();

/** Other choices depend on the seed modulo 2, 3, 5 and 8, so this one uses 7. */
export function usesJournal(seed: number): boolean {
  return seed % 7 === 0 || seed % 7 === 3;
}

export function smallLimits(prng: Prng): JournalLimits {
  return {
    fileBytes: prng.pick([5, 9, 17]) * PAGE,
    frameBytes: prng.pick([1, 3]) * PAGE,
    groupBytes: prng.pick([1_500, 4_000, 12_000]),
    crowdedSyncs: 0,
    checkpointMs: prng.pick([200, 1_000, 10_000]),
    startGroups: 1,
    memberGroups: 1,
  };
}

export class JournalUse {
  readonly #prng: Prng;
  readonly #limits: JournalLimits;
  readonly #journals = new Set<WriteJournal>();
  #segmentSyncs = 0;

  /** From now on, the nodes that run on `scheduler` have a journal. */
  constructor(scheduler: Scheduler, seed: number, limits?: JournalLimits) {
    this.#prng = new Prng(seed ^ 0x10c5);
    this.#limits = limits ?? smallLimits(this.#prng);
    uses.set(scheduler, this);
  }

  static of(scheduler: Scheduler): JournalUse | undefined {
    return uses.get(scheduler);
  }

  get frames(): number {
    return [...this.#journals].reduce((sum, { counts }) => sum + counts.frames, 0);
  }

  /** Null unless the run has missed the journal. */
  get violation(): Violation | null {
    if (this.frames > 0 || this.#segmentSyncs < SYNCS_TO_REACH) return null;
    return new Violation(
      'coverage',
      `${this.#segmentSyncs} segments were synced, and no frame of the journal`,
    );
  }

  /** What a process does first. The kernel may have dropped the pages of a failed sync since the last one. */
  async replay(disk: SimDisk, logEvent: LogEvent): Promise<JournalConfig> {
    if (this.#prng.chance(0.5)) disk.evictFailedPages();
    const kept = await replayWriteJournal(disk, logEvent);
    return { isShared: false, kept, limits: this.#limits };
  }

  observe(node: Node | null | undefined, { call, path }: DiskOperation): void {
    if (!node || call !== 'sync') return;
    const { writeJournal } = node.context;
    this.#journals.add(writeJournal);
    if (path.endsWith('.seg') && writeJournal.reason === '') this.#segmentSyncs++;
  }
}
