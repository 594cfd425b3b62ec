// Runs a search that takes many requests. The screen advances it in steps, so it shows its progress, and it
// stops when the viewer leaves.
//
// Invariant: a scan that takes several requests is repeated only after a pause of ten times its duration, so
// an open dashboard cannot keep the server busy.
import { Failure } from '../../api.ts';

const STEP_MS = 400;
const PAUSE_FACTOR = 10;

export interface ScanPlan<Total> {
  /** Identifies the query. A different id discards the results. */
  readonly id: string;
  /** If set, a finished scan is repeated only after this value has changed. */
  readonly version?: string | undefined;
  readonly pauseMsMin?: number;
  start(): Total;
  /** Adds one more page to `total`. Resolves with true if the scan is finished. */
  addPage(total: Total): Promise<boolean | Failure>;
}

export interface Scanned<Total> {
  readonly total: Total;
  readonly isComplete: boolean;
}

export class Scan<Total> {
  #running: Pass<Total> | null = null;
  /** The last finished pass, whose results stay on the screen during the next one. */
  #finished: Pass<Total> | null = null;

  reset(): void {
    this.#running = null;
    this.#finished = null;
  }

  async advance(plan: ScanPlan<Total>): Promise<Scanned<Total> | Failure> {
    if ((this.#running ?? this.#finished)?.plan.id !== plan.id) this.reset();
    const finished = this.#finished;
    if (this.#running === null && finished !== null && !finished.isOutdated(plan)) return finished.result;
    this.#running ??= new Pass(plan);
    const pass = this.#running;
    await pass.step();
    if (!pass.hasEnded) return finished?.failure === null ? finished.result : pass.result;
    if (this.#running === pass) {
      this.#running = null;
      this.#finished = pass;
    }
    return pass.result;
  }
}

/** One execution of a scan, from its first page to its last. */
class Pass<Total> {
  readonly plan: ScanPlan<Total>;
  hasEnded = false;
  failure: Failure | null = null;
  readonly #total: Total;
  #step: Promise<void> | null = null;
  #requestCount = 0;
  #busyMs = 0;
  #endedAtMs = 0;

  constructor(plan: ScanPlan<Total>) {
    this.plan = plan;
    this.#total = plan.start();
  }

  get result(): Scanned<Total> | Failure {
    return this.failure ?? { total: this.#total, isComplete: this.hasEnded };
  }

  isOutdated({ version, pauseMsMin = 0 }: ScanPlan<Total>): boolean {
    // A denied scan is not repeated, because each denial is audited.
    if (this.failure?.needsToken) return false;
    if (this.failure === null && version !== undefined && version === this.plan.version) return false;
    const pauseMs = this.#requestCount > 1 ? this.#busyMs * PAUSE_FACTOR : 0;
    return performance.now() - this.#endedAtMs >= Math.max(pauseMs, pauseMsMin);
  }

  /** Overlapping calls share one step, so that no page is added twice. */
  step(): Promise<void> {
    this.#step ??= this.#addPages().finally(() => {
      this.#step = null;
    });
    return this.#step;
  }

  async #addPages(): Promise<void> {
    const startMs = performance.now();
    while (!this.hasEnded && performance.now() - startMs < STEP_MS) {
      const outcome = await this.plan.addPage(this.#total);
      this.#requestCount++;
      this.hasEnded = outcome !== false;
      if (outcome instanceof Failure) this.failure = outcome;
    }
    this.#endedAtMs = performance.now();
    // A step that failed may have waited for a timeout, which is not work for the server.
    if (this.failure === null) this.#busyMs += this.#endedAtMs - startMs;
  }
}

export function isPartial(scanned: Scanned<unknown> | Failure | null): boolean {
  return scanned !== null && !(scanned instanceof Failure) && !scanned.isComplete;
}
