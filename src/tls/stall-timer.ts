// Measures how long a socket has had unsent bytes without sending any of them.
import type { Socket } from 'node:net';

/** At shutdown, a connection is closed after this long without progress. Its client resumes after the restart. */
export const SHUTDOWN_STALL_MS = 1_000;
/** A longer interval between two samples counts as this long, because the process itself may have been paused. */
export const SAMPLE_MS_MAX = 500;

/** Only the private handle shows the progress within one large write. Node's own socket timeouts use it too. */
export type SendingSocket = Pick<Socket, 'bytesWritten' | 'writableLength'> & {
  readonly _handle?: { readonly writeQueueSize?: number } | null;
};

export class StallTimer {
  /** A number that changes whenever the kernel accepts bytes. It is null while nothing is unsent. */
  #progress: number | null = null;
  #sampledMs = 0;
  #stalledMs = 0;

  /** Returns the time without progress, in milliseconds. Call it at least twice a second. */
  sample(socket: SendingSocket, nowMs: number): number {
    const unsent = socket.writableLength;
    const progress =
      unsent === 0 ? null : socket.bytesWritten - unsent - (socket._handle?.writeQueueSize ?? 0);
    const isStalled = progress !== null && progress === this.#progress;
    this.#stalledMs = isStalled ? this.#stalledMs + Math.min(nowMs - this.#sampledMs, SAMPLE_MS_MAX) : 0;
    this.#progress = progress;
    this.#sampledMs = nowMs;
    return this.#stalledMs;
  }
}
