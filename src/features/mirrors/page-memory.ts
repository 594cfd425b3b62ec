// Divides the node's memory for pages among its mirrors. A page is the response to one FETCH.
//
// Invariant: a mirror waits only for pages that this node is storing, for other requests to its own source, and for
// requests that are younger than SLOW_MS. It never waits for a long poll, or for another source that has stalled.
import type { MemoryBudget, MemoryHolder } from '../../node/memory-budget.ts';
import { type DeadlineQueue, NOT_QUEUED, type Waiting } from '../../serve/tasks.ts';

export const PAGE_SIZE_MIN = 16 * 1024;
const PAGE_SIZE_MAX = 1024 * 1024;
/** A page doubles while it arrives within this time, so that a cut wastes little of a slow link. */
const PAGE_MS = 2_000;
/** A request that takes longer counts only toward its source's share, until its response arrives. */
export const SLOW_MS = 250;
const BYTES_MAX = 32 * 1024 * 1024;
const BUFFER_SHARE = 0.25;
/** While mirrors compete, a source's share is divided into smaller pages, so that their round trips overlap. */
const SHARE_PARTS_MAX = 4;
/** The long polls of this many mirrors fit into the memory together. */
const LONG_POLLS = 256;
/** A slow source may always have this many requests, so that one stalled log or connection does not stop its others. */
const SLOW_REQUESTS_MIN = 2;

export interface PageMemoryPorts {
  readonly budget: Pick<MemoryBudget, 'plan' | 'check'>;
  readonly deadlines: Pick<DeadlineQueue, 'add' | 'remove'>;
  readonly nowMs: () => number;
}

export interface PageRequest {
  /** Identifies the server or cluster that sends the page. */
  readonly source: string;
  readonly wantedBytes: number;
  /** The expected size of a batch. A source sends one whole batch, however small the requested page is. */
  readonly batchBytes: number;
}

export interface Reservation {
  /** The size to ask for. */
  readonly maxBytes: number;
  /** Replaces the estimate with the page's size. */
  received(bytes: number): void;
  /** Must be called, also after an error. Further calls have no effect. */
  release(): void;
}

interface Source {
  /** The number and the estimated size of its reservations, without long polls. */
  count: number;
  bytes: number;
  /** Whether its latest request has taken longer than SLOW_MS. */
  isSlow: boolean;
}

interface Waiter extends PageRequest {
  grant(reservation: Reservation): void;
}

export class PageMemory implements MemoryHolder {
  /** The pages that are being stored, and those that are expected within SLOW_MS. */
  bytes = 0;
  readonly #ports: PageMemoryPorts;
  readonly #bytesMax: number;
  readonly #sources = new Map<string, Source>();
  readonly #waiters = new Set<Waiter>();
  /** The number of sources that have a reservation. */
  #busySources = 0;
  /** The size of the large batches that long polls expect. */
  #awaitedBytes = 0;

  constructor(ports: PageMemoryPorts) {
    this.#ports = ports;
    this.#bytesMax = Math.min(BYTES_MAX, Math.floor(ports.budget.plan.bufferBytes * BUFFER_SHARE));
  }

  /** For a request that the source can answer at once. Requests get their memory in order, within each source's share. */
  reserve(request: PageRequest): Promise<Reservation> {
    return new Promise((grant) => {
      this.#waiters.add({ ...request, grant });
      this.#admit();
    });
  }

  /**
   * For a long poll, which holds no memory until its page arrives. Returns null if too many large batches could then
   * arrive at once. The caller must poll with `reserve` instead.
   */
  reserveLongPoll({ wantedBytes, batchBytes }: PageRequest): Reservation | null {
    const maxBytes = pageSizeWithin(wantedBytes, this.#bytesMax / LONG_POLLS);
    const largeBytes = batchBytes > maxBytes ? batchBytes : 0;
    const roomBytes = this.#ports.budget.plan.bufferBytes * BUFFER_SHARE - this.#awaitedBytes;
    if (largeBytes > 0 && this.#awaitedBytes > 0 && largeBytes > roomBytes) return null;
    this.#awaitedBytes += largeBytes;
    return this.#reservation(maxBytes, () => {
      this.#awaitedBytes -= largeBytes;
    });
  }

  #admit(): void {
    for (const waiter of this.#waiters) {
      const source = this.#sourceOf(waiter.source);
      const shareBytes = this.#bytesMax / Math.max(2, this.#busySources + (source.count === 0 ? 1 : 0));
      const parts = Math.min(SHARE_PARTS_MAX, this.#waiters.size + source.count);
      const maxBytes = pageSizeWithin(waiter.wantedBytes, shareBytes / parts);
      const bytes = Math.max(maxBytes, waiter.batchBytes);
      const countMin = source.isSlow ? SLOW_REQUESTS_MIN : 1;
      if (source.count >= countMin && source.bytes + bytes > shareBytes) continue;
      // Later requests wait too, or small pages would starve a large one.
      if (this.bytes > 0 && this.bytes + bytes > this.#bytesMax) return;
      this.#waiters.delete(waiter);
      waiter.grant(this.#start(source, maxBytes, bytes));
    }
  }

  #start(source: Source, maxBytes: number, bytes: number): Reservation {
    const { deadlines, nowMs } = this.#ports;
    if (source.count++ === 0) this.#busySources++;
    source.bytes += bytes;
    const reservation = this.#reservation(maxBytes, () => {
      deadlines.remove(timer);
      source.bytes -= bytes;
      if (--source.count === 0) this.#busySources--;
    });
    const timer: Waiting = {
      deadlineMs: nowMs() + SLOW_MS,
      bucket: NOT_QUEUED,
      expire: () => {
        source.isSlow = true;
        reservation.received(0);
      },
    };
    deadlines.add(timer);
    if (!source.isSlow) reservation.charge(bytes);
    const received = (pageBytes: number): void => {
      deadlines.remove(timer);
      source.isSlow = nowMs() >= timer.deadlineMs;
      reservation.received(pageBytes);
    };
    return { ...reservation, received };
  }

  #reservation(maxBytes: number, onRelease: () => void): Reservation & { charge(bytes: number): void } {
    let chargedBytes = 0;
    let isReleased = false;
    const charge = (bytes: number): void => {
      this.bytes += bytes - chargedBytes;
      chargedBytes = bytes;
      this.#ports.budget.check();
    };
    const received = (bytes: number): void => {
      // A response can arrive after its mirror has failed for another reason.
      if (isReleased) return;
      charge(bytes);
      this.#admit();
    };
    const release = (): void => {
      if (isReleased) return;
      onRelease();
      received(0);
      isReleased = true;
    };
    return { maxBytes, charge, received, release };
  }

  #sourceOf(name: string): Source {
    const source = this.#sources.get(name) ?? { count: 0, bytes: 0, isSlow: false };
    this.#sources.set(name, source);
    return source;
  }
}

/** Returns the size to ask for, after a page that took `elapsedMs`. */
export function nextPageSize(size: number, hasMore: boolean, elapsedMs: number): number {
  return Math.min(PAGE_SIZE_MAX, Math.max(PAGE_SIZE_MIN, size * (hasMore && elapsedMs < PAGE_MS ? 2 : 0.5)));
}

function pageSizeWithin(wantedBytes: number, shareBytes: number): number {
  return Math.min(wantedBytes, Math.max(PAGE_SIZE_MIN, Math.floor(shareBytes)));
}
