// Bytes that all HTTP requests together may hold, so that many clients at once cannot fill the memory.
import { getHeapStatistics } from 'node:v8';

/** Taking so little is never refused, so large transfers cannot shut out small ones. */
const SMALL_SIZE = 16 * 1024;

/**
 * Bytes of heap for objects that live long. V8 tells only a limit that includes the young generation, which
 * is the larger part under a small --max-old-space-size.
 */
export function oldSpaceSize(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  const mebibytes = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]);
  return mebibytes > 0 ? mebibytes * 1024 * 1024 : getHeapStatistics().heap_size_limit / 2;
}

export class Budget {
  readonly #sizeMax: number;
  #size = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /**
   * Counts `size` more bytes for one who has `held`. False, and nothing is counted, when there is no room.
   */
  take(size: number, held = 0): boolean {
    if (held + size > SMALL_SIZE && this.#size + size > this.#sizeMax) return false;
    this.#size += size;
    return true;
  }

  /** Counts bytes that are in memory already. */
  add(size: number): void {
    this.#size += size;
  }

  release(size: number): void {
    this.#size -= size;
  }
}
