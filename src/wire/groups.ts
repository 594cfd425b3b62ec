// Groups on the wire: workers share the records of a log. Requests and answers, the token of a claim, and
// the settings with their defaults and limits. All of these requests are answered by the log's leader.
import type { Codec } from './bytes.ts';
import { readU32, readU64, writeU32, writeU64 } from './bytes.ts';
import { crc32 } from './checksum.ts';
import type { Field, Values } from './layout.ts';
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
} from './layout.ts';
import { ID_SIZE } from './limits.ts';
import { logUidTlv } from './messages.ts';
import { From } from './ops.ts';
import { RecordReader } from './record.ts';

// Limits

const HOUR_MS = 3_600_000;

export const LEASE_MS_DEFAULT = 30_000;
export const LEASE_MS_MIN = 100;
export const LEASE_MS_MAX = 12 * HOUR_MS;
/** What is left of a lease once the connection of its worker has ended. */
export const LEASE_MS_AFTER_DISCONNECT = 5_000;

export const ATTEMPTS_DEFAULT = 10;
export const ATTEMPTS_MAX = 10_000;

/** The wait before the second attempt. It doubles with each attempt, up to the group's `maxDelayMs`. */
export const DELAY_MS_DEFAULT = 1_000;
export const MAX_DELAY_MS_DEFAULT = 300_000;
export const DELAY_MS_MAX = 7 * 24 * HOUR_MS;

/** Records in one claim, and tokens in one SETTLE or EXTEND. */
export const CLAIM_RECORDS_MAX = 1_000;
/** Bytes of the records of one claim. Its first record may be larger. */
export const CLAIM_BYTES_MAX = 4 * 1024 * 1024;
/** Bytes that are kept of a settlement's error text. A longer one is cut, not refused. */
export const ERROR_SIZE_MAX = 1_024;
/** What is kept while very many records of a log have long ones. */
export const SHORT_ERROR_SIZE_MAX = 120;

export const GROUPS_MAX = 100;
/** Open records: those that a group has looked at and that are neither done nor dead. */
export const OPEN_PER_GROUP_MAX = 10_000;
export const OPEN_PER_LOG_MAX = 50_000;
/** A group may have this many whatever the other groups of its log have, so that none can stop another. */
export const OPEN_PER_GROUP_MIN = 100;
/** Open records that DESCRIBE_GROUPS shows of a group. */
export const OPEN_SHOWN_MAX = 20;

/** The dead-letter log of a group that names none. */
export function defaultDeadLog(log: string, group: string): string {
  return `${log}.${group}.dead`;
}

// Tokens

/** id16 log_uid, u32 group id, u64 claim, u64 offset, u32 checksum of these. Workers need not look inside. */
export const TOKEN_SIZE = 40;
const AT_GROUP = ID_SIZE;
const AT_CLAIM = AT_GROUP + 4;
const AT_OFFSET = AT_CLAIM + 8;
const AT_CHECKSUM = AT_OFFSET + 8;

export interface TokenParts {
  /** Tells a group from an earlier one of the same name. */
  readonly groupId: number;
  /** Rises with every record that a log hands out, so that it can fence writes to other systems. */
  readonly claim: number;
  readonly offset: number;
}

export function makeToken(logUid: Buffer, { groupId, claim, offset }: TokenParts): Buffer {
  const token = Buffer.allocUnsafe(TOKEN_SIZE);
  token.set(logUid);
  writeU32(token, AT_GROUP, groupId);
  writeU64(token, AT_CLAIM, claim);
  writeU64(token, AT_OFFSET, offset);
  writeU32(token, AT_CHECKSUM, checksumOf(token));
  return token;
}

/** Null unless the token is intact and comes from this log. */
export function readToken(token: Buffer, logUid: Buffer): TokenParts | null {
  if (readU32(token, AT_CHECKSUM) !== checksumOf(token)) return null;
  for (let i = 0; i < ID_SIZE; i++) if (token[i] !== logUid[i]) return null;
  return { groupId: readU32(token, AT_GROUP), claim: fenceOf(token), offset: readU64(token, AT_OFFSET) };
}

/** `crc32` makes a view of each buffer that is new to it, which takes longer than this copy. */
const checksummed = Buffer.alloc(TOKEN_SIZE);

function checksumOf(token: Buffer): number {
  checksummed.set(token);
  return crc32(checksummed, 0, AT_CHECKSUM);
}

/** The number of a token's claim. Of two claims on one log the later has the higher one. */
export function fenceOf(token: Buffer): number {
  return readU64(token, AT_CLAIM);
}

/** A token in JSON and in the environment: 80 hex digits. */
export function tokenText(token: Buffer): string {
  return token.toString('hex');
}

/** Null unless the text has the form of a token. */
export function tokenOfText(text: string): Buffer | null {
  return /^[0-9a-f]{80}$/.test(text) ? Buffer.from(text, 'hex') : null;
}

/** Read as a view. */
const token: Field<Buffer> = { write: (w, v) => w.raw(v), read: (r, field) => r.raw(TOKEN_SIZE, field) };

// Fields

/** 0 asks for the default. */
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

function boundedList<T>(field: Field<T[]>): Field<T[]> {
  return checked(field, ({ length }) => {
    if (length >= 1 && length <= CLAIM_RECORDS_MAX) return null;
    return { message: `a request carries 1 to ${CLAIM_RECORDS_MAX} tokens`, limit: CLAIM_RECORDS_MAX };
  });
}

/** Bytes of the name that a worker gives itself. */
export const WORKER_NAME_SIZE_MAX = 200;

/** For people. It also tells workers apart that have no connection of their own. */
const workerNameTlv = tlv(
  0x10,
  false,
  checked(str, (text) => {
    if (Buffer.byteLength(text) <= WORKER_NAME_SIZE_MAX) return null;
    const message = `the name of a worker has at most ${WORKER_NAME_SIZE_MAX} bytes`;
    return { message, limit: WORKER_NAME_SIZE_MAX };
  }),
);

/** Private: the connection of the worker, added by the node that forwards a request. Ignored from clients. */
const workerTlv = tlv(0x70, false, u64);

// CREATE_GROUP, DELETE_GROUP

/** Of the records with one key, only the lowest open one can be claimed. */
export const GROUP_BY_KEY = 1;

export const groupStart = {
  flags: flags(GROUP_BY_KEY),
  from: oneOf(From.OFFSET, From.EARLIEST, From.NEXT, From.TIME),
  /** The offset or time, where `from` takes one. */
  value: usedIf((sofar) => sofar.from === From.OFFSET || sofar.from === From.TIME, u64, unusedU64),
};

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
    /** "" = `defaultDeadLog`, which must then have at most `NAME_SIZE_MAX` bytes too. */
    deadLog: nameOrEmpty,
  },
  { logUid: logUidTlv, wantsBacklog: marker(0x10, false) },
);

/**
 * `created` is 0 if the group was there, and these are its first or its present settings. With others the
 * answer is GROUP_EXISTS. `backlog` comes with a new group that begins with records of the past;
 * to CREATE_GROUP only with `wantsBacklog`, since a client without the feature `jobs` does not know it.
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

/** Answered with `emptyResponse`. The dead-letter log stays. */
export const deleteGroupRequest = layout({ log: name, group: name }, { logUid: logUidTlv });

// DESCRIBE_GROUPS

export const RowState = { WAITING: 1, HELD: 2, DELAYED: 3, DYING: 4 } as const;
export type RowState = (typeof RowState)[keyof typeof RowState];

/** What keeps a group from going on. */
export const Blocked = {
  NO: 0,
  /** It has as many open records as a group may have. */
  GROUP_FULL: 1,
  /** The groups of its log together have. */
  LOG_FULL: 2,
  /** Its dead letters cannot be written. */
  DEAD_LETTERS: 3,
  /** Its next records cannot be read for now. */
  UNREADABLE: 4,
} as const;
export type Blocked = (typeof Blocked)[keyof typeof Blocked];

export type OpenRecordInfo = Values<typeof openRecordInfo>;
const openRecordInfo = struct({
  offset: u64,
  state: oneOf(RowState.WAITING, RowState.HELD, RowState.DELAYED, RowState.DYING),
  attempts: u16,
  /** Until its lease or delay ends. */
  leftMs: u32,
  /** Open records of its key that wait for it. */
  blocks: u32,
  /** Of its last attempt. Empty for a client that may not consume the log. */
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
  /** Everything below is done, dead or lost. It counts as the group's position. */
  lowestOffset: u64,
  /** The first offset that the group has not looked at. */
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
  /** Since the oldest record of the backlog was appended; 0 without a backlog. */
  oldestAgeMs: u64,
  /** Totals since the group was created. `attempts` counts every record of every claim. */
  attempts: u64,
  /** Attempts after a record's first. */
  redeliveries: u64,
  expiredLeases: u64,
  done: u64,
  dead: u64,
  /** Trimmed or unreadable before they were done. */
  lost: u64,
  /** Dead letters that RETRY_DEAD has brought back. */
  retried: u64,
  blocked: u8,
  /** A sentence; "" when nothing blocks. */
  blockedReason: str,
  /** The lowest open records. Empty unless the request names the group. */
  open: list(openRecordInfo),
};

export type GroupInfo = Values<typeof groupInfo>;
const groupInfo = struct(groupInfoFields);

/** `group` "" = all groups of the log, by name. */
export const describeGroupsRequest = layout({ log: name, group: nameOrEmpty }, { logUid: logUidTlv });
export const describeGroupsResponse = answer({ logUid: id16, groups: list(groupInfo) });

// CLAIM

export type ClaimRequest = Values<typeof claimRequest>;
/**
 * Answered as soon as there is one record, and with none after `waitMs` or a GOAWAY. One that waits counts
 * like a waiting FETCH. CANCEL ends it with CANCELED, and what it had taken is given back.
 */
export const claimRequest = layout(
  {
    log: name,
    group: name,
    /** 0 = 1. */
    maxRecords: zeroOr(u16, 'the number of records in a claim', 1, CLAIM_RECORDS_MAX),
    /** 0 or more than `CLAIM_BYTES_MAX` = that. */
    maxBytes: u32,
    waitMs: u32,
    /** 0 = the group's. */
    leaseMs,
  },
  { logUid: logUidTlv, workerName: workerNameTlv, worker: workerTlv },
);

/** A lease on it has expired, so it may be what killed a worker. It is the only record of its claim. */
export const CLAIMED_ALONE = 1;
/** It comes from the dead-letter log. */
export const CLAIMED_RETRIED = 2;

export interface ClaimedRecord {
  token: Buffer;
  offset: number;
  appendTime: number;
  /** 0 for one from the dead-letter log. */
  term: number;
  /** From 1. */
  attempt: number;
  flags: number;
  /** One record as it lies in an uncompressed batch, with its length: see `contentOf`. */
  record: Buffer;
}

/** Not a `struct`, nor is a settlement: these come once for each job, and a table is slower. */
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
    flags: r.u8('flags') & (CLAIMED_ALONE | CLAIMED_RETRIED),
    record: r.bytes('record'),
  }),
};

/** Bytes of a claimed record besides `record`. */
export const CLAIMED_OVERHEAD_SIZE = TOKEN_SIZE + 3 * 8 + 2 + 1 + 4;

export type ClaimResponse = Values<typeof claimResponse>;
export const claimResponse = answer(
  {
    /** Of these records, from this answer and from each extension on. */
    leaseMs: u32,
    maxAttempts: u16,
    /** As in `GroupInfo`, these records included. 0 = the group has nothing left to do. */
    backlog: u64,
    records: list(claimedRecord),
  },
  {
    /** The group's, if it has one. So long after this answer the worker should give up, and settle. */
    timeoutMs: tlv(0x10, false, u32),
  },
);

export interface RecordContent {
  readonly value: Buffer | null;
  readonly key: Buffer | null;
  readonly headers: [string, Buffer][];
  readonly clientTime: number;
}

const recordReader = new RecordReader();

/** The parts of a claimed record, as views. Null if it is malformed; a server hands out no such record. */
export function contentOf(record: Buffer): RecordContent | null {
  const reader = recordReader.reset(record, 0, record.length);
  if (!reader.next()) return null;
  const { clientTime } = reader;
  return { value: reader.value(), key: reader.key(), headers: reader.headers(), clientTime };
}

// SETTLE, EXTEND

export const Settle = {
  DONE: 1,
  /** It failed, and comes again after a delay. After its last attempt it becomes a dead letter. */
  AGAIN: 2,
  /** It was never started: it comes again at once, and the attempt does not count. */
  RELEASE: 3,
  /** It becomes a dead letter now. */
  DEAD: 4,
  /** It comes again after a delay, and the attempt does not count. Needs active version 3. */
  SNOOZE: 5,
} as const;
export type Settle = (typeof Settle)[keyof typeof Settle];

/** What became of one token. Only OK has changed anything. */
export const Outcome = {
  OK: 0,
  /** Its record is done, dead or lost, or this claim was given back before. A repeated request hears this. */
  ALREADY_SETTLED: 1,
  /** Its record has been claimed again. */
  TAKEN_OVER: 2,
  /** EXTEND only: the lease or the timeout is over. A settlement still counts until the record is claimed again. */
  EXPIRED: 3,
  /** This group has not issued it: it is damaged, or of another log or group. */
  UNKNOWN_TOKEN: 4,
} as const;
export type Outcome = (typeof Outcome)[keyof typeof Outcome];

export interface Settlement {
  token: Buffer;
  action: Settle;
  /** AGAIN and SNOOZE. NONE = the group's, which for AGAIN doubles with each attempt. */
  delayMs: number;
  /** AGAIN and DEAD: why. The last one goes into the dead letter. */
  error: string;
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

export type SettleRequest = Values<typeof settleRequest>;
/** Safe to repeat. A SETTLE and a CLAIM that are sent together share one entry and one sync. */
export const settleRequest = layout(
  { log: name, group: name, settlements: boundedList(list(settlement)) },
  { logUid: logUidTlv },
);

/** From now on, and for later extensions. 0 ends the attempt as a failed one. Needs active version 3. */
const leaseLengthTlv = tlv(0x11, true, zeroOr(u32, 'a lease', 1, LEASE_MS_MAX, ' ms'));

export type ExtendRequest = Values<typeof extendRequest>;
/** Starts each lease anew, as long as it was claimed for, and ties it to this connection. Safe to repeat. */
export const extendRequest = layout(
  { log: name, group: name, tokens: boundedList(listOf(token)) },
  { logUid: logUidTlv, workerName: workerNameTlv, leaseMs: leaseLengthTlv, worker: workerTlv },
);

/** To SETTLE and EXTEND: an `Outcome` for each token, in their order. */
export const outcomesResponse = answer({ outcomes: listOf(u8 as Field<Outcome>) });

/** Private: the connection of a worker has ended at another node. Answered with `emptyResponse`. */
export const workerGoneRequest = layout({ log: name, worker: u64 }, { logUid: logUidTlv });

/** Private: the leader of `term` has sent these claims to no worker. Answered with `emptyResponse`. */
export const releaseUnseenRequest = layout(
  { log: name, group: name, term: u64, tokens: boundedList(listOf(token)) },
  { logUid: logUidTlv },
);

// RETRY_DEAD

/** Brings back the dead letters that no earlier request has, oldest first. `maxRecords` 0 = all. */
export const retryDeadRequest = layout({ log: name, group: name, maxRecords: u32 }, { logUid: logUidTlv });

export type RetryDeadResponse = Values<typeof retryDeadResponse>;
export const retryDeadResponse = answer({
  retried: u32,
  /** Letters that do not hold their record. */
  skipped: u32,
  /** Letters that were not looked at, because of `maxRecords` or the bound on open records: ask again. */
  left: u64,
});
