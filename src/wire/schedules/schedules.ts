// Scheduled records (docs/protocol/schedules.md): a record is accepted now and appended to its log when it is
// due.
import {
  answer,
  answerFlags,
  bytes,
  checked,
  flags,
  id16,
  layout,
  layoutWithTail,
  list,
  listOf,
  name,
  str,
  struct,
  tlv,
  u8,
  u16,
  u32,
  u64,
  u64OrNone,
} from '../layout.ts';
import type { Field, Values } from '../layout.ts';
import { digestOf, idempotencyKeyField } from '../idempotency.ts';
import { logUidTlv } from '../messages.ts';

/** The maximum number of pending records per log. */
export const PENDING_MAX = 1_000_000;
/** How far ahead a record can be due: ten years. */
export const AHEAD_MS_MAX = 3653 * 24 * 3600 * 1000;
/** The maximum number of ids in one request, and of records in one page. */
export const SCHEDULED_AT_ONCE_MAX = 1_000;
export const SCHEDULED_LISTED_DEFAULT = 100;
/** A finished id is remembered for at least this long, unless the log's history is full. */
export const HISTORY_MS = 24 * 3600 * 1000;
/** The number of appended runs of consecutive ids that a log remembers, and also of canceled runs. */
export const HISTORY_RUNS_MAX = 100_000;

/** SCHEDULE request flag: `time` counts from the moment at which the request is accepted. */
export const SCHEDULE_AFTER = 1;
/** SCHEDULE request flag: cancel the pending records that have the same idempotency key. */
export const SCHEDULE_REPLACE = 2;
/** SCHEDULE response flag: the idempotency key was already known, and nothing was stored. */
export const SCHEDULE_DUPLICATE = 1;
/** SCHEDULE response flag, only with DUPLICATE: the last record of the original request was canceled. */
export const SCHEDULE_CANCELED = 2;
/** SCHEDULE response flag: pending records with the same idempotency key or debounce key were canceled. */
export const SCHEDULE_REPLACED = 4;
/** CANCEL_SCHEDULED request flag: cancel all pending records. */
export const CANCEL_ALL = 1;
/** LIST_SCHEDULED response flag: more records follow this page. */
export const LIST_HAS_MORE = 1;

/** The active version from which a schedule log can store debounced records. */
export const DEBOUNCE_VERSION = 10;

const debounce = struct({
  key: idempotencyKeyField,
  /** The longest delay since the first call of a burst, or NONE. */
  maxWaitMs: u64OrNone,
  /** A random number that identifies the calling process, or 0. Its calls have rising sequence numbers. */
  caller: u64,
  sequence: u64,
  /** The time since the request was first sent. */
  ageMs: u64,
});
export type DebounceFields = Values<typeof debounce>;

export const scheduleRequest = layoutWithTail(
  { log: name, flags: flags(SCHEDULE_AFTER | SCHEDULE_REPLACE), time: u64 },
  {
    logUid: logUidTlv,
    fence: tlv(4, true, u64),
    idempotencyKey: tlv(6, true, idempotencyKeyField),
    fingerprint: tlv(8, true, id16),
    /** Not 0 if the client reports SCHEDULE_CANCELED to its caller. */
    acceptsCanceled: tlv(9, false, u8),
    debounce: tlv(10, true, debounce),
  },
  'batch',
);
export type ScheduleRequest = Values<typeof scheduleRequest>;

export function isReplace({ flags }: Pick<ScheduleRequest, 'flags'>): boolean {
  return (flags & SCHEDULE_REPLACE) !== 0;
}

export type DueTime = { readonly at: number } | { readonly afterMs: number };
type TimeFields = Pick<ScheduleRequest, 'flags' | 'time'>;

export function timeFieldsOf(due: DueTime): TimeFields {
  return 'at' in due ? { flags: 0, time: due.at } : { flags: SCHEDULE_AFTER, time: due.afterMs };
}

/**
 * Returns the default fingerprint, which distinguishes a repeat from a different request with the same key.
 * `records` must be uncompressed.
 */
export function fingerprintOfSchedule({ flags, time }: TimeFields, records: Buffer): Buffer {
  return digestOf(`${flags & SCHEDULE_AFTER} ${time} `, records);
}

/** The records have consecutive ids starting at `firstId`. `due` is in Unix ms. */
export const scheduleResponse = answer({
  flags: answerFlags(SCHEDULE_DUPLICATE | SCHEDULE_CANCELED | SCHEDULE_REPLACED),
  firstId: u64,
  count: u32,
  due: u64,
  logUid: id16,
});
export type ScheduleResponse = Values<typeof scheduleResponse>;

const idsField: Field<number[]> = checked(listOf(u64), (ids, sofar) => {
  if (ids.length > SCHEDULED_AT_ONCE_MAX) return { limit: SCHEDULED_AT_ONCE_MAX };
  const isForAll = sofar['flags'] === CANCEL_ALL;
  if (isForAll === (ids.length === 0)) return null;
  return { message: isForAll ? 'a request for all records names no ids' : 'at least one id is needed' };
});

export const cancelScheduledRequest = layout(
  { log: name, flags: flags(CANCEL_ALL), ids: idsField },
  { logUid: logUidTlv },
);

export const runScheduledRequest = layout({ log: name, ids: idsField }, { logUid: logUidTlv });

export const cancelScheduledKeyRequest = layout(
  { log: name, idempotencyKey: idempotencyKeyField },
  { logUid: logUidTlv },
);

export const describeScheduledRequest = layout({ log: name, id: u64 }, { logUid: logUidTlv });
export type DescribeScheduledRequest = Values<typeof describeScheduledRequest>;

/** PENDING includes a record that is in transit to its log. */
export const ScheduledState = { UNKNOWN: 0, PENDING: 1, APPENDED: 2, CANCELED: 3 } as const;

/** `offset` is NONE unless the state is APPENDED. */
export const describeScheduledResponse = answer({ state: u8, offset: u64OrNone });
export type DescribeScheduledResponse = Values<typeof describeScheduledResponse>;

export const ScheduledOutcome = {
  OK: 0,
  /** The record has been or is being appended, was already canceled, or never existed. */
  NOT_PENDING: 1,
  /** Another identity scheduled the record, and the caller is not an administrator of the log. */
  NOT_YOURS: 2,
} as const;
export type ScheduledOutcome = (typeof ScheduledOutcome)[keyof typeof ScheduledOutcome];

/**
 * The response to CANCEL_SCHEDULED and RUN_SCHEDULED: the number of changed records, and an outcome for each
 * id.
 */
export const scheduledOutcomesResponse = answer({ count: u64, outcomes: listOf(u8) });
export type ScheduledOutcomes = Values<typeof scheduledOutcomesResponse>;

/**
 * The page starts after the record with `afterDue` and `afterId`. If `id` is set, the page contains at most
 * that record.
 */
export const listScheduledRequest = layout(
  {
    log: name,
    afterDue: u64,
    afterId: u64,
    maxRecords: checked(u16, (count) =>
      count > SCHEDULED_AT_ONCE_MAX ? { limit: SCHEDULED_AT_ONCE_MAX } : null,
    ),
  },
  { logUid: logUidTlv, id: tlv(8, true, u64) },
);
export type ListScheduledRequest = Values<typeof listScheduledRequest>;

/** `record` is one RECORD, encoded as in a batch. It is empty if the record is damaged on disk. */
const scheduledRecord = struct({ id: u64, due: u64, scheduledBy: str, record: bytes });
export type ScheduledRecord = Values<typeof scheduledRecord>;

export const listScheduledResponse = answer({
  flags: answerFlags(LIST_HAS_MORE),
  /** The number of records that have not been appended to the log yet. */
  pending: u64,
  /** The earliest due time of a pending record, or NONE if there is none. */
  nextDue: u64OrNone,
  /** How long ago `nextDue` passed. */
  lateMs: u64,
  /** Why due records cannot be appended to the log. Empty if there is no known obstacle. */
  blocked: str,
  records: list(scheduledRecord),
  logUid: id16,
});
export type ListScheduledResponse = Values<typeof listScheduledResponse>;
export type ScheduleStats = Pick<ListScheduledResponse, 'pending' | 'nextDue' | 'lateMs' | 'blocked'>;
