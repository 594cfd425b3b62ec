// Scheduled records (docs/protocol-schedules.md): a record is accepted now, and enters its log when it is due.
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
} from './layout.ts';
import type { Field, Values } from './layout.ts';
import { digestOf, idempotencyKeyField } from './idempotency.ts';
import { logUidTlv } from './messages.ts';

/** Records that one log can have pending. */
export const PENDING_MAX = 1_000_000;
/** How far ahead a record can be due: ten years. */
export const AHEAD_MS_MAX = 3653 * 24 * 3600 * 1000;
/** Ids in one request, and records in one page of a list. */
export const SCHEDULED_AT_ONCE_MAX = 1_000;
export const SCHEDULED_LISTED_DEFAULT = 100;

/** SCHEDULE request flag: `time` counts from the moment at which the request is accepted. */
export const SCHEDULE_AFTER = 1;
/** SCHEDULE answer flag: the idempotency key was known, and nothing was stored. */
export const SCHEDULE_DUPLICATE = 1;
/** CANCEL_SCHEDULED request flag: every pending record is meant. */
export const CANCEL_ALL = 1;
/** LIST_SCHEDULED answer flag: further records follow the last one. */
export const LIST_HAS_MORE = 1;

export const scheduleRequest = layoutWithTail(
  { log: name, flags: flags(SCHEDULE_AFTER), time: u64 },
  {
    logUid: logUidTlv,
    fence: tlv(4, true, u64),
    idempotencyKey: tlv(6, true, idempotencyKeyField),
    fingerprint: tlv(8, true, id16),
  },
  'batch',
);
export type ScheduleRequest = Values<typeof scheduleRequest>;

export type DueTime = { readonly at: number } | { readonly afterMs: number };
type TimeFields = Pick<ScheduleRequest, 'flags' | 'time'>;

export function timeFieldsOf(due: DueTime): TimeFields {
  return 'at' in due ? { flags: 0, time: due.at } : { flags: SCHEDULE_AFTER, time: due.afterMs };
}

/** What tells a repeat from another request, unless its sender gives a fingerprint. `records` are unpacked. */
export function fingerprintOfSchedule({ flags, time }: TimeFields, records: Buffer): Buffer {
  return digestOf(`${flags} ${time} `, records);
}

/** The records have the ids from `firstId` on, in their order. `due` is in Unix ms. */
export const scheduleResponse = answer({
  flags: answerFlags(SCHEDULE_DUPLICATE),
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
export type CancelScheduledRequest = Values<typeof cancelScheduledRequest>;

export const runScheduledRequest = layout({ log: name, ids: idsField }, { logUid: logUidTlv });

export const ScheduledOutcome = {
  OK: 0,
  /** It has entered its log or is on its way there, or was canceled before, or there never was such a record. */
  NOT_PENDING: 1,
  /** Another identity has scheduled it, and this one is no administrator of the log. */
  NOT_YOURS: 2,
} as const;
export type ScheduledOutcome = (typeof ScheduledOutcome)[keyof typeof ScheduledOutcome];

/** Of CANCEL_SCHEDULED and RUN_SCHEDULED: how many records it has changed, and an outcome for each id. */
export const scheduledOutcomesResponse = answer({ count: u64, outcomes: listOf(u8) });
export type ScheduledOutcomes = Values<typeof scheduledOutcomesResponse>;

/** The page begins after the record with this due time and id. With `id` it has only that record, or none. */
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

/** `record` is one RECORD, as in a batch; no bytes if it is damaged on disk. */
export const scheduledRecord = struct({ id: u64, due: u64, scheduledBy: str, record: bytes });
export type ScheduledRecord = Values<typeof scheduledRecord>;

export const listScheduledResponse = answer({
  flags: answerFlags(LIST_HAS_MORE),
  /** Records that have not entered the log yet. */
  pending: u64,
  /** The earliest due time among them; NONE = there is none. */
  nextDue: u64OrNone,
  /** For how long that has passed. */
  lateMs: u64,
  /** Why records that are due cannot enter the log; '' = nothing is known to hinder them. */
  blocked: str,
  records: list(scheduledRecord),
  logUid: id16,
});
export type ListScheduledResponse = Values<typeof listScheduledResponse>;
export type ScheduleStats = Pick<ListScheduledResponse, 'pending' | 'nextDue' | 'lateMs' | 'blocked'>;
