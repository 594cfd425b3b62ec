// Tracks when an upstream sidelog last confirmed that it has all records below the position. The upstream may
// have been restored since then, so waiting for the forward triggers a new check.
import type { DeadlineQueue } from '../../../serve/tasks.ts';
import { Alarm } from '../alarm.ts';

export class UpstreamCheck {
  /** When the upstream last confirmed that it has all sent records, in monotonic milliseconds. */
  passedAtMs = -Infinity;
  /** If true, the sender checks the upstream as soon as it has nothing to send. */
  isWanted = false;
  readonly #deadlines: DeadlineQueue;
  readonly #clockMs: () => number;
  readonly #waiting = new Set<Alarm>();

  constructor(deadlines: DeadlineQueue, clockMs: () => number) {
    this.#deadlines = deadlines;
    this.#clockMs = clockMs;
  }

  passed(): void {
    this.passedAtMs = this.#clockMs();
    this.isWanted = false;
    for (const alarm of this.#waiting) alarm.ring();
  }

  /** Resolves at the next `passed`, or after `timeoutMs`. */
  async next(timeoutMs: number): Promise<void> {
    const alarm = new Alarm(this.#deadlines);
    this.#waiting.add(alarm);
    await alarm.sleep(this.#clockMs() + timeoutMs);
    this.#waiting.delete(alarm);
  }
}
