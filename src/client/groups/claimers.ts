// Decides which claims a worker sends for its free handlers, either to a single log or to several in priority
// order.
import { CLAIM_RECORDS_MAX } from '../../wire/groups/groups.ts';
import { clearTimeout, performance, setTimeout } from '../timers.ts';

/**
 * The maximum number of claims in flight to one log. With only one, a handler that becomes free would have to
 * wait for the sync of another handler's claim.
 */
const CLAIMS_MAX = 4;
/**
 * A log that takes longer than this to respond, for example because it has no leader, is treated as empty so
 * that it does not block the others.
 */
const RESPONSE_TIMEOUT_MS = 1_000;
/** A partition with records keeps its turn for this long, so that short jobs do not each poll all empty partitions. */
const TURN_MS = 100;

export interface ClaimOrder {
  /** The index of the log in the worker's list. */
  readonly rank: number;
  readonly limit: number;
  /** If false, the server responds immediately even when it has no records. */
  readonly waits: boolean;
  readonly signal: AbortSignal;
}

export interface ClaimPorts {
  /**
   * Sends a claim. Resolves with the number of records received, or null if there was no response. Never
   * rejects.
   */
  claim(order: ClaimOrder): Promise<number | null>;
  /** Signals that `fill` should be called again. */
  changed(): void;
}

export interface Claimer {
  /** Sends any further claims needed for `free` idle handlers. */
  fill(free: number): void;
  /** Cancels the claims in flight. */
  cancel(): void;
}

export function claimerFor(logCount: number, ports: ClaimPorts): Claimer {
  return logCount === 1 ? new SingleClaimer(ports) : new PriorityClaimer(logCount, ports);
}

/** Claims from one log, and never requests more records than there are free handlers. */
class SingleClaimer implements Claimer {
  readonly #ports: ClaimPorts;
  #claims = 0;
  #asked = 0;
  #cancel = new AbortController();

  constructor(ports: ClaimPorts) {
    this.#ports = ports;
  }

  fill(free: number): void {
    while (this.#claims < CLAIMS_MAX && free > this.#asked) {
      void this.#claim(Math.min(free - this.#asked, CLAIM_RECORDS_MAX));
    }
  }

  cancel(): void {
    this.#cancel.abort();
    this.#cancel = new AbortController();
  }

  async #claim(limit: number): Promise<void> {
    this.#claims += 1;
    this.#asked += limit;
    await this.#ports.claim({ rank: 0, limit, waits: true, signal: this.#cancel.signal });
    this.#claims -= 1;
    this.#asked -= limit;
    this.#ports.changed();
  }
}

interface Standing {
  readonly rank: number;
  /** Lower values come first. The partitions of a topic share one, and take turns. */
  readonly priority: number;
  /** True if the log had no records. A waiting claim then detects the next record. */
  isEmpty: boolean;
  turnEndsMs: number | null;
  claim: { readonly waits: boolean; readonly cancel: AbortController } | null;
}

/**
 * Claims from a log only while all higher-priority logs are empty. Each empty log has a waiting claim for one
 * record, so several logs may deliver a record for one free handler. The worker releases the records it
 * cannot start.
 */
export class PriorityClaimer implements Claimer {
  readonly #ports: ClaimPorts;
  readonly #logs: Standing[] = [];

  constructor(logCount: number, ports: ClaimPorts) {
    this.#ports = ports;
    for (let priority = 0; priority < logCount; priority++) this.add(priority);
  }

  /** Adds a log, which gets the next rank. */
  add(priority: number): void {
    this.#logs.push({ rank: this.#logs.length, priority, isEmpty: false, turnEndsMs: null, claim: null });
    this.#logs.sort((a, b) => a.priority - b.priority);
  }

  /** Keeps a log first among those of its priority until its turn ends, and then makes it the last. */
  #rotate(log: Standing): void {
    const nowMs = performance.now();
    log.turnEndsMs ??= nowMs + TURN_MS;
    const isOver = nowMs >= log.turnEndsMs;
    if (isOver) log.turnEndsMs = null;
    this.#logs.push(...this.#logs.splice(0, this.#logs.indexOf(log) + Number(isOver)));
    this.#logs.sort((a, b) => a.priority - b.priority);
  }

  fill(free: number): void {
    for (const log of this.#logs) {
      if (free > 0) {
        if (log.claim === null) void this.#claim(log, Math.min(free, CLAIM_RECORDS_MAX));
        if (!log.isEmpty) return;
      } else if (log.claim === null || log.claim.waits) {
        // Stop watching the log while no handler is free. It is polled again when one is.
        log.claim?.cancel.abort();
        log.isEmpty = false;
      }
    }
  }

  cancel(): void {
    for (const log of this.#logs) {
      log.claim?.cancel.abort();
      log.isEmpty = false;
    }
  }

  async #claim(log: Standing, free: number): Promise<void> {
    const { rank, isEmpty: waits } = log;
    const cancel = new AbortController();
    const passOver = (): void => {
      log.isEmpty = true;
      this.#ports.changed();
    };
    const timeout = waits ? undefined : setTimeout(passOver, RESPONSE_TIMEOUT_MS);
    log.claim = { waits, cancel };
    const count = await this.#ports.claim({ rank, limit: waits ? 1 : free, waits, signal: cancel.signal });
    clearTimeout(timeout);
    log.claim = null;
    if (count && !waits) this.#rotate(log);
    log.isEmpty = !count && !cancel.signal.aborted;
    this.#ports.changed();
  }
}
