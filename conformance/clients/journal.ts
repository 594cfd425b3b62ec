// What happens in one case, in order. Every wait of a case looks again at each new entry, so none polls.
import { Failure } from '../engine/failure.ts';

const LINE_SIZE_MAX = 200;
const LINES_MAX = 60;

export class Journal {
  /** The newest entries, for the report of a failure. */
  readonly lines: string[] = [];
  readonly #beganMs = performance.now();
  readonly #waiters = new Set<() => void>();
  #failure: Error | null = null;

  note(text: string): void {
    const line = `${(performance.now() - this.#beganMs).toFixed(0).padStart(5)} ms  ${text}`;
    this.lines.push(line.length > LINE_SIZE_MAX ? `${line.slice(0, LINE_SIZE_MAX)}…` : line);
    if (this.lines.length > LINES_MAX) this.lines.shift();
    queueMicrotask(() => {
      for (const look of this.#waiters) look();
    });
  }

  /** Ends the case, whatever it is waiting for. The first failure counts. */
  fail(error: Error): void {
    this.#failure ??= error;
    this.note(error.message);
  }

  throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  /** Calls `then` once `holds` does, which may be never. */
  whenever(holds: () => boolean, then: () => void): void {
    const look = (): void => {
      if (holds() && this.#waiters.delete(look)) then();
    };
    this.#waiters.add(look);
  }

  /** Resolves with what `find` gives once that is something, or with undefined after `limitMs`. */
  async within<T>(limitMs: number, find: () => T | false | undefined): Promise<T | undefined> {
    let found: T | undefined;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#waiters.delete(look);
        resolve();
      };
      const look = (): void => {
        found = find() || undefined;
        if (found !== undefined || this.#failure !== null) end();
      };
      // If the suite itself was held up, what waits in its sockets is read first.
      const timer = setTimeout(() => setImmediate(end), limitMs);
      this.#waiters.add(look);
      look();
    });
    this.throwIfFailed();
    return found;
  }

  /** @throws Failure when `what` has not come after `limitMs`. */
  async until<T>(what: string, limitMs: number, find: () => T | false | undefined): Promise<T> {
    const found = await this.within(limitMs, find);
    if (found === undefined) throw new Failure(`waited in vain for ${what}`, what, `none in ${limitMs} ms`);
    return found;
  }
}
