// Divides a budget among the readers of one HTTP port, or among connections. Each uses it through a Ticket.
//
// Readers are grouped by their source, which is a link, a log and key on the main port, or a connection.
// Waiting sources are served in turn, and the readers of one source in the order of their arrival.
//
// Invariants: a source is admitted only up to a quarter of the budget, but always for one page. A reader that
// waits here holds no records.
import { SAMPLE_MS_MAX, SHUTDOWN_STALL_MS } from '../tls/stall-timer.ts';
import type { Budget } from './budget.ts';

const SOURCE_SHARE = 0.25;
/** While other readers wait, a holder is evicted after this long without progress. */
export const STALL_MS = 10_000;
/** A request that is being received has made progress each time that this many more bytes have arrived. */
export const PROGRESS_SIZE = 64 * 1024;
const TICK_MS = 250;

export interface Waiter {
  readonly wantedBytes: number;
  /** Reports that the gate has charged `wantedBytes` to the waiter's source. */
  admit(): void;
}

export interface Watched {
  /** Evicts the holder if it has made no progress for `stallMsMax`. */
  tick(nowMs: number, elapsedMs: number, stallMsMax: number): void;
}

interface Source {
  readonly name: string;
  bytes: number;
  readonly waiters: Set<Waiter>;
}

export class MemoryGate {
  readonly budget: Budget;
  readonly watched = new Set<Watched>();
  isShuttingDown = false;
  /** Whether a request that cannot wait was refused since the last tick. */
  hasRefused = false;
  /** The sources that have bytes or waiters. */
  readonly #sources = new Map<string, Source>();
  /** The sources that have waiters, in the order of their next turn. */
  readonly #queue = new Set<Source>();
  /** Whether the next waiter lacks room in the budget, and not only in the share of its source. */
  #isFull = false;
  #tickedMs = 0;

  constructor(budget: Budget) {
    this.budget = budget;
  }

  get hasWaiters(): boolean {
    return this.#queue.size > 0;
  }

  /** Whether a reader of this source may take `size` bytes without overtaking a waiter. */
  hasRoom(name: string, size: number): boolean {
    const source = this.#sources.get(name);
    if (source !== undefined && (source.waiters.size > 0 || !this.#fitsShare(source, size))) return false;
    return !this.#isFull && this.#fitsBudget(size);
  }

  /**
   * Whether other readers have exceeded a limit since `reservedBytes` were reserved. That happens when a page is
   * much larger as JSON than in the log.
   */
  isOverdrawn(name: string, reservedBytes: number): boolean {
    const { bytes, capacity } = this.budget;
    const sourceBytes = this.#sources.get(name)?.bytes ?? 0;
    return bytes - reservedBytes > capacity || sourceBytes - reservedBytes > SOURCE_SHARE * capacity;
  }

  /** Adds to the charged bytes, or releases bytes if `size` is negative. Small responses have no source. */
  charge(name: string | null, size: number): void {
    if (size > 0) this.budget.add(size);
    else this.budget.release(-size);
    if (name !== null) this.assign(name, size);
    if (size < 0 && this.#queue.size > 0) this.#admitWaiters();
  }

  /** Counts bytes that are already charged to the budget toward a source. */
  assign(name: string, size: number): void {
    const source = this.#sourceOf(name);
    source.bytes += size;
    this.#forgetIfUnused(source);
  }

  enqueue(name: string, waiter: Waiter): void {
    const source = this.#sourceOf(name);
    source.waiters.add(waiter);
    this.#queue.add(source);
    this.#admitWaiters();
  }

  dequeue(name: string, waiter: Waiter): void {
    const source = this.#sourceOf(name);
    source.waiters.delete(waiter);
    if (source.waiters.size === 0) this.#queue.delete(source);
    this.#forgetIfUnused(source);
    this.#admitWaiters();
  }

  tick(nowMs: number): void {
    if (nowMs - this.#tickedMs < TICK_MS) return;
    const elapsedMs = Math.min(nowMs - this.#tickedMs, SAMPLE_MS_MAX);
    this.#tickedMs = nowMs;
    // Other users of the node's memory do not report their releases.
    this.#admitWaiters();
    const isWanted = this.#queue.size > 0 || this.hasRefused;
    const stallMsMax = this.isShuttingDown ? SHUTDOWN_STALL_MS : isWanted ? STALL_MS : Infinity;
    this.hasRefused = false;
    for (const ticket of this.watched) ticket.tick(nowMs, elapsedMs, stallMsMax);
  }

  #admitWaiters(): void {
    this.#isFull = false;
    // The loop also visits the sources that it moves to the end of the queue.
    for (const source of this.#queue) {
      const waiter: Waiter = source.waiters.values().next().value!;
      const size = waiter.wantedBytes;
      if (!this.#fitsShare(source, size)) continue;
      this.#isFull = !this.#fitsBudget(size);
      if (this.#isFull) return;
      source.waiters.delete(waiter);
      this.#queue.delete(source);
      if (source.waiters.size > 0) this.#queue.add(source);
      source.bytes += size;
      this.budget.add(size);
      waiter.admit();
    }
  }

  #fitsShare({ bytes }: Source, size: number): boolean {
    return bytes === 0 || bytes + size <= SOURCE_SHARE * this.budget.capacity;
  }

  #fitsBudget(size: number): boolean {
    return this.budget.bytes === 0 || this.budget.hasRoom(size);
  }

  #sourceOf(name: string): Source {
    let source = this.#sources.get(name);
    if (source === undefined) {
      source = { name, bytes: 0, waiters: new Set() };
      this.#sources.set(name, source);
    }
    return source;
  }

  #forgetIfUnused({ name, bytes, waiters }: Source): void {
    if (bytes === 0 && waiters.size === 0) this.#sources.delete(name);
  }
}
