// Option and result types of `client.schedule` and `client.schedules`. Times are Unix ms on the server's
// clock.
import type { ScheduledStatus, ScheduleSummary } from '../../wire/schedules/described-schedules.ts';

export type { ScheduledStatus, ScheduleSummary };

/** Set exactly one of `at` and `afterMs`. The due time can be at most ten years ahead. */
export interface ScheduleOptions {
  /** When the records are due. A time in the past means now. */
  at?: Date | number | undefined;
  /** The delay, counted from when the server accepts the records. */
  afterMs?: number | undefined;
  /**
   * A key of 1 to 256 bytes. A repeated request stores nothing while the records are pending, and for the
   * log's idempotency window after that. Reusing the key with different records or a different time fails
   * with IDEMPOTENCY_KEY_REUSED.
   */
  idempotencyKey?: string | Uint8Array | undefined;
  /**
   * Atomically cancels the pending records that have the same `idempotencyKey`. Rejects with WRONG_STATE if one
   * of them is already appended or in transit.
   */
  replace?: boolean | undefined;
  /**
   * With `afterMs` and one record: replaces the record that has the same debounce key, record key and `task` header,
   * unless that record is due.
   */
  debounce?: ScheduleDebounce | undefined;
  /** The log's fence token. A different token rejects with FENCED. */
  fence?: number | undefined;
  /** The uid of the intended log, in hex. Default: the uid that this client has seen for the name. */
  logUid?: string | undefined;
  /** The timeout of the call, including retries. Default: the client's requestTimeoutMs. */
  timeoutMs?: number | undefined;
}

/** Merges a burst of scheduled records into the last one. */
export interface ScheduleDebounce {
  /** A key of 1 to 256 bytes. It is separate from idempotency keys. */
  key: string;
  /** The record is due at most this long after the first call of its burst. Default: no limit. */
  maxWaitMs?: number | undefined;
}

/** The result of `client.schedule`. */
export interface ScheduleReceipt {
  /** The id of the first record. The other records have consecutive ids. */
  readonly firstId: number;
  /** The number of records. */
  readonly count: number;
  /** When the records are due, in Unix milliseconds. */
  readonly due: number;
  /** True if the idempotency key was already known. Nothing was stored, and this is the original receipt. */
  readonly duplicate: boolean;
  /** True for a duplicate whose original was canceled. Nothing is scheduled; use `replace` or a new key. */
  readonly canceled: boolean;
  /** True if `replace` or `debounce` canceled pending records. */
  readonly replaced: boolean;
}

/** A record that the server will append when it is due. */
export interface ScheduledRecord {
  /** Identifies the record among the scheduled records of its log. */
  readonly id: number;
  /** When the record is due, in Unix milliseconds. */
  readonly due: number;
  /** The name of the identity that scheduled the record. */
  readonly scheduledBy: string;
  /** The record's value, or null if it has none. */
  readonly value: Buffer | null;
  /** The record's key, or null if it has none. */
  readonly key: Buffer | null;
  /** The record's headers, as pairs of name and value. */
  readonly headers: readonly [string, Buffer][];
  /** The timestamp set by the producer, or 0 if unset. */
  readonly clientTime: number;
  /** True if the record cannot be read from disk. It has no content here and will not be appended. */
  readonly damaged: boolean;
}

/** Selects a page of `schedules.list`. */
export interface ScheduleQuery {
  /** The page size: 1 to 1,000, default 100. A page of large records may be shorter. */
  limit?: number | undefined;
  /** The `next` of the previous page. */
  after?: Pick<ScheduledRecord, 'due' | 'id'> | undefined;
}

/** One page of a log's pending records. */
export interface SchedulePage extends ScheduleSummary {
  /** The records, in the order in which they will be appended. */
  readonly records: ScheduledRecord[];
  /** Null on the last page. */
  readonly next: Pick<ScheduledRecord, 'due' | 'id'> | null;
}

/**
 * `not-pending`: the record has been or is being appended, was already canceled, or never existed.
 * `not-yours`: another identity scheduled the record, and the caller has neither `jobs` nor `admin` on the log.
 */
export type ScheduleOutcome = 'ok' | 'not-pending' | 'not-yours';
