// The only timer of a node. It ticks every 50 ms while work is in progress. An idle node sleeps until its
// next deadline, and any turn that does work wakes it.
//
// Invariant: the ticker never sleeps for more than about a second, which is how often a node checks its disk
// and its files.
import { noteActivity } from '../start/garbage.ts';
import type { Turn } from '../tls/turn.ts';

export const TICK_MS = 50;
/**
 * Slightly over a second, because a timer may fire a millisecond early, and once-a-second work must not slip
 * to the end of the next sleep.
 */
export const REST_MS_MAX = 1005;

interface TickerPorts {
  readonly turn: Pick<Turn, 'defer' | 'onBegin'>;
  monotonicMs(): number;
  /** Runs `task` after `ms`. Returns a function that cancels it. */
  after(ms: number, task: () => void): () => void;
  /** Runs `task` after pending input has been read. */
  afterInput(task: () => void): void;
  /** `lateMs` is how much later than scheduled the timer fired. */
  tick(lateMs: number): void;
  /**
   * Returns the monotonic time of the next deadline, not counting once-a-second work. Returns `nowMs` if the
   * node is busy.
   */
  dueMs(nowMs: number): number;
}

export class Ticker {
  readonly #ports: TickerPorts;
  #cancel = (): void => {};
  #plannedMs = 0;
  #isIdle = false;
  #isStopped = false;

  constructor(ports: TickerPorts) {
    this.#ports = ports;
    ports.turn.onBegin = () => {
      noteActivity();
      this.wake();
    };
    this.#plan(TICK_MS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#isIdle = false;
    this.#cancel();
  }

  /** Resumes regular ticks if the ticker is sleeping. */
  wake(): void {
    if (!this.#isIdle) return;
    this.#isIdle = false;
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
    this.#isIdle = false;
    this.#plan(TICK_MS);
    // After a stall, the bytes that wait in the sockets are read before deadlines are checked.
    ports.afterInput(() => {
      ports.tick(lateMs);
      // The tick runs in its own turn. Sleep only after that turn, so that it does not wake the ticker.
      ports.turn.defer(() => this.#rest());
    });
  }

  #rest(): void {
    const nowMs = this.#ports.monotonicMs();
    const restMs = Math.min(this.#ports.dueMs(nowMs) - nowMs, REST_MS_MAX);
    if (this.#isStopped || restMs <= TICK_MS) return;
    this.#isIdle = true;
    this.#plan(Math.ceil(restMs));
  }
}
