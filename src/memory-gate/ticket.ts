// One holder's use of the MemoryGate: the bytes that it has reserved or is sending, and its place in the queue.
//
// A reader reserves room before it encodes a page. If that fails, it drops the page, waits until the gate has
// reserved the room, and reads again. A small page needs no room, so the gate never delays a reader of small events.
import { StallTimer, type Transfer } from '../tls/stall-timer.ts';
import { type Account, SMALL_SIZE } from './budget.ts';
import type { MemoryGate, Waiter, Watched } from './gate.ts';

/** The size to which the pages of event streams shrink while the budget is short. */
export const SHORT_PAGE_SIZE = 64 * 1024;
/** One call of `wait` takes at most this long. */
export const WAIT_MS = 5_000;

/**
 * The request or connection that holds a ticket's memory. While others wait for memory, the gate evicts a watched
 * holder that is waiting for its peer and has moved no bytes for STALL_MS.
 */
export interface Holder extends Transfer {
  /** The name of the holder's source. It is read only if a page is large. */
  readonly source: string;
  readonly isClosed: boolean;
  /** Closes the holder, which must then release its memory. */
  evict(): void;
}

export class Ticket implements Account, Waiter, Watched {
  /** The size of the reservation that was refused, or 0. */
  wantedBytes = 0;
  reservedBytes = 0;
  readonly #gate: MemoryGate;
  readonly #holder: Holder;
  /** Null until the first large page. */
  #source: string | null = null;
  /** All charged bytes, including the reserved ones. */
  #bytes = 0;
  #isQueued = false;
  #waitedMs = 0;
  #wake: ((isAdmitted: boolean) => void) | null = null;
  /** Null until the gate watches the holder. */
  #stall: StallTimer | null = null;

  constructor(gate: MemoryGate, holder: Holder) {
    this.#gate = gate;
    this.#holder = holder;
  }

  /** Whether the reader must call `wait` before its next read. */
  get isRefused(): boolean {
    return this.wantedBytes > 0;
  }

  hasRoom(size: number): boolean {
    return this.#gate.hasRoom(this.#joinSource(), size);
  }

  /** Changes the reservation to `size` bytes. If there is no room, releases it and returns false. */
  reserve(size: number): boolean {
    const fits = size <= SMALL_SIZE || this.#fitsLarge(size);
    const change = (fits ? size : 0) - this.reservedBytes;
    this.wantedBytes = fits ? 0 : size;
    this.reservedBytes += change;
    this.add(change);
    return fits;
  }

  #fitsLarge(size: number): boolean {
    const reserved = this.reservedBytes;
    if (reserved === 0) return this.hasRoom(size);
    if (this.#gate.isOverdrawn(this.#joinSource(), reserved)) return false;
    return size - reserved <= SMALL_SIZE || this.hasRoom(size - reserved);
  }

  /** Replaces the reservation with a charge of `size` bytes, which the caller must release. */
  commit(size: number): void {
    const change = size - this.reservedBytes;
    this.reservedBytes = 0;
    this.add(change);
  }

  take(size: number): boolean {
    if (!this.reserve(size)) return false;
    this.commit(size);
    return true;
  }

  add(size: number): void {
    if (size === 0) return;
    this.#bytes += size;
    this.#gate.charge(this.#source, size);
  }

  release(size: number): void {
    this.add(-size);
  }

  /**
   * Waits for the reservation that was refused. Resolves with false after WAIT_MS or an `interrupt`. The reader then
   * keeps its place until `cancel`.
   */
  wait(): Promise<boolean> {
    if (this.#holder.isClosed) return Promise.resolve(false);
    if (this.isRefused && !this.#isQueued) {
      this.watch();
      this.#isQueued = true;
      this.#gate.enqueue(this.#joinSource(), this);
    }
    if (!this.isRefused) return Promise.resolve(true);
    this.#waitedMs = 0;
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  admit(): void {
    this.#isQueued = false;
    this.#bytes += this.wantedBytes;
    this.reservedBytes = this.wantedBytes;
    this.wantedBytes = 0;
    this.#endWait(true);
  }

  interrupt(): void {
    this.#endWait(false);
  }

  /** Leaves the queue and releases the reservation. Committed bytes stay charged. */
  cancel(): void {
    if (this.#isQueued) this.#gate.dequeue(this.#source!, this);
    this.#isQueued = false;
    this.interrupt();
    this.commit(0);
  }

  /** Lets the gate evict the holder if it stalls. Returns false if the holder is closed or was watched before. */
  watch(): boolean {
    if (this.#stall !== null || this.#holder.isClosed) return false;
    this.#stall = new StallTimer();
    this.#gate.watched.add(this);
    return true;
  }

  /** Must be called when a watched holder closes. */
  unwatch(): void {
    this.#gate.watched.delete(this);
  }

  tick(nowMs: number, elapsedMs: number, stallMsMax: number): void {
    this.#waitedMs += elapsedMs;
    if (this.#waitedMs >= WAIT_MS) this.interrupt();
    if (this.#stall!.sample(this.#holder, nowMs) >= stallMsMax) this.#holder.evict();
  }

  #endWait(isAdmitted: boolean): void {
    this.#wake?.(isAdmitted);
    this.#wake = null;
  }

  #joinSource(): string {
    if (this.#source !== null) return this.#source;
    this.#source = this.#holder.source;
    this.#gate.assign(this.#source, this.#bytes);
    return this.#source;
  }
}
