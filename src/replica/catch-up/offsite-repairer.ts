// Repairs the damage that a read, the scrubber or the opening finds in a running log, from the node's offsite copy.
//
// Invariant: a range counts as lost only after the copy was read and could not supply it. Until then readers must
// retry, because consumers and forwards would skip lost records.
import { type DamageRange, type IndexRange, isWithin } from '../../segment/damage.ts';
import { exponentialDelayMs } from '../../wire/backoff.ts';
import type { RaftGroupOptions } from '../group/ports.ts';
import { type OffsiteLog, OffsiteUnavailableError } from '../offsite.ts';
import { lostStartOf, OffsiteSource, patchableRanges } from './offsite-patch.ts';
import { canPatch, PatchFetcher } from './patch.ts';

const LOOK_EVERY_MS = 1_000;
/** Each attempt downloads the newest uploads, and each write reopens the log, so both become rare if they fail. */
const RETRY_MS_MAX = 60_000;

/** The state that outlasts the reopening of a log. */
interface History {
  /** The ranges that the copy could not supply. */
  readonly lost: IndexRange[];
  /** The first index of each range that was attempted recently. */
  readonly attempted: Set<number>;
  /** How many attempts have repeated such a range. */
  retries: number;
  retryAtMs: number;
}

type Options = Pick<RaftGroupOptions, 'log' | 'logUid' | 'state' | 'catchUp' | 'report'>;

const histories = new WeakMap<OffsiteLog, History>();

export class OffsiteRepairer {
  readonly #offsite: OffsiteLog;
  readonly #options: Options;
  readonly #history: History;
  readonly #fetcher: PatchFetcher;
  /** Null unless an attempt is running. */
  #source: OffsiteSource | null = null;
  /** The range of the last failed read. A lookup can meet damage that the log does not list. */
  #requested: DamageRange | null = null;
  #lookAtMs = -Infinity;
  #nowMs = 0;
  #hasEnded = false;

  constructor(offsite: OffsiteLog, options: Options) {
    this.#offsite = offsite;
    this.#options = options;
    this.#history = histories.get(offsite) ?? {
      lost: [],
      attempted: new Set(),
      retries: 0,
      retryAtMs: -Infinity,
    };
    histories.set(offsite, this.#history);
    this.#fetcher = new PatchFetcher({
      log: options.log,
      canCopyAll: () => false,
      report: (what) => options.report('repair has failed', what),
    });
  }

  get isBusy(): boolean {
    return this.#source !== null;
  }

  /** Whether the oldest segments are missing, and the copy may have them. */
  get awaitsLostStart(): boolean {
    const range = lostStartOf(this.#options.log, this.#options.state);
    return range !== null && this.#mayRepair(range);
  }

  /** Reports a failed read. Returns whether the range may still be repaired. */
  willRepair(range: DamageRange): boolean {
    if (!this.#mayRepair(range)) return false;
    this.#requested = range;
    this.#lookAtMs = -Infinity;
    return true;
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    if (nowMs < this.#lookAtMs || this.isBusy || this.#hasEnded) return;
    this.#lookAtMs = nowMs + LOOK_EVERY_MS;
    if (this.#offsite.lacksStart) this.#reportSettledStart();
    const { log, state } = this.#options;
    const ranges = patchableRanges(log, state).filter((range) => this.#mayRepair(range));
    const requested = this.#requested;
    if (requested !== null && this.#mayRepair(requested) && !isWithin(ranges, requested))
      ranges.push(requested);
    if (ranges.length === 0) return;
    const history = this.#history;
    if (nowMs > history.retryAtMs + RETRY_MS_MAX) history.attempted.clear();
    if (history.attempted.size === 0) history.retries = 0;
    if (ranges.some(({ firstIndex }) => history.attempted.has(firstIndex))) {
      if (nowMs < history.retryAtMs) return;
      history.retries++;
    }
    for (const { firstIndex } of ranges) history.attempted.add(firstIndex);
    void this.#repair(ranges);
  }

  end(): void {
    this.#hasEnded = true;
    if (this.#source !== null) this.#source.isOver = true;
  }

  #mayRepair(range: DamageRange): boolean {
    return canPatch(this.#options.log, range) && !isWithin(this.#history.lost, range);
  }

  async #repair(ranges: readonly DamageRange[]): Promise<void> {
    const { log, logUid, catchUp, report } = this.#options;
    const history = this.#history;
    const { diskErrors } = this.#fetcher;
    this.#source = new OffsiteSource(this.#offsite.offsite.readCopy(), logUid.toString('hex'), log);
    try {
      const patch = await this.#fetcher.fetch(this.#source, ranges).finally(() => {
        history.retryAtMs = this.#nowMs + exponentialDelayMs(LOOK_EVERY_MS, RETRY_MS_MAX, history.retries);
      });
      if (this.#hasEnded) return;
      // The installation closes the replica, and this object with it.
      if (patch !== null) await catchUp.install(patch);
      else if (this.#fetcher.diskErrors === diskErrors) this.#giveUp(ranges);
    } catch (error) {
      if (!(error instanceof OffsiteUnavailableError)) throw error;
      if (!this.#hasEnded) report('repair has failed', error.message);
    } finally {
      this.#source = null;
    }
  }

  #giveUp(ranges: readonly DamageRange[]): void {
    this.#history.lost.push(...ranges);
    this.#reportSettledStart();
  }

  /** The copy keeps the entries of missing oldest segments until they are repaired, trimmed or known to be lost. */
  #reportSettledStart(): void {
    const { log, state } = this.#options;
    if (!this.awaitsLostStart) this.#offsite.trimmed(log.firstIndex, state.logStart);
  }
}
