// Decides how many appends one connection may carry, so that a later request, such as an EXTEND, is delayed only briefly.
//
// Two things delay a request: the bytes that are ahead of it on the link, and a server that has stopped reading because
// `max_inflight` requests are open. A response proves that the server has read everything up to its request. While the
// window is full, the client also sends a PING as a probe. The probe measures the link without the time for a commit,
// and it releases the bytes of a log that does not respond. Time is an argument.

const SIZE_FIRST = 128 * 1024;
const SIZE_MIN = 32 * 1024;
/** Half of a server's default write buffer. It also limits the unacknowledged bytes of one log. */
const SIZE_MAX = 32 * 1024 * 1024;
/** The window holds what the link carries in this time plus `ROUND_TRIPS`. */
const DELAY_MS = 300;
const ROUND_TRIPS = 1.5;
/** A slower handshake more likely indicates a busy process than a long link. */
const ROUND_TRIP_MS_MAX = 1_000;
/** After this long without an append, the measured rate may be out of date. */
const IDLE_MS = 5_000;
/** A log may have this many times the number of unused requests, so a stalled log always leaves some to the others. */
const LOG_SHARE = 8;

/** The unanswered appends of one log on one connection. */
export interface LogLoad {
  readonly count: number;
  readonly bytes: number;
}

interface Probe {
  readonly position: number;
  /** The bytes that were ahead of the probe, and since when they have been in transit. */
  readonly bytes: number;
  readonly sinceMs: number;
}

export class SendWindow {
  /** The limit for the bytes in transit. The append that reaches it may exceed it. */
  size = SIZE_FIRST;
  /** How long the bytes ahead of the last probe took to arrive. */
  transitMs = 0;
  /** The rest of `max_inflight` is reserved for requests other than appends. */
  readonly #countMax: number;
  /** The rest of `#countMax` is reserved for logs that have no unanswered append. */
  readonly #sharedCountMax: number;
  #count = 0;
  #roundTripMs: number;
  /** Positions in the stream of all appended bytes. */
  #sentPosition = 0;
  #arrivedPosition = 0;
  /** When `#arrivedPosition` last advanced, or when the link stopped being idle. */
  #sinceMs = 0;
  #probe: Probe | null = null;

  /** `handshakeMs` is the first upper bound for the round trip. */
  constructor(maxInflight: number, handshakeMs: number) {
    const reserve = Math.ceil(maxInflight / 16);
    this.#countMax = Math.max(1, maxInflight - reserve);
    this.#sharedCountMax = this.#countMax - reserve;
    this.#roundTripMs = Math.min(ROUND_TRIP_MS_MAX, handshakeMs);
  }

  /** True if no log may send an append. */
  get isFull(): boolean {
    return this.#count >= this.#countMax || this.#isLinkFull;
  }

  get needsProbe(): boolean {
    return this.#probe === null && this.#isLinkFull;
  }

  get #isLinkFull(): boolean {
    return this.#sentPosition - this.#arrivedPosition >= this.size;
  }

  /** Whether a log is below its share of the window. */
  admits({ count, bytes }: LogLoad): boolean {
    return count === 0 || (count < LOG_SHARE * (this.#sharedCountMax - this.#count) && bytes < SIZE_MAX);
  }

  /** Counts an append, and returns the position to pass to `answered`. */
  sent(bytes: number, nowMs: number): number {
    if (this.#sentPosition === this.#arrivedPosition) {
      if (nowMs - this.#sinceMs > IDLE_MS) this.size = Math.min(this.size, SIZE_FIRST);
      this.#sinceMs = nowMs;
    }
    this.#count += 1;
    this.#sentPosition += bytes;
    return this.#sentPosition;
  }

  answered(position: number, nowMs: number): void {
    this.#count -= 1;
    this.#arrived(position, nowMs);
  }

  probeSent(): void {
    const bytes = this.#sentPosition - this.#arrivedPosition;
    this.#probe = { position: this.#sentPosition, bytes, sinceMs: this.#sinceMs };
  }

  probeAnswered(nowMs: number): void {
    const { position, bytes, sinceMs } = this.#probe!;
    this.#probe = null;
    this.#arrived(position, nowMs);
    this.transitMs = nowMs - sinceMs;
    this.#roundTripMs = Math.min(this.#roundTripMs, this.transitMs);
    // A traffic shaper passes the first bytes at full speed, so one probe may at most double the window.
    const growth = Math.min(2, (DELAY_MS + ROUND_TRIPS * this.#roundTripMs) / this.transitMs);
    this.size = Math.max(SIZE_MIN, Math.min(SIZE_MAX, bytes * growth));
  }

  #arrived(position: number, nowMs: number): void {
    if (position <= this.#arrivedPosition) return;
    this.#arrivedPosition = position;
    this.#sinceMs = nowMs;
  }
}
