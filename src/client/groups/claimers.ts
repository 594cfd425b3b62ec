// Which claims a worker sends for its free handlers: to its one log, or to several in an order of priority.
import { CLAIM_RECORDS_MAX } from '../../wire/groups.ts';

/** Claims under way to one log. With one, a handler that becomes free would wait for the sync of another's. */
const CLAIMS_MAX = 4;
/** A log that takes longer to say whether it has records, as one without a leader, holds up no other. */
const PATIENCE_MS = 1_000;

export interface ClaimOrder {
  /** The place of the log in the worker's list. */
  readonly rank: number;
  readonly limit: number;
  /** False: it is answered at once, also without records. */
  readonly waits: boolean;
  readonly signal: AbortSignal;
}

export interface ClaimPorts {
  /** Resolves with the number of records that came, or null without an answer. Never rejects. */
  claim(order: ClaimOrder): Promise<number | null>;
  /** `fill` may have more to do. */
  changed(): void;
}

export interface Claimer {
  /** Sends the claims that are missing. `free`: handlers that have no record. */
  fill(free: number): void;
  /** Ends the claims under way. */
  cancel(): void;
}

export function claimerFor(logCount: number, ports: ClaimPorts): Claimer {
  return logCount === 1 ? new SingleClaimer(ports) : new PriorityClaimer(logCount, ports);
}

/** Never asks for more records than there are free handlers. */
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
  /** It had no record, and a claim that waits will tell when it has one. */
  isEmpty: boolean;
  claim: { readonly waits: boolean; readonly cancel: AbortController } | null;
}

/**
 * Asks a log only while all before it are empty. Each empty log has a waiting claim for one record, so
 * records of several logs may arrive for one free handler; the worker gives back what it cannot begin.
 */
class PriorityClaimer implements Claimer {
  readonly #ports: ClaimPorts;
  readonly #logs: readonly Standing[];

  constructor(logCount: number, ports: ClaimPorts) {
    this.#ports = ports;
    this.#logs = Array.from({ length: logCount }, (_, rank) => ({ rank, isEmpty: false, claim: null }));
  }

  fill(free: number): void {
    for (const log of this.#logs) {
      if (free > 0) {
        if (log.claim === null) void this.#claim(log, Math.min(free, CLAIM_RECORDS_MAX));
        if (!log.isEmpty) return;
      } else if (log.claim === null || log.claim.waits) {
        // Nobody watches it until a handler is free, and then it is asked anew.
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
    const patience = waits ? undefined : setTimeout(passOver, PATIENCE_MS);
    log.claim = { waits, cancel };
    const count = await this.#ports.claim({ rank, limit: waits ? 1 : free, waits, signal: cancel.signal });
    clearTimeout(patience);
    log.claim = null;
    log.isEmpty = !count && !cancel.signal.aborted;
    this.#ports.changed();
  }
}
