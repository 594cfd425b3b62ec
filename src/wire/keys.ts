// Reads by key and conditional appends (docs/protocol/keys.md). Both need a log that has a key index.
import type { Field, Values } from './layout.ts';
import {
  answer,
  bytes,
  bytesUpTo,
  checked,
  flags,
  layout,
  layoutWithTail,
  list,
  marker,
  name,
  oneOf,
  struct,
  tlv,
  u8,
  u16,
  u32,
  u64,
  u64OrNone,
} from './layout.ts';
import { NONE, RECORD_KEY_SIZE_MAX } from './limits.ts';
import { currentTlv, logUidAnswerTlv, logUidTlv } from './messages.ts';
import { Compression } from './ops.ts';

/** The compression mask of a log that has a key index. */
export const UNCOMPRESSED_ONLY = 1 << Compression.NONE;
export const KEY_CONDITIONS_MAX = 100;
/** The bytes of the records in one FETCH_KEY response. The first record may be larger. */
export const KEY_PAGE_BYTES_MAX = 1024 * 1024;
/** The number of records in one FETCH_KEY response if the request names no limit. */
export const KEY_PAGE_RECORDS_DEFAULT = 1_000;
/** The bytes that a response needs for each record in addition to the record itself. */
export const KEYED_RECORD_OVERHEAD_SIZE = 28;

/** FETCH_KEY request flags. */
export const FETCH_KEY_LINEARIZABLE = 1;
export const FETCH_KEY_LAST = 2;

const key: Field<Buffer> = bytesUpTo(RECORD_KEY_SIZE_MAX);

/** Holds if the key has no record at offset `since` or later. */
const keyCondition = struct({ key, since: u64 });
export type KeyCondition = Values<typeof keyCondition>;

const conditions: Field<KeyCondition[]> = checked(list(keyCondition), (all) => {
  if (all.length === 0 || all.length > KEY_CONDITIONS_MAX) {
    const message = `a conditional append needs 1 to ${KEY_CONDITIONS_MAX} conditions, but has ${all.length}`;
    return { message, limit: all.length === 0 ? undefined : KEY_CONDITIONS_MAX };
  }
  const keys = new Set(all.map((condition) => condition.key.toString('latin1')));
  return keys.size === all.length ? null : { message: 'two conditions name the same key' };
});

/** The response is that of PRODUCE. An `appendId` of 0 means that a retry is not recognized. */
export const appendIfRequest = layoutWithTail(
  { log: name, appendId: u64, fence: u64, conditions },
  { logUid: logUidTlv },
  'batch',
);
export type AppendIfRequest = Values<typeof appendIfRequest>;

export const fetchKeyRequest = layout(
  {
    log: name,
    key,
    flags: flags(FETCH_KEY_LINEARIZABLE | FETCH_KEY_LAST),
    /** NONE asks for the key's whole history. */
    from: u64OrNone,
    /** 0 selects the default. */
    maxRecords: u16,
    /** 0 selects the default. */
    maxBytes: u32,
  },
  {
    after: tlv(1, false, u64),
    logUid: logUidTlv,
    /** How long to wait if the key has no record at or after `from`. It needs FEATURE.followKey. */
    maxWaitMs: tlv(3, false, u32),
    current: currentTlv,
  },
);
export type FetchKeyRequest = Values<typeof fetchKeyRequest>;

/** `record` is one record as it is encoded in a batch, including its length. */
const keyedRecord = struct({ offset: u64, appendTime: u64, term: u64, record: bytes });
/** `isCopy` is not encoded with the record: a response says it with `firstIsCopy`. */
export type KeyedRecord = Values<typeof keyedRecord> & { readonly isCopy?: boolean };

/** The read has returned everything once `nextOffset` equals `committedEnd`. */
export const fetchKeyResponse = answer(
  { nextOffset: u64, logStart: u64, committedEnd: u64, records: list(keyedRecord) },
  {
    logUid: logUidAnswerTlv,
    /** Set if compaction has appended the first record again. No other record of a response is a copy. */
    firstIsCopy: marker(3, false),
  },
);
export type FetchKeyResponse = Values<typeof fetchKeyResponse>;

/** The response is empty. */
export const setKeyIndexRequest = layout({ log: name, enabled: oneOf(0, 1) }, { logUid: logUidTlv });

export const describeKeyIndexRequest = layout({ log: name }, { logUid: logUidTlv });

/** The state of the leader's index. It is complete once `indexedEnd` equals `committedEnd`. */
export const describeKeyIndexResponse = answer({
  enabled: u8,
  indexedEnd: u64,
  committedEnd: u64,
  records: u64,
  diskBytes: u64,
});
export type KeyIndexDescription = Values<typeof describeKeyIndexResponse>;

/** Formats a key for an error message: quoted, on one line, and truncated if it is long. */
export function quoteKey(bytes: Buffer): string {
  return JSON.stringify(bytes.toString('utf8', 0, 60) + (bytes.length > 60 ? '...' : ''));
}

/**
 * The `from` of a read whose caller names no start. In a compacted log, the offset 0 stands for the earliest retained
 * record. In any other log it fails after a trim, which must not happen to a read of the last record.
 */
export function defaultKeyStart(isLast: boolean): number {
  return isLast ? NONE : 0;
}
