// Decides when a client leaves a node that responds but cannot serve it, such as one with a failed disk or
// without a path to the leader.
//
// The client cannot tell a broken node from a broken cluster. It therefore tries each address once without
// delay, and then stays longer at each node, so that an outage does not cause a reconnect storm.
import { ErrorCode } from '../../wire/errors.ts';

/** How long a node may report that it has no leader. An election takes less time. */
const LEADERLESS_MS_MAX = 1_000;
const STAY_MS_FIRST = 2_000;
const STAY_MS_MAX = 16_000;
/** Failures that are further apart than this belong to separate outages. */
const OUTAGE_GAP_MS = 60_000;

/** One of these errors is enough to try another node. */
const NODE_FAULTS: ReadonlySet<number> = new Set([
  ErrorCode.TIMEOUT,
  ErrorCode.LOG_STOPPED,
  ErrorCode.INTERNAL,
]);

export class Failover {
  readonly #addressCount: number;
  readonly #random: () => number;
  /** How often the client has left a node during the current outage. */
  #moves = 0;
  #movedAtMs = Number.NEGATIVE_INFINITY;
  #staysUntilMs = Number.NEGATIVE_INFINITY;
  /** When the current node first reported that it has no leader. */
  #leaderlessSinceMs = Number.NEGATIVE_INFINITY;

  constructor(addressCount: number, random: () => number) {
    this.#addressCount = addressCount;
    this.#random = random;
  }

  /** Forgets the errors of the previous connection. */
  connected(): void {
    this.#leaderlessSinceMs = Number.NEGATIVE_INFINITY;
  }

  /** Records an error response of the current node. Returns true if another node might do better. */
  suspectsNode(status: number, nowMs: number): boolean {
    if (status !== ErrorCode.NO_LEADER) return NODE_FAULTS.has(status);
    if (nowMs - this.#leaderlessSinceMs > OUTAGE_GAP_MS) this.#leaderlessSinceMs = nowMs;
    return nowMs - this.#leaderlessSinceMs >= LEADERLESS_MS_MAX;
  }

  /** Returns true, and counts the move, unless the client has moved too often recently. */
  tryMove(nowMs: number): boolean {
    if (nowMs < this.#staysUntilMs) return false;
    this.#moves = nowMs - this.#movedAtMs > OUTAGE_GAP_MS ? 1 : this.#moves + 1;
    this.#movedAtMs = nowMs;
    const rounds = Math.floor(this.#moves / this.#addressCount);
    const stayMs = rounds === 0 ? 0 : Math.min(STAY_MS_MAX, STAY_MS_FIRST * 2 ** (rounds - 1));
    this.#staysUntilMs = nowMs + (stayMs * (1 + this.#random())) / 2;
    return true;
  }
}
