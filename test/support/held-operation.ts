// Makes one operation of a simulated disk slow: it ends only when the test releases it, while all others continue.
import type { DiskOperation } from './sim-disk.ts';

export class HeldOperation {
  #matches: ((operation: DiskOperation) => boolean) | null = null;
  #end: (() => void) | null = null;

  /** The option `schedule` of the SimDisk. */
  readonly schedule = (end: () => void, operation: DiskOperation): void => {
    if (this.#matches?.(operation) !== true) {
      queueMicrotask(end);
      return;
    }
    this.#matches = null;
    this.#end = end;
  };

  get isHeld(): boolean {
    return this.#end !== null;
  }

  /** Holds the next operation that matches. */
  hold(matches: (operation: DiskOperation) => boolean): void {
    this.#matches = matches;
  }

  release(): void {
    const end = this.#end;
    this.#matches = null;
    this.#end = null;
    end?.();
  }
}
