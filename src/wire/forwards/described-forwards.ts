// Forwards and their dead letters as the server reports them to the client, the HTTP API and the dashboard.
// This is plain data that can be shown as JSON, and it contains no secret.
import type { FORWARD_STATES } from './forward-states.ts';
import type { ForwardStatistics } from '../statistics.ts';

export type ForwardState = (typeof FORWARD_STATES)[number];

/** The state and statistics of a forward. */
export interface ForwardStatus extends ForwardStatistics {
  /** The forward's name in the server's settings. */
  readonly name: string;
  /** The log whose records the forward sends. */
  readonly log: string;
  /** The target with possible secrets removed. Empty if the forward is no longer in the settings. */
  readonly target: string;
  /** The name of the target log if it is compacted. It is absent until the leader has reached the target. */
  readonly compactedTarget?: string;
  /** Present if the target lacks the records that were sent before this offset, as after it was recreated. */
  readonly missingBefore?: number;
  /** The log that receives the forward's dead letters. */
  readonly deadLetterLog: string;
  /** In the state `held`, nothing is sent until an operator intervenes. `lastError` says what to do. */
  readonly state: ForwardState;
  /** The log's leader, which is the node that sends. Empty if unknown. */
  readonly leader: string;
  /**
   * The number of records not known to be delivered. This and `oldestAgeMs` are NaN in the state `unknown`.
   */
  readonly behind: number;
  /** The age of the oldest undelivered record, or 0 if there is none. */
  readonly oldestAgeMs: number;
  /** Records delivered since the forward was created. */
  readonly sent: number;
  /** Records written to the dead-letter log since the forward was created. */
  readonly dead: number;
  /**
   * Why the forward is retrying or held, or else a warning. Empty if there is no problem. The upstream's
   * response text is included only for clients with the `read` permission.
   */
  readonly lastError: string;
  /** The time of the last error in Unix ms, or 0 if there has been none. */
  readonly lastErrorAt: number;
  /** Records refused since the last accepted one. Ten in a row suggest that the forward is misconfigured. */
  readonly refusalsInARow: number;
}

/** A record that a forward did not deliver. */
export interface ForwardDeadLetter {
  /** The offset in the dead-letter log, which identifies the dead letter. */
  readonly letter: number;
  /** The offset of the original record in the forwarded log. */
  readonly offset: number;
  /** When the record was dead-lettered, in Unix ms. */
  readonly deadAt: number;
  /** `refused`, `partly accepted`, `unsendable` or `skipped`. */
  readonly reason: string;
  /** The status of the upstream's response. Empty if there was none. */
  readonly status: string;
  /** The text of the upstream's response. Empty if there was none. */
  readonly answer: string;
  /** True if the dead letter is queued for resending. */
  readonly isQueued: boolean;
  /** The size of the record's value in bytes. */
  readonly size: number;
  /** The start of the record's value, as text. */
  readonly preview: string;
}

/** The result of `forwards.deadLetters`. */
export interface ForwardDeadLetterPage {
  /** The dead letters on this page. */
  readonly letters: ForwardDeadLetter[];
  /** The `from` of the next page, or null on the last page. An empty page is not necessarily the last. */
  readonly next: number | null;
}

export interface LetterCounts {
  /** The number of dead letters that this call queued or discarded. */
  readonly letters: number;
  /**
   * Dead letters that were skipped because they contain no record, belong to another forward, are newer than
   * a restored log, or were named but are no longer waiting.
   */
  readonly skipped: number;
  /** Partly accepted dead letters that were left out because the call did not name them. */
  readonly partlyAccepted: number;
}

/** The result of `forwards.retryDead` and `forwards.discardDead`. */
export interface ForwardLetterResult extends ForwardStatus, LetterCounts {}
