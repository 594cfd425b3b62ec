// The interface between the senders of each kind of target and the loop that drives them (runner.ts). Types only.
import type { ForwardRow } from '../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { RateLimit } from './pacing.ts';
import type { ForwardPosition } from './position.ts';
import type { RefusalRun } from './refusals.ts';
import type { Backoff, FailureLog } from './retries.ts';
import type { ForwardSettings } from './settings.ts';

export interface SenderParts {
  readonly settings: ForwardSettings;
  readonly replica: LogReplica;
  readonly position: ForwardPosition;
  /** The backoff for upstream failures. */
  readonly backoff: Backoff;
  readonly failures: FailureLog;
  readonly refusals: RefusalRun;
  readonly rateLimit: RateLimit;
  /** Returns the monotonic time. */
  clockMs(): number;
  /** Ends the loop's sleep. */
  wake(): void;
  /** Returns false once the term is over or the node is shutting down. Called right before each request. */
  maySend(): boolean;
}

/** Describes when the sender next has work, unless the loop is woken earlier. */
export interface Idle {
  /** The monotonic time at which the sender next has work, or Infinity if none is planned. */
  readonly untilMs: number;
  /** True if new records should wake the loop. */
  readonly wantsRecords: boolean;
}

export interface Sender {
  /** True while a request is in flight, or its response has not advanced the position yet. */
  readonly isBusy: boolean;
  /**
   * Does the next unit of work, and resolves with null if it should be called again immediately. `row` is
   * committed and has no dying records. Rejects with ProtocolError for a local failure, and with
   * UnreadableError if the records at the position cannot be read.
   */
  step(row: ForwardRow): Promise<Idle | null>;
}
