// The end of a turn of the event loop: the work of one poll phase (appends to logs, answers to connections) is
// passed on once, not once per request. Logs come before sockets, because a disk write runs in the thread
// pool while the sockets are served.
import type { Gathering } from './gathering.ts';

export class Turn {
  /** Only a single node has one. */
  gathering: Gathering | null = null;
  /** Called when a turn gets its first work. */
  onBegin: () => void = () => {};
  /** Called before input from a socket is handled. A turn may have begun long before that input was sent. */
  onInput: () => void = () => {};
  #tasks: Array<() => void> = [];
  #flushes: Array<{ flush(): void }> = [];
  #scheduled = false;
  readonly #atEnd: (task: () => void) => void;

  /** `atEnd` runs a task at the end of the present turn. */
  constructor(atEnd: (task: () => void) => void = setImmediate) {
    this.#atEnd = atEnd;
  }

  /** Runs `task` once at the end of this turn, before any socket is written. */
  readonly defer = (task: () => void): void => {
    this.#tasks.push(task);
    this.schedule();
  };

  /** Calls `target.flush()` at the end of this turn. The caller must ask only once per turn. */
  flushLater(target: { flush(): void }): void {
    this.#flushes.push(target);
    this.schedule();
  }

  get isScheduled(): boolean {
    return this.#scheduled;
  }

  /** Makes sure that this turn has an end. */
  schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.onBegin();
    this.#atEnd(this.#run);
  }

  #runTasks(): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const task of tasks) task();
  }

  readonly #run = (): void => {
    // Twice, because a follower's task appends entries, and asks for the task that writes them.
    this.#runTasks();
    this.#runTasks();
    // With those that the tasks have asked for.
    const flushes = this.#flushes;
    this.#flushes = [];
    for (const target of flushes) target.flush();
    this.#scheduled = false;
    this.gathering?.noteTurnEnd();
    if (this.#tasks.length + this.#flushes.length > 0) this.schedule();
  };
}
