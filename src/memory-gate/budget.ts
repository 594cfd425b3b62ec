// A memory budget that the requests of HTTP or Kafka share, so that many concurrent clients cannot exhaust memory.
import { getHeapStatistics } from 'node:v8';
import type { MemoryBudget, MemoryUse } from '../node/memory-budget.ts';

/** A holder of at most this many bytes is never refused, so large transfers cannot starve small ones. */
export const SMALL_SIZE = 16 * 1024;

/** Something that bytes can be charged to: a budget, or one reader's part of it. */
export type Account = Pick<Budget, 'take' | 'add' | 'release'>;

/**
 * The size of V8's old space, in bytes. V8 only reports a limit that includes the young generation, which is
 * the larger part when --max-old-space-size is small.
 */
export function oldSpaceSize(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  const mebibytes = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]);
  return mebibytes > 0 ? mebibytes * 1024 * 1024 : getHeapStatistics().heap_size_limit / 2;
}

/**
 * The bytes that the budget of a connections' gate always has: two of the largest batches, or less on a small node,
 * where these minimums together would exceed its buffers. An empty gate admits one holder of any size.
 */
export function gateSizeMin(maxBatch: number, node: MemoryBudget): number {
  return Math.min(2 * maxBatch, node.plan.bufferBytes / 8);
}

/** The limit for the half-received requests of one protocol. Slow senders must leave room for the node's other work. */
export function requestBytesMax(node: MemoryBudget): number {
  return node.plan.bufferBytes / 4;
}

export class Budget {
  readonly #sizeMax: number;
  readonly #sizeMin: number;
  readonly #node: MemoryBudget | undefined;
  #size = 0;

  /** Up to `sizeMin` bytes are always available. The rest, up to `sizeMax`, must fit the node's budget. */
  constructor(sizeMin: number, sizeMax: number, node?: MemoryBudget, use: MemoryUse = 'http') {
    this.#sizeMin = sizeMin;
    this.#sizeMax = sizeMax;
    this.#node = node;
    node?.addHolder(use, this);
  }

  get bytes(): number {
    return this.#size;
  }

  /** The bytes that this budget could have now, including those that are taken. */
  get capacity(): number {
    const fitInNode = this.#size + (this.#node?.availableBytes ?? Infinity);
    return Math.max(this.#sizeMin, Math.min(this.#sizeMax, fitInNode));
  }

  /**
   * Reserves `size` more bytes for a caller that already has `held`. Returns false and reserves nothing if
   * there is no room.
   */
  take(size: number, held = 0): boolean {
    if (held + size > SMALL_SIZE && !this.hasRoom(size)) return false;
    this.add(size);
    return true;
  }

  hasRoom(size: number): boolean {
    const total = this.#size + size;
    if (total <= this.#sizeMin) return true;
    return total <= this.#sizeMax && size <= (this.#node?.availableBytes ?? Infinity);
  }

  /** Counts bytes that are already in memory, even if they exceed the budget. */
  add(size: number): void {
    this.#size += size;
    this.#node?.check();
  }

  release(size: number): void {
    this.#size -= size;
  }
}
