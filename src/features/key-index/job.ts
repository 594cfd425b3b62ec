// Background work of which at most one instance runs at a time. After a disk error it pauses until `resume`.
import { DiskError } from '../../index/disk.ts';

interface JobOptions {
  readonly isDue: () => boolean;
  /** Does a bounded piece of the work. */
  readonly step: () => Promise<void>;
  readonly onStart: () => void;
  /** Called after each step. `error` is null if the step succeeded. */
  readonly onEnd: (error: DiskError | null) => void;
}

export class Job {
  /** The error of the last step, or null if it succeeded. */
  failure: DiskError | null = null;
  readonly #options: JobOptions;
  #running: Promise<void> | null = null;
  #isPaused = false;

  constructor(options: JobOptions) {
    this.#options = options;
  }

  startIfDue(): void {
    if (this.#running !== null || this.#isPaused || !this.#options.isDue()) return;
    this.#options.onStart();
    // The step begins in a microtask, so that `#running` is set before the step can start jobs.
    this.#running = Promise.resolve()
      .then(this.#options.step)
      .then(
        () => this.#end(null),
        (error: unknown) => {
          if (!(error instanceof DiskError)) throw error;
          this.#end(error);
        },
      );
  }

  resume(): void {
    this.#isPaused = false;
  }

  async whenIdle(): Promise<void> {
    while (this.#running !== null) await this.#running;
  }

  #end(error: DiskError | null): void {
    this.#running = null;
    this.#isPaused = error !== null;
    this.failure = error;
    this.#options.onEnd(error);
  }
}
