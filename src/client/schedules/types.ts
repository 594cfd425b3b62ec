// What `client.schedule` and `client.schedules` take and give. Times are Unix ms on the server's clock.
import type { ScheduleSummary } from '../../wire/described-schedules.ts';

export type { ScheduleSummary };

/** Exactly one of `at` and `afterMs`, at most ten years ahead. */
export interface ScheduleOptions {
  /** When the records are due. A time in the past means now. */
  at?: Date | number | undefined;
  /** How long after the server has accepted them. */
  afterMs?: number | undefined;
  /**
   * 1 to 256 bytes. A repeat stores nothing while the records are pending, and for the log's window after that.
   * Other records or another time under the same key are refused with IDEMPOTENCY_KEY_REUSED.
   */
  idempotencyKey?: string | Uint8Array | undefined;
  /** The log's fence token; else FENCED. */
  fence?: number | undefined;
  /** Uid (hex) of the log that is meant. Default: the one this client has seen under the name. */
  logUid?: string | undefined;
  /** How long the call is tried. Default: the client's requestTimeoutMs. */
  timeoutMs?: number | undefined;
}

export interface ScheduleReceipt {
  /** The records have the ids from this one on, in their order. */
  readonly firstId: number;
  readonly count: number;
  readonly due: number;
  /** The idempotency key was known: nothing was stored, and this is the first receipt. */
  readonly duplicate: boolean;
}

export interface ScheduledRecord {
  readonly id: number;
  readonly due: number;
  /** The name of an identity. */
  readonly scheduledBy: string;
  readonly value: Buffer | null;
  readonly key: Buffer | null;
  readonly headers: readonly [string, Buffer][];
  /** The producer's clock; 0 = unset. */
  readonly clientTime: number;
  /** It cannot be read from the disk, so it has no content here and will not enter. */
  readonly damaged: boolean;
}

export interface ScheduleQuery {
  /** Records at most: 1 to 1,000, and 100 by default. A page of large records ends sooner. */
  limit?: number | undefined;
  /** The `next` of the page before. */
  after?: Pick<ScheduledRecord, 'due' | 'id'> | undefined;
}

export interface SchedulePage extends ScheduleSummary {
  /** In the order in which they will enter. */
  readonly records: ScheduledRecord[];
  /** Null on the last page. */
  readonly next: Pick<ScheduledRecord, 'due' | 'id'> | null;
}

/**
 * `not-pending`: it has entered the log or is on its way, was canceled before, or never existed.
 * `not-yours`: another identity has scheduled it, and this one is no administrator of the log.
 */
export type ScheduleOutcome = 'ok' | 'not-pending' | 'not-yours';
