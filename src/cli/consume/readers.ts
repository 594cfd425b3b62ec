// Runs the readers of one `consume` command: one for a plain log, or one per partition of a topic.
//
// Invariant: when one reader fails, all stop, and the command ends only after each has stored its position.
import type { ExitCode } from '../command.ts';
import { Interrupt } from '../interrupt.ts';
import { stopWaiting, whenStdoutGone } from '../output/stdout.ts';

const SHARE_SIZE_MIN = 64 * 1024;

export class Readers {
  readonly interrupt = new Interrupt();
  /** Each call of `stop` calls these. */
  readonly onStop = new Set<() => void>();
  /** The number of logs at the start. */
  readonly width: number;
  /** How many more records --count allows. */
  left: number;
  isStopped: boolean;
  readonly #running: Promise<void>[] = [];
  #failure: unknown = null;
  #lastTurn = Promise.resolve();

  constructor(count: number, width: number) {
    this.left = count;
    this.width = width;
    this.isStopped = count === 0;
    this.interrupt.whenRaised(this.stop);
    this.interrupt.whenRaised(stopWaiting);
    whenStdoutGone(this.stop);
  }

  add(reader: Promise<void>): void {
    this.#running.push(reader.catch(this.#fail));
  }

  /** Waits for all readers, including those that are added meanwhile. Rejects with the first failure. */
  async finish(): Promise<ExitCode> {
    for (const reader of this.#running) await reader;
    this.stop();
    if (this.#failure !== null) throw this.#failure;
    return this.interrupt.done();
  }

  readonly stop = (): void => {
    this.isStopped = true;
    for (const listener of this.onStop) listener();
  };

  readonly #fail = (error: unknown): void => {
    this.#failure ??= error;
    this.stop();
  };

  count(records: number): void {
    this.left -= records;
    if (this.left === 0) this.stop();
  }

  /** Returns one reader's part of a buffer size. */
  shareOf(size: number): number {
    return Math.max(SHARE_SIZE_MIN, Math.floor(size / this.width));
  }

  /** Runs `step` after the earlier steps of all readers, unless they have stopped. */
  inTurn(step: () => Promise<void>): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(() => (this.isStopped ? undefined : step())).catch(this.#fail);
    return this.#lastTurn;
  }

  /** Resolves with null if the readers stop first. */
  unlessStopped<T>(work: Promise<T>): Promise<T | null> {
    return new Promise((resolve, reject) => {
      const abandon = (): void => resolve(null);
      this.onStop.add(abandon);
      void work.then(resolve, reject).finally(() => this.onStop.delete(abandon));
    });
  }
}
