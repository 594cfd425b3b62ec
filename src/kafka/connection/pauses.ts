// Finds the requests that have waited while this process was paused. It relies on the frequent ticks of a cluster node.

/** No client gives up on a node within a shorter pause. */
const PAUSE_MS_MIN = 3_000;
/** The requests that have waited in the sockets, including sockets not yet accepted, are read within this time. */
const BACKLOG_MS = 1_000;

export class ProcessPauses {
  #runningMs = Infinity;
  #resumedMs = -Infinity;

  tick(nowMs: number): void {
    if (nowMs - this.#runningMs >= PAUSE_MS_MIN) this.#resumedMs = nowMs;
    this.#runningMs = nowMs;
  }

  /** Whether a request that was read at `receivedMs` may have been sent before the latest pause ended. */
  mayHaveDelayed(receivedMs: number, nowMs: number): boolean {
    // After a pause, the sockets are read before the first tick.
    this.tick(nowMs);
    return receivedMs < this.#resumedMs + BACKLOG_MS;
  }
}
