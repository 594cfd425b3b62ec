// Delays small write groups as gather-rule.ts decides. It only delays the start of a write, so it affects neither
// durability nor order.
import { Latch } from '../segment/gates.ts';
import type { GatheringPort } from '../segment/log-options.ts';
import { GatherRule, type Habit } from './gather-rule.ts';
import type { Turn } from './turn.ts';

export interface GatheringPorts {
  monotonicMs(): number;
  /** Runs `task` after the next poll of the sockets, and well within `leftMs`. */
  poll(task: () => void, leftMs: number): void;
}

export class Gathering implements GatheringPort {
  /** How many groups have waited. */
  waitCount = 0;
  readonly #rule = new GatherRule();
  readonly #gathered = new Latch();
  readonly #turn: Turn;
  readonly #ports: GatheringPorts;
  #isPolling = false;

  constructor(turn: Turn, ports: GatheringPorts) {
    this.#turn = turn;
    this.#ports = ports;
    turn.gathering = this;
  }

  nowMs(): number {
    return this.#ports.monotonicMs();
  }

  noteSync(beganMs: number): void {
    // The syncs of other logs must not prolong a wait.
    if (!this.#gathered.isAwaited) this.#rule.noteSync(beganMs, this.nowMs());
  }

  noteOutput(habit: Habit): void {
    this.#rule.noteOutput(habit);
  }

  noteInput(habit: Habit, nowMs: number): void {
    this.#rule.noteInput(habit, nowMs);
  }

  /** The appends of this turn are queued, and its output has left. */
  noteTurnEnd(): void {
    this.#rule.noteOutputEnd();
    if (this.#gathered.isAwaited) this.#continueWait();
  }

  wait(): Promise<void> | null {
    if (this.#rule.waitMs(this.nowMs()) === 0) return null;
    this.waitCount++;
    this.#turn.schedule();
    return this.#gathered.wait();
  }

  #continueWait(): void {
    const leftMs = this.#rule.waitMs(this.nowMs());
    if (leftMs === 0) this.#gathered.release();
    if (leftMs === 0 || this.#isPolling) return;
    this.#isPolling = true;
    this.#ports.poll(this.#afterPoll, leftMs);
  }

  readonly #afterPoll = (): void => {
    this.#isPolling = false;
    // Input that has just arrived is appended at the end of its turn.
    if (this.#gathered.isAwaited && !this.#turn.isScheduled) this.#continueWait();
  };
}
