// One direction of the way between two nodes over one plane: the connection in use, the attempt to make one, and who may send
// entries next.
import type { EndTurn } from '../raft/driver/ports.ts';
import type { PeerLink } from './link.ts';

/** The default window. With this many bytes under way to one node, entries wait in their log. At twice as many all messages are dropped. */
export const WINDOW_SIZE = 16 * 1024 * 1024;
/** Questions may exceed a full window by this many bytes, until entries have had room again. */
const EXCESS_SIZE_MAX = 1024 * 1024;

/** The connection by which this node sends to another one over one plane. */
export class Lane {
  link: PeerLink | null = null;
  /** The one before `link`, until the other side has taken what was sent over it: a connection is replaced without loss. */
  former: PeerLink | null = null;
  /** `link` was made with a certificate that has been replaced. */
  isOld = false;
  /** The attempt under way, and when it began. */
  dialing: { readonly sinceMs: number; isOld: boolean } | null = null;
  /** In a row that led to no connection that lasted. */
  attempts = 0;
  nextMs = 0;
  readonly #turns: Array<(end: EndTurn | null) => void> = [];
  /** Whose turn it is. */
  #holder: EndTurn | null = null;
  #excessBytes = 0;
  readonly #windowSize: number;

  constructor(windowSize: number) {
    this.#windowSize = windowSize;
  }

  turn(): Promise<EndTurn | null> | null {
    if (this.link === null || (this.#holder === null && this.#turns.length === 0 && this.#hasRoom)) return null;
    return new Promise((resolve) => {
      this.#turns.push(resolve);
      this.goOn();
    });
  }

  /** Whether a question may be sent now. Entries for a slow node refill the window at once, which must not starve it. */
  admitQuestion(size: number): boolean {
    if (this.#isBelowDefaultWindow) return true;
    if (this.#excessBytes >= EXCESS_SIZE_MAX) return false;
    this.#excessBytes += size;
    return true;
  }

  get #isBelowDefaultWindow(): boolean {
    return this.link !== null && this.link.pendingBytes < WINDOW_SIZE;
  }

  get #hasRoom(): boolean {
    return this.link !== null && this.link.pendingBytes < this.#windowSize;
  }

  /** Gives the next turn. One at a time, so that few entries are read ahead of the connection. */
  goOn(): void {
    if (this.#isBelowDefaultWindow) this.#excessBytes = 0;
    if (this.#holder !== null || this.#turns.length === 0 || !this.#hasRoom) return;
    const end = (): void => {
      if (this.#holder !== end) return;
      this.#holder = null;
      this.goOn();
    };
    this.#holder = end;
    this.#turns.shift()!(end);
  }

  /** Says that this node is there. With the first beat over `link` the other side closes `former`. */
  beat(beat: Buffer): void {
    if (this.former?.isDone) this.former = null;
    (this.former ?? this.link)?.beat(beat);
  }

  /** One side has a new certificate. The connection, and any handshake in progress, may use the old one. */
  renew(): void {
    this.isOld = this.link !== null;
    if (this.dialing !== null) this.dialing.isOld = true;
  }

  lost(): void {
    this.link = this.former = null;
    this.#holder = null;
    for (const resolve of this.#turns.splice(0)) resolve(null);
  }
}

/**
 * Whether a heartbeat interval has begun between two ticks. Beats, digests and their answers all go by this, so that they
 * share a packet: most of what an idle node spends is the cost of waking up.
 */
export function isBeatBetween(lastMs: number, nowMs: number, heartbeatMs: number): boolean {
  return Math.floor(nowMs / heartbeatMs) > Math.floor(lastMs / heartbeatMs);
}
