// Limits the bytes that a node has accepted and not yet written, or has passed on to a leader that has not yet responded.
// Above the limit, the node stops reading from its clients until the bytes fall to half of it. A request that was read
// is never refused for this reason.
//
// Invariant: the appends of other nodes wait only for this node's own work, and never for the bytes that it has passed
// on. Otherwise two nodes that pass appends to each other could each wait for the other.

/** A pause of this length is reported. A healthy node resumes within a few syncs. */
const STALLED_MS = 10_000;

export class MemoryGate {
  bytes = 0;
  /** The part of `bytes` that waits for other nodes. */
  passedBytes = 0;
  paused = false;
  readonly limitBytes: number;
  /** Called whenever `holdsPeers` has become false. */
  onPeersAdmitted: () => void = () => {};
  readonly #onPause: (paused: boolean) => void;
  /** The first tick of the current pause, and the time from then to the latest one. */
  #pausedAtMs: number | null = null;
  #pausedMs = 0;

  constructor(limitBytes: number, onPause: (paused: boolean) => void) {
    this.limitBytes = limitBytes;
    this.#onPause = onPause;
  }

  /** The bytes that wait only for this node. */
  get localBytes(): number {
    return this.bytes - this.passedBytes;
  }

  /**
   * Whether the appends of other nodes must wait. The threshold is the one at which clients resume, so a steady stream
   * of such appends cannot keep the clients paused.
   */
  get holdsPeers(): boolean {
    return this.paused && this.localBytes > this.limitBytes / 2;
  }

  /** Describes a pause that does not end, or is '' if there is none. */
  get problem(): string {
    if (this.#pausedMs < STALLED_MS) return '';
    const cause = this.passedBytes > this.localBytes ? 'other nodes' : 'its disk';
    return `its clients have been paused for ${Math.floor(this.#pausedMs / 1000)} s, because their appends wait for ${cause}`;
  }

  add(bytes: number): void {
    this.bytes += bytes;
    if (this.paused || this.bytes <= this.limitBytes) return;
    this.paused = true;
    this.#onPause(true);
  }

  remove(bytes: number): void {
    const heldPeers = this.holdsPeers;
    this.bytes -= bytes;
    this.#resumeIfLow();
    if (heldPeers && !this.holdsPeers) this.onPeersAdmitted();
  }

  addPassed(bytes: number): void {
    this.passedBytes += bytes;
    this.add(bytes);
  }

  removePassed(bytes: number): void {
    this.passedBytes -= bytes;
    this.bytes -= bytes;
    this.#resumeIfLow();
  }

  /** `nowMs` must not count pauses of the process. */
  tick(nowMs: number): void {
    if (!this.paused) return;
    this.#pausedAtMs ??= nowMs;
    this.#pausedMs = nowMs - this.#pausedAtMs;
  }

  #resumeIfLow(): void {
    if (!this.paused || this.bytes > this.limitBytes / 2) return;
    this.paused = false;
    this.#pausedAtMs = null;
    this.#pausedMs = 0;
    this.#onPause(false);
  }
}
