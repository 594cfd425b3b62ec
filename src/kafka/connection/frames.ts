// Splits the bytes of a connection into requests, each of which begins with its size.
//
// Invariant: nothing is allocated for a request before `open` is called, so the session can check its size first.
import { NO_BYTES } from '../../kafka-wire/schema.ts';

const SIZE_FIELD_SIZE = 4;
const API_KEY_SIZE = 2;

export class RequestFrames {
  #unread: Buffer = NO_BYTES;
  /** The open request, and the number of its bytes that have arrived. */
  #frame: Buffer | null = null;
  #filled = 0;

  /** Whether a request is open but incomplete. */
  get isReceiving(): boolean {
    return this.#frame !== null;
  }

  get unreadSize(): number {
    return this.#unread.length;
  }

  push(chunk: Buffer): void {
    this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
  }

  /** Returns the size and the API key of the next request, or null if they have not arrived. */
  peek(): { readonly size: number; readonly apiKey: number } | null {
    const unread = this.#unread;
    if (unread.length < SIZE_FIELD_SIZE) return null;
    const size = unread.readUInt32BE(0);
    if (size < API_KEY_SIZE) return { size, apiKey: -1 };
    return unread.length < SIZE_FIELD_SIZE + API_KEY_SIZE
      ? null
      : { size, apiKey: unread.readInt16BE(SIZE_FIELD_SIZE) };
  }

  /** Begins to collect the request that `peek` has returned. A request that is complete is not copied. */
  open(size: number): void {
    this.#consume(SIZE_FIELD_SIZE);
    const isComplete = this.#unread.length >= size;
    this.#frame = isComplete ? this.#consume(size) : Buffer.allocUnsafe(size);
    this.#filled = isComplete ? size : 0;
  }

  /** Returns the open request without its size field, or null while it is incomplete. */
  take(): Buffer | null {
    const frame = this.#frame!;
    if (this.#filled < frame.length)
      this.#filled += this.#consume(frame.length - this.#filled).copy(frame, this.#filled);
    if (this.#filled < frame.length) return null;
    this.#frame = null;
    return frame;
  }

  #consume(sizeMax: number): Buffer {
    const unread = this.#unread;
    this.#unread = sizeMax >= unread.length ? NO_BYTES : unread.subarray(sizeMax);
    return unread.subarray(0, sizeMax);
  }
}
