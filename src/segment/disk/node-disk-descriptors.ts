// Limits how many files the disk has open, and counts them as they are opened and closed. When none is free, an
// opening waits for the next close, because most files are open for a moment only (a snapshot, the sync of a
// folder, a new segment). Without the wait, a log would fail an append and have to be truncated.
//
// Invariant: every file that is open or being opened is counted once.
import { DiskError } from '../../index/disk.ts';

/** How long an opening waits before it fails with EMFILE. */
const PATIENCE_MS = 2_000;
/** Sockets and other processes close descriptors too, without notice here. */
const LOOK_AGAIN_MS = 50;
/** Kept for the syncs of folders, because a rename is uncertain until its folder is synced. */
const RESERVED_MAX = 8;
/** Of a low limit only this part is kept for them. */
const RESERVED_SHARE = 1 / 8;
/** Above this part of the limit, no file should be open only for speed. */
const CROWDED_SHARE = 0.75;

/** No descriptor is left for this process, or in the whole system. */
const NONE_LEFT: ReadonlySet<string> = new Set(['EMFILE', 'ENFILE']);

export class Descriptors {
  #used = 0;
  readonly #limit: () => number;
  readonly #waiting: (() => void)[] = [];

  /** `limit` tells how many files may be open now. */
  constructor(limit: () => number = () => Infinity) {
    this.#limit = limit;
  }

  get used(): number {
    return this.#used;
  }

  get crowded(): boolean {
    return this.#used > CROWDED_SHARE * this.#limit();
  }

  /** Runs `open` when there is a descriptor for it. Rejects with DiskError: EMFILE or ENFILE after two seconds. */
  open<T>(path: string, open: () => Promise<T>): Promise<T> {
    const reserved = Math.min(RESERVED_MAX, Math.ceil(this.#limit() * RESERVED_SHARE));
    return this.#open(path, open, reserved, performance.now() + PATIENCE_MS);
  }

  /** The same for a folder that must be synced; it waits without a limit. */
  openFolder<T>(path: string, open: () => Promise<T>): Promise<T> {
    return this.#open(path, open, 0, Infinity);
  }

  /** A file was closed. */
  closed(): void {
    this.#used--;
    this.#waiting.shift()?.();
  }

  async #open<T>(path: string, open: () => Promise<T>, reserved: number, untilMs: number): Promise<T> {
    for (;;) {
      const isLast = performance.now() >= untilMs;
      if (this.#used < this.#limit() - reserved) {
        this.#used++;
        try {
          return await open();
        } catch (error) {
          this.closed();
          if (isLast || !NONE_LEFT.has((error as DiskError).code)) throw error;
        }
      } else if (isLast) throw new DiskError('EMFILE', 'open', path);
      await this.#nextClosed();
    }
  }

  #nextClosed(): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        this.#waiting.splice(this.#waiting.indexOf(look), 1);
        resolve();
      }, LOOK_AGAIN_MS);
      const look = (): void => {
        clearTimeout(timer);
        resolve();
      };
      this.#waiting.push(look);
    });
  }
}
