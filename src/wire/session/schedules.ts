// The scheduled records of the typed service (logs.ts). Times are Unix ms.
import type { DueTime, ScheduledOutcome, ScheduledRecord, ScheduleStats } from '../schedules.ts';
import type { LogRef } from './logs.ts';

export type { DueTime };

export interface NewScheduled {
  /** One batch, whose records are all due at the same time. */
  readonly batch: Buffer;
  readonly due: DueTime;
  readonly idempotencyKey?: Buffer | undefined;
  /** 16 bytes that tell a repeat from another request, in place of the batch and the time. */
  readonly fingerprint?: Buffer | undefined;
}

export interface Scheduled {
  /** The records have the ids from this one on. */
  readonly firstId: number;
  readonly count: number;
  readonly due: number;
  /** The idempotency key was known: nothing was stored, and this is the first answer. */
  readonly isDuplicate: boolean;
  readonly logUid: Buffer;
}

export interface ScheduledPage extends ScheduleStats {
  /** By due time, then by id. */
  readonly records: readonly ScheduledRecord[];
  readonly hasMore: boolean;
}

export interface Schedules {
  add(ref: LogRef, scheduled: NewScheduled): Promise<Scheduled>;
  /** Takes any permission on the log. */
  stats(ref: LogRef): Promise<ScheduleStats>;
  /** `after` is the last record of the page before. */
  list(ref: LogRef, limit: number, after?: Pick<ScheduledRecord, 'due' | 'id'>): Promise<ScheduledPage>;
  /** Null unless it is pending. */
  get(ref: LogRef, id: number): Promise<ScheduledRecord | null>;
  cancel(ref: LogRef, ids: number[]): Promise<ScheduledOutcome[]>;
  /** Takes `admin`. Resolves with their number. */
  cancelAll(ref: LogRef): Promise<number>;
  /** Lets them enter the log now. */
  run(ref: LogRef, ids: number[]): Promise<ScheduledOutcome[]>;
}
