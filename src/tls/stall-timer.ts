// Measures how long a transfer has waited for its peer without moving any bytes.
import type { Socket } from 'node:net';

/** At shutdown, a connection is closed after this long without progress. Its client resumes after the restart. */
export const SHUTDOWN_STALL_MS = 1_000;
/** A longer interval between two samples counts as this long, because the process itself may have been paused. */
export const SAMPLE_MS_MAX = 500;

export interface Transfer {
  /** Whether the peer must read or send bytes before the transfer can finish. */
  readonly isWaitingForPeer: boolean;
  /** Changes whenever the transfer makes progress. Its absolute value has no meaning. */
  readonly bytesMoved: number;
}

/** Only the private handle shows the progress within one large write. Node's own socket timeouts use it too. */
export type SendingSocket = Pick<Socket, 'bytesWritten' | 'writableLength'> & {
  readonly _handle?: { readonly writeQueueSize?: number } | null;
};

/** The output of a socket. Bytes have moved once the kernel has accepted them. */
export class SocketOutput implements Transfer {
  readonly #owner: { readonly socket: SendingSocket | null };

  /** The owner may get or lose its socket later, as an HTTP response does. */
  constructor(owner: { readonly socket: SendingSocket | null }) {
    this.#owner = owner;
  }

  get isWaitingForPeer(): boolean {
    return (this.#owner.socket?.writableLength ?? 0) > 0;
  }

  get bytesMoved(): number {
    const { socket } = this.#owner;
    if (socket === null) return 0;
    return socket.bytesWritten - socket.writableLength - (socket._handle?.writeQueueSize ?? 0);
  }
}

export class StallTimer {
  /** The last sample of `bytesMoved`, or null if the transfer was not waiting for its peer. */
  #progress: number | null = null;
  #sampledMs = 0;
  #stalledMs = 0;

  /** Returns the time without progress, in milliseconds. Call it at least twice a second. */
  sample(transfer: Transfer, nowMs: number): number {
    const progress = transfer.isWaitingForPeer ? transfer.bytesMoved : null;
    const isStalled = progress !== null && progress === this.#progress;
    this.#stalledMs = isStalled ? this.#stalledMs + Math.min(nowMs - this.#sampledMs, SAMPLE_MS_MAX) : 0;
    this.#progress = progress;
    this.#sampledMs = nowMs;
    return this.#stalledMs;
  }
}
