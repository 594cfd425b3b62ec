// The responses of one connection. Requests may finish in any order, but Kafka's clients expect the responses in the
// order of the requests.
import type { Progress } from './memory.ts';

/** The place of one request in the order. `chunks` is null until the request has finished. */
export interface ResponseSlot {
  chunks: readonly Buffer[] | null;
}

export class ResponseQueue implements Progress {
  /** The queued bytes that the socket has accepted, and those that it has not accepted yet. */
  bytesMoved = 0;
  unsentBytes = 0;
  readonly #slots: ResponseSlot[] = [];
  #chunks: Buffer[] = [];

  /** The number of requests whose responses are not queued yet. */
  get openCount(): number {
    return this.#slots.length;
  }

  get isWaitingForPeer(): boolean {
    return this.unsentBytes > 0;
  }

  open(): ResponseSlot {
    const slot = { chunks: null };
    this.#slots.push(slot);
    return slot;
  }

  complete(slot: ResponseSlot, chunks: readonly Buffer[]): void {
    slot.chunks = chunks;
    while (this.#slots[0]?.chunks) {
      for (const chunk of this.#slots.shift()!.chunks!) {
        this.#chunks.push(chunk);
        this.unsentBytes += chunk.length;
      }
    }
  }

  /** Removes up to `sizeMax` bytes from the queue. The caller reports them with `written` later. */
  take(sizeMax: number): Buffer[] {
    let count = 0;
    let size = 0;
    while (count < this.#chunks.length && size < sizeMax) size += this.#chunks[count++]!.length;
    const taken = this.#chunks.splice(0, count);
    if (size > sizeMax) {
      const last = taken.pop()!;
      const cut = last.length - (size - sizeMax);
      taken.push(last.subarray(0, cut));
      this.#chunks.unshift(last.subarray(cut));
    }
    return taken;
  }

  written(size: number): void {
    this.unsentBytes -= size;
    this.bytesMoved += size;
  }
}
