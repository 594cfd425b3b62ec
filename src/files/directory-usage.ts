// Measures the disk space of a directory, as `du` does. A directory of many logs takes seconds, so the measurement
// runs in the background, only on request, and callers get the latest result.
//
// Invariant: at most one file operation is in progress, so a measurement leaves the thread pool to the logs.
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';

/** The unit of `Stats.blocks`. */
const BLOCK_SIZE = 512;
/** A request waits for a measurement until that has run for this long. */
const WAIT_MS = 250;
/** A request does not wait at all if the previous measurement found more files than this. */
const AWAITED_FILES_MAX = 2000;
/** The pause after a measurement, which bounds the share of time that frequent requests can cost. */
const PAUSE_MS_PER_FILE = 3;
/** An entry was removed or replaced during the measurement, or belongs to another user, as `lost+found` does. */
const SKIPPED_CODES: ReadonlySet<string | undefined> = new Set(['ENOENT', 'ENOTDIR', 'EACCES']);

export interface Usage {
  /** The allocated bytes of each entry of the directory, including everything inside it. */
  readonly entries: ReadonlyMap<string, number>;
  /** The time since the measurement began. */
  readonly ageMs: number;
}

export class DirectoryUsage {
  readonly #path: string;
  readonly #nowMs: () => number;
  #latest: { readonly entries: Usage['entries']; readonly startedMs: number } | null = null;
  /** Null unless a measurement is in progress. Resolves when it ends, or after WAIT_MS. */
  #waiting: Promise<void> | null = null;
  #dueMs = -Infinity;
  /** The files and folders that the current or latest measurement has visited. */
  #fileCount = 0;
  #isStopped = false;

  constructor(path: string, monotonicMs: () => number) {
    this.#path = path;
    this.#nowMs = monotonicMs;
  }

  /** Null until a measurement has succeeded. */
  get latest(): Usage | null {
    const latest = this.#latest;
    return latest && { entries: latest.entries, ageMs: Math.round(this.#nowMs() - latest.startedMs) };
  }

  /** Starts a measurement if one is due, and waits briefly for it. */
  async refresh(): Promise<void> {
    if (this.#waiting === null && this.#nowMs() >= this.#dueMs) {
      this.#waiting = new Promise((resolve) => {
        const timer = setTimeout(resolve, this.#fileCount > AWAITED_FILES_MAX ? 0 : WAIT_MS);
        void this.#measure().finally(() => {
          clearTimeout(timer);
          this.#waiting = null;
          resolve();
        });
      });
    }
    await this.#waiting;
  }

  /** Abandons the measurement in progress. */
  stop(): void {
    this.#isStopped = true;
  }

  async #measure(): Promise<void> {
    const startedMs = this.#nowMs();
    this.#fileCount = 0;
    try {
      const entries = new Map<string, number>();
      for (const name of await readdir(this.#path)) {
        entries.set(name, await this.#sizeOf(join(this.#path, name)));
      }
      if (!this.#isStopped) this.#latest = { entries, startedMs };
    } catch (error) {
      // A partial sum would be too low, so the previous result remains, with its age.
      if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    }
    this.#dueMs = this.#nowMs() + PAUSE_MS_PER_FILE * this.#fileCount;
  }

  async #sizeOf(path: string): Promise<number> {
    if (this.#isStopped) return 0;
    this.#fileCount++;
    let bytes = 0;
    try {
      const stats = await lstat(path);
      bytes = stats.blocks * BLOCK_SIZE;
      if (!stats.isDirectory()) return bytes;
      for (const name of await readdir(path)) bytes += await this.#sizeOf(join(path, name));
    } catch (error) {
      if (!SKIPPED_CODES.has((error as NodeJS.ErrnoException).code)) throw error;
    }
    return bytes;
  }
}
