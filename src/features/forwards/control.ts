// The interface through which the rest of a node uses its forwards. Types only; forwards.ts implements them.
//
// The asynchronous calls work on any node of a cluster, because the log's leader handles them. They reject
// with a ProtocolError whose message says what to do:
// - POSITION_NOT_FOUND: there is no such forward, or the identity has no permission on its log
// - FORBIDDEN: a change requires admin on the log
// - POSITION_MISMATCH: the forward has nothing to skip, or is at a different offset
// - INVALID_ARGUMENT: the call does not apply to this forward
// - the errors of any request: NO_LEADER, TIMEOUT, OFFSET_OUT_OF_RANGE, …
import type {
  ForwardDeadLetterPage,
  ForwardLetterResult,
  ForwardStatus,
} from '../../wire/forwards/described-forwards.ts';
import type { Identity } from '../../wire/session/ports.ts';
import type { ForwardSettings } from './settings.ts';

/**
 * Selects the dead letters in `letters`, or all waiting ones if it is omitted. `limit` keeps only the oldest
 * of them.
 */
export interface LetterChoice {
  readonly letters?: readonly number[] | undefined;
  readonly limit?: number | undefined;
  /** Without `letters`, the records from this offset on keep their dead letters. */
  readonly before?: number | undefined;
}

export interface ForwardWait {
  readonly timeoutMs: number;
  /** The `until` of an earlier result, to resume that wait. */
  readonly until?: number | undefined;
  /** Polled during the wait. Returning true ends the wait early, like a timeout. */
  readonly isAbandoned?: (() => boolean) | undefined;
}

export interface ForwardWaitResult {
  /**
   * True if the position has reached `until`, no dead letter is queued, and the upstream, if it is a sidelog,
   * has confirmed that it has the records. False after a timeout.
   */
  readonly isDone: boolean;
  /** The log's end when the wait began. */
  readonly until: number;
  readonly status: ForwardStatus;
}

export interface ForwardSkip {
  /** Write no dead letter. */
  readonly discard: boolean;
  /** Skip only if this is the next record, which makes a repeated call harmless. */
  readonly offset?: number | undefined;
}

export interface ForwardSkipResult {
  /** The offset of the skipped record. */
  readonly offset: number;
  readonly status: ForwardStatus;
}

export interface ForwardControl {
  /** The forwards in this node's settings. */
  readonly configured: readonly ForwardSettings[];
  /**
   * Resolves once `log` exists and each of its forwards has a position, or immediately if it has no forwards.
   * The spool calls this before each append, and it is very cheap after the first call.
   */
  ensurePositions(log: string): Promise<void>;
  /**
   * Returns the forwards whose logs this node leads, and those that it cannot set up. The statuses contain no
   * record data.
   */
  local(): ForwardStatus[];

  /**
   * Lists the forwards that the identity may see, sorted by name. Includes positions whose forward is no
   * longer in the settings.
   */
  list(identity: Identity): Promise<ForwardStatus[]>;
  status(identity: Identity, name: string): Promise<ForwardStatus>;
  /** Waits until the forward has processed all records that are in the log now. */
  wait(identity: Identity, name: string, options: ForwardWait): Promise<ForwardWaitResult>;
  /** Skips the next record. */
  skip(identity: Identity, name: string, options: ForwardSkip): Promise<ForwardSkipResult>;
  /**
   * Continues from the current position under a new origin. This resolves the error "two logs share one
   * identity".
   */
  newOrigin(identity: Identity, name: string): Promise<ForwardStatus>;
  dismiss(identity: Identity, name: string): Promise<ForwardStatus>;
  /**
   * Moves the position. Moving forward counts the skipped records as discarded; moving back resends records.
   */
  move(identity: Identity, name: string, to: number | 'earliest' | 'next'): Promise<ForwardStatus>;
  /**
   * Deletes the position of a forward that is no longer in the settings. Drop-read may then delete its
   * backlog.
   */
  forget(identity: Identity, name: string): Promise<void>;

  /**
   * Lists the waiting and queued dead letters, starting at `from`. Requires consume on both the forwarded log
   * and the dead-letter log.
   */
  deadLetters(
    identity: Identity,
    name: string,
    from?: number,
    limit?: number,
  ): Promise<ForwardDeadLetterPage>;
  /** Queues dead letters, each of which is then sent once more. */
  retryDead(identity: Identity, name: string, choice: LetterChoice): Promise<ForwardLetterResult>;
  /**
   * Marks dead letters as no longer waiting. They remain in the dead-letter log. `before` limits 'all' by record
   * offset.
   */
  discardDead(
    identity: Identity,
    name: string,
    letters: readonly number[] | 'all',
    before?: number,
  ): Promise<ForwardLetterResult>;
}
