// The wire format of consumer groups, in which workers share the records of a log: requests, responses,
// and the defaults and limits of the settings. The log's leader handles all of these requests.
import type { Codec } from '../bytes.ts';
import { idSalt } from './id-salt.ts';
import type { JobResult } from './job-outcomes.ts';
import type { Field, Values } from '../layout.ts';
import {
  answer,
  answerFlags,
  checked,
  flags,
  id16,
  layout,
  list,
  listOf,
  marker,
  name,
  oneOf,
  str,
  struct,
  tlv,
  u8,
  u16,
  u32,
  u64,
  u64OrNone,
  unusedU64,
  usedIf,
} from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { From } from '../ops.ts';
import { RecordReader } from '../record.ts';
import { TOKEN_SIZE, token } from './tokens.ts';

// Limits

const HOUR_MS = 3_600_000;

export const LEASE_MS_DEFAULT = 30_000;
export const LEASE_MS_MIN = 100;
export const LEASE_MS_MAX = 12 * HOUR_MS;
/** The longest time that a lease lasts after its worker disconnects. */
export const LEASE_MS_AFTER_DISCONNECT = 5_000;

export const ATTEMPTS_DEFAULT = 10;
export const ATTEMPTS_MAX = 10_000;

/** The delay before the second attempt. It doubles with each attempt, up to the group's `maxDelayMs`. */
export const DELAY_MS_DEFAULT = 1_000;
export const MAX_DELAY_MS_DEFAULT = 300_000;
export const DELAY_MS_MAX = 7 * 24 * HOUR_MS;

/** The maximum number of records in one claim, and of tokens in one SETTLE or EXTEND. */
export const CLAIM_RECORDS_MAX = 1_000;
/** The maximum total size of the records in one claim. The first record may exceed it. */
export const CLAIM_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The maximum stored size of a settlement's error text, in bytes. A longer text is truncated, not rejected.
 */
export const ERROR_SIZE_MAX = 1_024;
/** The smaller limit that applies while very many records of a log have long error texts. */
export const SHORT_ERROR_SIZE_MAX = 120;

export const GROUPS_MAX = 100;
/**
 * Open records are those that a group has reached and that are neither done nor dead. These two limits count
 * only those in the state WAITING, or all of them in a group table without UPGRADE_V4.
 */
export const OPEN_PER_GROUP_MAX = 10_000;
export const OPEN_PER_LOG_MAX = 50_000;
/**
 * Each group may have this many open records regardless of the log's other groups, so that no group can
 * starve another.
 */
export const OPEN_PER_GROUP_MIN = 100;
/** The open records in any state. Amazon SQS allows as many messages in flight. */
export const IN_FLIGHT_PER_GROUP_MAX = 120_000;
export const IN_FLIGHT_PER_LOG_MAX = 200_000;
/** The maximum number of open records that DESCRIBE_GROUPS returns for a group. */
export const OPEN_SHOWN_MAX = 20;

/** A log with a group of this name is an SQS queue. */
export const QUEUE_GROUP = 'sqs';

// Fields

/** Adds a range check to a field. 0 is also accepted, and selects the default. */
function zeroOr(field: Field<number>, what: string, min: number, max: number, unit = ''): Field<number> {
  return checked(field, (value) => {
    if (value === 0 || (value >= min && value <= max)) return null;
    return { message: `${what} is ${min} to ${max}${unit}, not ${value}`, limit: value < min ? min : max };
  });
}

const leaseMs = zeroOr(u32, 'a lease', LEASE_MS_MIN, LEASE_MS_MAX, ' ms');
const delayMs = zeroOr(u32, 'a delay', 1, DELAY_MS_MAX, ' ms');

export const nameOrEmpty: Field<string> = {
  write: name.write,
  read(r, field, sofar) {
    if (r.u16(field) === 0) return '';
    r.position -= 2;
    return name.read(r, field, sofar);
  },
};

export function boundedList<T>(field: Field<T[]>): Field<T[]> {
  return checked(field, ({ length }) => {
    if (length >= 1 && length <= CLAIM_RECORDS_MAX) return null;
    return { message: `a request carries 1 to ${CLAIM_RECORDS_MAX} tokens`, limit: CLAIM_RECORDS_MAX };
  });
}

/** The maximum size of a worker's name, in bytes. */
export const WORKER_NAME_SIZE_MAX = 200;

/** The worker's display name. It also distinguishes workers that have no connection of their own. */
const workerNameTlv = tlv(
  0x10,
  false,
  checked(str, (text) => {
    if (Buffer.byteLength(text) <= WORKER_NAME_SIZE_MAX) return null;
    const message = `the name of a worker has at most ${WORKER_NAME_SIZE_MAX} bytes`;
    return { message, limit: WORKER_NAME_SIZE_MAX };
  }),
);

/**
 * A private TLV that identifies the worker's connection. The node that forwards a request adds it, and it is
 * ignored from clients.
 */
const workerTlv = tlv(0x70, false, u64);

/** Private: the claim is a ReceiveMessage of SQS, so it may get several records with the same key. */
const receiveTlv = marker(0x71, false);

export type KeyLimit = Values<typeof keyLimit>;
const keyLimit = struct({ keyHash: u64, maxRecords: u16 });

/**
 * Private: a push that is backing off from some keys wants at most this many jobs of each. A group without lanes
 * ignores the limits.
 */
const keyLimitsTlv = tlv(0x72, false, list(keyLimit));

// CREATE_GROUP, DELETE_GROUP

/** Flag: among records with the same key, only the open record with the lowest offset can be claimed. */
export const GROUP_BY_KEY = 1;

export const groupStart = {
  flags: flags(GROUP_BY_KEY),
  from: oneOf(From.OFFSET, From.EARLIEST, From.NEXT, From.TIME),
  /** The offset or time, if `from` needs one. */
  value: usedIf((sofar) => sofar.from === From.OFFSET || sofar.from === From.TIME, u64, unusedU64),
};

/**
 * The caller named no start. If the log remembers a deleted group of this name, the new group starts at that group's
 * oldest unfinished job. Otherwise, and on a server that does not know this TLV, `from` applies.
 */
export const defaultStartTlv = marker(0x13, false);

export type CreateGroupRequest = Values<typeof createGroupRequest>;
export const createGroupRequest = layout(
  {
    log: name,
    group: name,
    ...groupStart,
    leaseMs,
    maxAttempts: zeroOr(u16, 'the number of attempts', 1, ATTEMPTS_MAX),
    delayMs,
    maxDelayMs: delayMs,
    /** An empty name selects `defaultDeadLog`, which must also fit in `NAME_SIZE_MAX` bytes. */
    deadLog: nameOrEmpty,
  },
  { logUid: logUidTlv, wantsBacklog: marker(0x10, false), isDefaultStart: defaultStartTlv },
);

/**
 * `created` is 0 if the group exists and the request matches its original or current settings. Other settings
 * fail with GROUP_EXISTS. `backlog` is present if a new group starts with existing records. CREATE_GROUP
 * returns it only with `wantsBacklog`, because a client without the feature `jobs` does not know the TLV.
 */
export const createGroupResponse = answer({ created: u8 }, { backlog: tlv(0x10, false, u64) });

export interface GroupSettings {
  readonly byKey: boolean;
  readonly leaseMs: number;
  readonly maxAttempts: number;
  readonly delayMs: number;
  readonly maxDelayMs: number;
  readonly deadLog: string;
}

/** The dead-letter log is kept. */
export const deleteGroupRequest = layout(
  { log: name, group: name },
  {
    logUid: logUidTlv,
    wantsResumeOffset: marker(0x10, false),
    /** Private, for DeleteQueue: the next group of this name skips the unfinished jobs too. */
    discardsBacklog: marker(0x70, false),
  },
);
/** With `wantsResumeOffset`, from active version 10: the default start of the next group of this name. */
export const deleteGroupResponse = answer({}, { resumeOffset: tlv(0x10, false, u64) });

// DESCRIBE_GROUPS

export const RowState = { WAITING: 1, HELD: 2, DELAYED: 3, DYING: 4 } as const;
export type RowState = (typeof RowState)[keyof typeof RowState];

/** The reasons why a group cannot make progress. */
export const Blocked = {
  NO: 0,
  /** The group has reached its limit of open records. */
  GROUP_FULL: 1,
  /** The log's groups together have reached the log's limit of open records. */
  LOG_FULL: 2,
  /** The group's dead letters cannot be written. */
  DEAD_LETTERS: 3,
  /** The group's next records are currently unreadable. */
  UNREADABLE: 4,
  /** Some keys of a fair group have reached their limit of retrying jobs. */
  KEY_FULL: 5,
  /** Reading ahead has paused, and none of the jobs that the group has read may start. */
  READ_AHEAD: 6,
  /** A worker is being drained for a job that must run alone. */
  ISOLATION: 7,
} as const;
export type Blocked = (typeof Blocked)[keyof typeof Blocked];

export type OpenRecordInfo = Values<typeof openRecordInfo>;
const openRecordInfo = struct({
  offset: u64,
  state: oneOf(RowState.WAITING, RowState.HELD, RowState.DELAYED, RowState.DYING),
  attempts: u16,
  /** The time until the record's lease or delay ends. */
  leftMs: u32,
  /** The number of open records with the same key that wait for this one. */
  blocks: u32,
  /** The error of the last attempt. Empty for a client without `consume` on the log. */
  error: str,
});

export const groupInfoFields = {
  group: str,
  flags: answerFlags(GROUP_BY_KEY),
  leaseMs: u32,
  maxAttempts: u16,
  delayMs: u32,
  maxDelayMs: u32,
  deadLog: str,
  /** Every record below this offset is done, dead or lost. The offset serves as the group's position. */
  lowestOffset: u64,
  /** The first offset that the group has not read. */
  nextOffset: u64,
  /** Records that are neither done, dead nor lost: the open ones, and those from `nextOffset` on. */
  backlog: u64,
  /** Open records by state. */
  waiting: u32,
  held: u32,
  delayed: u32,
  dying: u32,
  /** Claims that wait for a record. */
  waitingClaims: u32,
  /** The age of the oldest record in the backlog, or 0 if there is no backlog. */
  oldestAgeMs: u64,
  /** Totals since the group was created. `attempts` counts every record of every claim. */
  attempts: u64,
  /** Attempts after a record's first. */
  redeliveries: u64,
  expiredLeases: u64,
  done: u64,
  dead: u64,
  /** Records that were trimmed or became unreadable before they were done. */
  lost: u64,
  /** Dead letters that RETRY_DEAD has requeued. */
  retried: u64,
  blocked: u8,
  /** A sentence that explains `blocked`. Empty if the group is not blocked. */
  blockedReason: str,
  /** The open records with the lowest offsets. Empty unless the request names the group. */
  open: list(openRecordInfo),
};

export type GroupInfo = Values<typeof groupInfo>;
const groupInfo = struct(groupInfoFields);

/** An empty `group` selects all groups of the log, sorted by name. */
export const describeGroupsRequest = layout({ log: name, group: nameOrEmpty }, { logUid: logUidTlv });
export const describeGroupsResponse = answer({ logUid: id16, groups: list(groupInfo) });

// CLAIM

export type ClaimRequest = Values<typeof claimRequest>;
/**
 * The server responds as soon as a record is available, or with no records after `waitMs` or a GOAWAY. A
 * waiting claim counts like a waiting FETCH. CANCEL ends it with CANCELED and releases any records that it
 * had taken.
 */
export const claimRequest = layout(
  {
    log: name,
    group: name,
    /** 0 means one record. */
    maxRecords: zeroOr(u16, 'the number of records in a claim', 1, CLAIM_RECORDS_MAX),
    /** A value of 0 or above `CLAIM_BYTES_MAX` means `CLAIM_BYTES_MAX`. */
    maxBytes: u32,
    waitMs: u32,
    /** 0 selects the group's lease length. */
    leaseMs,
  },
  {
    logUid: logUidTlv,
    workerName: workerNameTlv,
    worker: workerTlv,
    isReceive: receiveTlv,
    keyLimits: keyLimitsTlv,
    /** Private: the claimant derives job ids, and needs the log's salt. */
    wantsIdSalt: marker(0x73, false),
  },
);

/**
 * Flag: an earlier lease on the record expired, or a push of it was interrupted, so the record may have crashed a
 * worker. It is the only record of its claim.
 */
export const CLAIMED_ALONE = 1;
/** Flag: the record was retried from the dead-letter log. */
export const CLAIMED_RETRIED = 2;
/** Flag of FEATURE.attempts: an attempt was interrupted. Unlike CLAIMED_ALONE, it is also set without isolation. */
export const CLAIMED_INTERRUPTED = 0x80;

export interface ClaimedRecord {
  token: Buffer;
  offset: number;
  appendTime: number;
  /** The term is 0 for a record from the dead-letter log. */
  term: number;
  /** The attempt number, starting at 1. */
  attempt: number;
  flags: number;
  /** One record, encoded as in an uncompressed batch, including its length. See `contentOf`. */
  record: Buffer;
}

/**
 * This codec and that of a settlement are handwritten, because they run once per job and `struct` is slower.
 */
const claimedRecord: Codec<ClaimedRecord> = {
  write(w, claimed) {
    w.raw(claimed.token);
    w.u64(claimed.offset);
    w.u64(claimed.appendTime);
    w.u64(claimed.term);
    w.u16(claimed.attempt);
    w.u8(claimed.flags);
    w.bytes(claimed.record);
  },
  read: (r) => ({
    token: r.raw(TOKEN_SIZE, 'token'),
    offset: r.u64('offset'),
    appendTime: r.u64('append_time'),
    term: r.u64('term'),
    attempt: r.u16('attempt'),
    flags: r.u8('flags') & (CLAIMED_ALONE | CLAIMED_RETRIED | CLAIMED_INTERRUPTED),
    record: r.bytes('record'),
  }),
};

/** The size of a claimed record in bytes, excluding `record`. */
export const CLAIMED_OVERHEAD_SIZE = TOKEN_SIZE + 3 * 8 + 2 + 1 + 4;

export type ClaimResponse = Values<typeof claimResponse>;
export const claimResponse = answer(
  {
    /** The lease length of these records, counted from this response and from each extension. */
    leaseMs: u32,
    maxAttempts: u16,
    /** The backlog as in `GroupInfo`, including these records. 0 means that the group has no work left. */
    backlog: u64,
    records: list(claimedRecord),
  },
  {
    /**
     * The group's timeout, if it has one. This long after the response, the worker should abort the job and
     * settle it.
     */
    timeoutMs: tlv(0x10, false, u32),
    /** Present if the group keeps results. */
    resultSizeMax: tlv(0x11, false, u32),
    /** Private, and only for `isReceive`: the response is empty because of a limit on jobs in flight. */
    isAtLimit: marker(0x71, false),
    /** Private, and only for `wantsIdSalt`. Absent if the log has no salt. */
    idSalt: tlv(0x73, false, idSalt),
  },
);

export interface RecordContent {
  readonly value: Buffer | null;
  readonly key: Buffer | null;
  readonly headers: [string, Buffer][];
  readonly clientTime: number;
}

const recordReader = new RecordReader();

/**
 * Returns the parts of a claimed record as views, or null if it is malformed. A server never hands out a
 * malformed record.
 */
export function contentOf(record: Buffer): RecordContent | null {
  const reader = recordReader.reset(record, 0, record.length);
  if (!reader.next()) return null;
  const { clientTime } = reader;
  return { value: reader.value(), key: reader.key(), headers: reader.headers(), clientTime };
}

// SETTLE, EXTEND

export const Settle = {
  DONE: 1,
  /** The attempt failed. The record is retried after a delay, or dead-lettered after its last attempt. */
  AGAIN: 2,
  /** The job never started. The record is redelivered immediately, and the attempt does not count. */
  RELEASE: 3,
  /** The record becomes a dead letter now. */
  DEAD: 4,
  /** The record is redelivered after a delay, and the attempt does not count. */
  SNOOZE: 5,
} as const;
export type Settle = (typeof Settle)[keyof typeof Settle];

/** The result for one token. Only OK means that something changed. */
export const Outcome = {
  OK: 0,
  /**
   * The record is done, dead or lost, or this claim was already given back. A repeated request gets this
   * outcome.
   */
  ALREADY_SETTLED: 1,
  /** The record has been claimed again. */
  TAKEN_OVER: 2,
  /**
   * The lease or the timeout is over. A settlement still counts until the record is claimed again, so SETTLE
   * returns this only in a FIFO queue, in place of TAKEN_OVER.
   */
  EXPIRED: 3,
  /** This group did not issue the token. It is corrupt, or belongs to another log or group. */
  UNKNOWN_TOKEN: 4,
} as const;
export type Outcome = (typeof Outcome)[keyof typeof Outcome];

export interface Settlement {
  token: Buffer;
  action: Settle;
  /**
   * The delay for AGAIN and SNOOZE. NONE selects the group's delay, which for AGAIN doubles with each
   * attempt.
   */
  delayMs: number;
  /** The error text for AGAIN and DEAD. The last error is stored in the dead letter. */
  error: string;
  /** Only with DONE. A settlement with a result is sent with COMPLETE (job-status.ts). */
  result?: JobResult | undefined;
}

const settleAction = oneOf(...Object.values(Settle));
const settleDelay = checked(u64OrNone, (ms) =>
  ms <= DELAY_MS_MAX ? null : { message: `a delay is at most ${DELAY_MS_MAX} ms`, limit: DELAY_MS_MAX },
);

const settlement: Codec<Settlement> = {
  write(w, { token, action, delayMs, error }) {
    w.raw(token);
    w.u8(action);
    w.u64(delayMs);
    w.str(error);
  },
  read: (r) => ({
    token: r.raw(TOKEN_SIZE, 'token'),
    action: settleAction.read(r, 'action', {}),
    delayMs: settleDelay.read(r, 'delay_ms', {}),
    error: r.str('error'),
  }),
};

/**
 * FEATURE.attempts: the attempts that are settled with AGAIN failed together, as when a push's app crashes.
 * Each job gets one such attempt back, and its later claims have CLAIMED_ALONE.
 */
const interruptedTlv = marker(0x70, false);

export type SettleRequest = Values<typeof settleRequest>;
/**
 * The request is safe to repeat. A SETTLE and a CLAIM that are sent together share one entry and one sync.
 */
export const settleRequest = layout(
  { log: name, group: name, settlements: boundedList(list(settlement)) },
  { logUid: logUidTlv, isInterrupted: interruptedTlv },
);

/** A new lease length for this and later extensions. 0 ends the attempt as failed. */
const leaseLengthTlv = tlv(0x11, true, zeroOr(u32, 'a lease', 1, LEASE_MS_MAX, ' ms'));

/**
 * Renews each lease for the length it was claimed with, and ties it to this connection. The request is safe
 * to repeat.
 */
export const extendRequest = layout(
  { log: name, group: name, tokens: boundedList(listOf(token)) },
  { logUid: logUidTlv, workerName: workerNameTlv, leaseMs: leaseLengthTlv, worker: workerTlv },
);

/** The response to SETTLE and EXTEND: one `Outcome` per token, in request order. */
export const outcomesResponse = answer({ outcomes: listOf(u8 as Field<Outcome>) });

/**
 * A private request that reports that a worker has disconnected from another node. The response is
 * `emptyResponse`.
 */
export const workerGoneRequest = layout({ log: name, worker: u64 }, { logUid: logUidTlv });

/**
 * A private request that releases claims that the leader of `term` never delivered to a worker. The response
 * is `emptyResponse`.
 */
export const releaseUnseenRequest = layout(
  { log: name, group: name, term: u64, tokens: boundedList(listOf(token)) },
  { logUid: logUidTlv },
);

// RETRY_DEAD

/**
 * Requeues the dead letters that no earlier request has requeued, oldest first. A `maxRecords` of 0 means
 * all.
 */
export const retryDeadRequest = layout(
  { log: name, group: name, maxRecords: u32 },
  {
    logUid: logUidTlv,
    /** Private: the group's `dead` plus `lost` when the caller counted the dead jobs. Later ones are left alone. */
    deathsSeen: tlv(0x70, true, u64),
  },
);

export type RetryDeadResponse = Values<typeof retryDeadResponse>;
export const retryDeadResponse = answer({
  retried: u32,
  /** Dead letters that were skipped because they do not contain their record. */
  skipped: u32,
  /**
   * Dead letters that were not examined because of `maxRecords` or the limit on open records. Repeat the
   * request for these.
   */
  left: u64,
});
