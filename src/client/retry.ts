// Asking again: after which pause, and when at another node.
//
// Any node passes on what only the leader of a log can do. One that goes on saying that there is no leader may be cut off from
// the others, so after a while the next address is tried.
import { ErrorCode as Status } from '../wire/errors.ts';
import type { ProtocolError } from '../wire/errors.ts';
import type { Way } from './connection/link.ts';
import type { ClientMachine } from './connection/machine.ts';
import { exponentialDelayMs } from '../wire/backoff.ts';
import { performance } from './timers.ts';

/** Doublings after which the pause no longer grows, whatever the bounds. */
const DOUBLINGS_MAX = 20;

/**
 * Pauses between attempts: exponential with full jitter, so that the clients of a restarted server do not all
 * come back at once.
 */
export class Backoff {
  attempt = 0;
  readonly #minMs: number;
  readonly #maxMs: number;
  readonly #random: () => number;
  readonly #growth: number;

  /** `growth`: by how much the bound grows with each attempt. */
  constructor(minMs: number, maxMs: number, random: () => number, growth = 2) {
    this.#minMs = minMs;
    this.#maxMs = Math.max(minMs, maxMs);
    this.#random = random;
    this.#growth = growth;
  }

  /** The pause before the next attempt, from minMs up to a bound that grows; at least `atLeastMs`. */
  nextMs(atLeastMs = 0): number {
    const retries = Math.min(this.attempt, DOUBLINGS_MAX / Math.log2(this.#growth));
    const bound = exponentialDelayMs(this.#minMs, this.#maxMs, retries, this.#growth);
    this.attempt += 1;
    return Math.max(atLeastMs, Math.round(this.#minMs + this.#random() * (bound - this.#minMs)));
  }

  /** To be called after a success. */
  reset(): void {
    this.attempt = 0;
  }
}

const PAUSE_MIN_MS = 10;
const PAUSE_MAX_MS = 1_000;
/** So slow that a pause is a fraction of what was waited before: the end of an election is noticed soon. */
const PAUSE_GROWTH = 1.25;
/** How long a node may say that it lacks the leader or records, or that it stops: longer than an election takes. */
const PATIENCE_MS = 1_000;
const OTHERS_MAY_SERVE: ReadonlySet<number> = new Set([
  Status.NOT_LEADER, Status.NO_LEADER, Status.BEHIND, Status.OFFSET_OUT_OF_RANGE, Status.SHUTTING_DOWN,
]);

/** What one user of a link remembers of its refusals. */
export class Retry {
  readonly #pauses: Backoff;
  /** The connection that has refused, and since when, by a monotonic clock. */
  #machine: ClientMachine | null = null;
  #sinceMs = 0;

  constructor(random: () => number) {
    this.#pauses = new Backoff(PAUSE_MIN_MS, PAUSE_MAX_MS, random, PAUSE_GROWTH);
  }

  /** The pause after a refusal with `error`. */
  nextMs(error: ProtocolError, link: Way): number {
    const { machine } = link;
    const nowMs = performance.now();
    if (this.#machine !== machine) this.#sinceMs = nowMs;
    this.#machine = machine;
    if (machine !== null && nowMs - this.#sinceMs >= PATIENCE_MS && OTHERS_MAY_SERVE.has(error.status)) link.leave(machine, error);
    return this.#pauses.nextMs(error.retryAfterMs);
  }

  /** To be called after a success. */
  reset(): void {
    this.#pauses.reset();
    this.#machine = null;
  }
}
