// The one timer of a node. It ticks every 50 ms while something is under way. A node with nothing to do rests
// until its next deadline, and any turn with work in it ends the rest.
//
// Invariant: no rest is longer than about a second, which is how often a node looks at its disk and its files.
import type { Turn } from '../tls/turn.ts';

export const TICK_MS = 50;
/** A timer may be a millisecond early, and what is due once a second must not wait for the rest after. */
export const REST_MS_MAX = 1005;

export interface TickerPorts {
  readonly turn: Pick<Turn, 'defer' | 'onBegin'>;
  monotonicMs(): number;
  /** Runs `task` after `ms`; returns what cancels that. */
  after(ms: number, task: () => void): () => void;
  /** Runs `task` once the input that waits was read. */
  afterInput(task: () => void): void;
  /** `lateMs`: how much later than planned its timer came. */
  tick(lateMs: number): void;
  /** The monotonic time of the next deadline, apart from what is done once a second; `nowMs` = it is busy. */
  dueMs(nowMs: number): number;
}

export class Ticker {
  readonly #ports: TickerPorts;
  #cancel = (): void => {};
  #plannedMs = 0;
  #isResting = false;
  #isStopped = false;

  constructor(ports: TickerPorts) {
    this.#ports = ports;
    ports.turn.onBegin = () => this.wake();
    this.#plan(TICK_MS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#isResting = false;
    this.#cancel();
  }

  /** Ends a rest. */
  wake(): void {
    if (!this.#isResting) return;
    this.#isResting = false;
    if (this.#plannedMs - this.#ports.monotonicMs() > TICK_MS) this.#plan(TICK_MS);
  }

  #plan(ms: number): void {
    this.#cancel();
    this.#plannedMs = this.#ports.monotonicMs() + ms;
    this.#cancel = this.#ports.after(ms, () => this.#fire());
  }

  #fire(): void {
    const ports = this.#ports;
    const lateMs = Math.max(0, ports.monotonicMs() - this.#plannedMs);
    this.#isResting = false;
    this.#plan(TICK_MS);
    // After a stall, the bytes that wait in the sockets are read before deadlines are checked.
    ports.afterInput(() => {
      ports.tick(lateMs);
      // The tick has a turn of its own, which must not end the rest.
      ports.turn.defer(() => this.#rest());
    });
  }

  #rest(): void {
    const nowMs = this.#ports.monotonicMs();
    const restMs = Math.min(this.#ports.dueMs(nowMs) - nowMs, REST_MS_MAX);
    if (this.#isStopped || restMs <= TICK_MS) return;
    this.#isResting = true;
    this.#plan(Math.ceil(restMs));
  }
}
