// Logs the failed attempts of a push: the first one immediately, and then one summary per interval.
import type { LogFields } from '../../text/logger.ts';

const INTERVAL_MS = 10_000;

export interface FailedAttempt {
  readonly offset: number;
  readonly attempt: number;
  readonly reason: string;
}

export class FailureLog {
  readonly #write: (fields: LogFields) => void;
  #last: FailedAttempt | null = null;
  #failures = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(write: (fields: LogFields) => void) {
    this.#write = write;
  }

  add(failure: FailedAttempt): void {
    this.#last = failure;
    this.#failures++;
    if (this.#timer === undefined) this.flush();
  }

  /** Logs the number of failures since the last line, and the latest of them. */
  flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#failures === 0) return;
    this.#write({ failures: this.#failures, ...this.#last });
    this.#failures = 0;
    this.#timer = setTimeout(() => this.flush(), INTERVAL_MS).unref();
  }
}
