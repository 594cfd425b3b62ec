// How fast one node sends parts and missed entries to replicas that catch up, over all its logs. Each part books its time in one queue, so
// sessions take turns.
import type { Pace } from '../../raft/driver/ports.ts';
import { Latch } from '../../segment/gates.ts';

/** Time that was not used counts for so long, because sessions go on only at ticks. */
const CREDIT_MS = 100;

export class CatchUpPace implements Pace {
  /** Sessions that this node serves now. */
  sessionCount = 0;
  readonly #bytesPerMs: number;
  readonly #ticked = new Latch();
  #bookedToMs = 0;
  #nowMs = 0;

  constructor(bytesPerSecond: number) {
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Counts a part that was sent. Returns the monotonic time from which its session may send the next one. */
  book(bytes: number, nowMs: number): number {
    this.#bookedToMs = Math.max(this.#bookedToMs, nowMs - CREDIT_MS) + bytes / this.#bytesPerMs;
    return this.#bookedToMs;
  }

  async after(bytes: number, isPaced: () => boolean): Promise<void> {
    const dueMs = this.book(bytes, this.#nowMs);
    while (this.#nowMs < dueMs && isPaced()) await this.#ticked.wait();
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#ticked.release();
  }
}
