// The messages about crons (docs/protocol/schedules.md). A cron appends a record to its log on a schedule.
import type { Values } from '../layout.ts';
import {
  answer,
  answerFlags,
  bytes,
  bytesUpTo,
  checked,
  flags,
  id16,
  layout,
  list,
  name,
  str,
  struct,
  u64,
  u64OrNone,
} from '../layout.ts';
import { NAME_SIZE_MAX } from '../limits.ts';
import { logUidTlv } from '../messages.ts';

/** The maximum number of crons in one log. */
export const CRONS_MAX = 1_000;
/** The maximum total size of the records of one log's crons. */
export const CRON_BYTES_MAX = 1024 * 1024;
/** The maximum size of one cron's encoded record. */
export const CRON_RECORD_SIZE_MAX = 32 * 1024;
export const EXPRESSION_SIZE_MAX = 256;
export const EVERY_MS_MIN = 1_000;
export const EVERY_MS_MAX = 366 * 24 * 3600 * 1000;
export const UTC = 'UTC';

/** The headers that the server adds to each run. Times and counts are decimal. */
export const CronHeader = {
  NAME: 'sidelog-cron',
  /** The due time in Unix milliseconds. */
  DUE: 'sidelog-cron-due',
  /** The number of earlier runs that this record also stands for. Absent if there are none. */
  MISSED: 'sidelog-cron-missed',
  /** `true` on a run that RUN_CRON requested. Absent otherwise. */
  MANUAL: 'sidelog-cron-manual',
} as const;

/** SET_CRON response flag: the log had no cron of this name. */
export const CRON_CREATED = 1;
/** SET_CRON response flag: an existing cron was changed. */
export const CRON_CHANGED = 2;
/** LIST_CRONS request flag: include each cron's record. */
export const WITH_RECORDS = 1;
/** LIST_CRONS response flag: more crons follow the last one. */
export const MORE_CRONS = 1;

const textUpTo = (limit: number) =>
  checked(str, (text) => (Buffer.byteLength(text) > limit ? { limit } : null));

/** Exactly one of `expression` and `everyMs` is set. An unset string is empty, and an unset number is 0. */
export const cronDefinitionFields = {
  name,
  expression: textUpTo(EXPRESSION_SIZE_MAX),
  everyMs: u64,
  zone: textUpTo(NAME_SIZE_MAX),
  skipWhile: textUpTo(NAME_SIZE_MAX),
};

export const cronProgressFields = {
  nextDue: u64,
  /** The due time and offset of the last record that the cron appended. */
  lastDue: u64OrNone,
  lastOffset: u64OrNone,
  /** Each due time that has been handled is counted in exactly one of these three. */
  runs: u64,
  missed: u64,
  skipped: u64,
};

/** `record` is one RECORD, as in a batch. */
export const setCronRequest = layout(
  { log: name, ...cronDefinitionFields, record: bytesUpTo(CRON_RECORD_SIZE_MAX) },
  { logUid: logUidTlv },
);
export type SetCronRequest = Values<typeof setCronRequest>;
export type CronSchedule = Pick<SetCronRequest, 'expression' | 'everyMs' | 'zone'>;

const cronFields = {
  ...cronDefinitionFields,
  ...cronProgressFields,
  lateMs: u64,
  /** Why the due run cannot be appended, or ''. */
  blocked: str,
  /** Empty unless the request asked for records. */
  record: bytes,
};
export const cronInfo = struct(cronFields);
export type CronInfo = Values<typeof cronInfo>;

export const setCronResponse = answer({
  flags: answerFlags(CRON_CREATED | CRON_CHANGED),
  ...cronFields,
  logUid: id16,
});
export type SetCronResponse = Values<typeof setCronResponse>;

/** The request of DELETE_CRON and RUN_CRON. */
export const namedCronRequest = layout({ log: name, name }, { logUid: logUidTlv });
export const runCronResponse = answer({ offset: u64 });

/** The page starts after the name `after`. If `name` is not empty, the page has only that cron. */
export const listCronsRequest = layout(
  { log: name, flags: flags(WITH_RECORDS), name: textUpTo(NAME_SIZE_MAX), after: textUpTo(NAME_SIZE_MAX) },
  { logUid: logUidTlv },
);
export type ListCronsRequest = Values<typeof listCronsRequest>;

export const listCronsResponse = answer({
  flags: answerFlags(MORE_CRONS),
  crons: list(cronInfo),
  logUid: id16,
});
export type ListCronsResponse = Values<typeof listCronsResponse>;
