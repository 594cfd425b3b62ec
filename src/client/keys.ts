// Reads by key and conditional appends (docs/protocol/keys.md).
import { randomInt } from 'node:crypto';
import { ErrorCode, FieldError, hasCode, nullIf, ProtocolError } from '../wire/errors.ts';
import * as wire from '../wire/keys.ts';
import { RECORD_KEY_SIZE_MAX, TIMEOUT_MS_DEFAULT, U16_MAX } from '../wire/limits.ts';
import { APPEND_IF, DESCRIBE_KEY_INDEX, FETCH_KEY, SET_KEY_INDEX } from '../wire/operations/keys.ts';
import {
  ArgumentSizeError,
  type BytesInput,
  bytesOf,
  checkNumber,
  RecordReader,
  refused,
} from '../wire/record.ts';
import { type ClientContext, uidFor } from './call.ts';
import { invoke } from './invoke.ts';
import {
  type Checks,
  checkBatch,
  checkName,
  checkOptions,
  LOG_UID,
  wantsCurrent,
  whole,
  yesOrNo,
} from './options.ts';
import { receiptOf } from './producer/producer-batch.ts';
import type { AppendOptions, LogRecord, Receipt } from './types.ts';

/** Maps each key to an offset. Use a Map or a list of pairs for keys that are not text. */
export type KeyConditions = Readonly<Record<string, number>> | Iterable<readonly [BytesInput, number]>;

/** The options of `client.fetchKey`. */
export interface FetchKeyOptions {
  /**
   * The offset to start at, or `earliest` for the earliest record that the log still has. By default the key's
   * whole history is read, which fails if the log was trimmed. On a compacted log, the default is `earliest`.
   */
  from?: number | 'earliest' | undefined;
  /** Return only the key's newest record. */
  last?: boolean | undefined;
  /** Return one page of at most this many records. By default all pages are read. */
  maxRecords?: number | undefined;
  /**
   * By default, a read that reaches the end of the log includes every record that was acknowledged before the call.
   * `false` accepts stale data. `true` also confirms full pages, and that a single node still owns its bucket.
   */
  linearizable?: boolean | undefined;
  /** The uid (hex) of the log. The default is the log that this client first saw under the name. */
  logUid?: string | undefined;
}

/** The records of one key. */
export interface FetchKeyResult {
  /** Oldest first. */
  readonly records: LogRecord[];
  /** How far the read looked. Pass it as the key's `unchangedSince`, or as `from` to continue reading. */
  readonly nextOffset: number;
  /** The first offset that the log still has. */
  readonly logStart: number;
  /** If this is greater than `nextOffset`, the key may have more records. */
  readonly committedEnd: number;
  /** Hex. */
  readonly logUid: string;
}

/** The state of the key index on a log's leader. */
export interface KeyIndexStatus {
  /** True if the log has a key index. */
  readonly enabled: boolean;
  /** The index is complete when this offset equals `committedEnd`. */
  readonly indexedEnd: number;
  /** The offset that follows the log's last committed record. */
  readonly committedEnd: number;
  /** The number of indexed records, which may include some that were trimmed. */
  readonly records: number;
  /** The size of the index's files, in bytes. */
  readonly diskBytes: number;
}

const FETCH_KEY_OPTIONS: Checks<FetchKeyOptions> = {
  from(field, value) {
    if (typeof value === 'number') checkNumber(field, value);
    else if (value !== 'earliest') throw refused(field, value, "an offset or 'earliest'");
  },
  last: yesOrNo,
  maxRecords: whole(1, U16_MAX),
  linearizable: yesOrNo,
  ...LOG_UID,
};

export async function fetchKey(
  context: ClientContext,
  log: string,
  key: BytesInput,
  given?: FetchKeyOptions,
): Promise<FetchKeyResult> {
  const options = checkOptions('options', given, FETCH_KEY_OPTIONS);
  const { pins } = context;
  const logUid = uidFor(context, checkName('log', log), options.logUid);
  const request: wire.FetchKeyRequest = {
    log,
    key: checkKey('key', key),
    flags:
      (options.last ? wire.FETCH_KEY_LAST : 0) | (options.linearizable ? wire.FETCH_KEY_LINEARIZABLE : 0),
    from: options.from === 'earliest' ? 0 : (options.from ?? wire.defaultKeyStart(options.last === true)),
    maxRecords: options.maxRecords ?? 0,
    maxBytes: 0,
    after: pins.endOf(log, logUid),
    logUid,
    current: wantsCurrent(options),
  };
  const records: LogRecord[] = [];
  const fallBack = ({ status, detail }: ProtocolError): boolean => {
    const logStart = status === ErrorCode.OFFSET_OUT_OF_RANGE ? (detail.range?.logStart ?? 0) : 0;
    // After the first record, skipping to the log's start would leave a gap in the result.
    if (options.from !== 'earliest' || records.length > 0 || logStart <= request.from) return false;
    request.from = logStart;
    return true;
  };
  for (;;) {
    const page = await invoke(context, FETCH_KEY, request, { map: decodePage, fallBack }).catch(
      (error: unknown) => {
        if (hasCode(error, ErrorCode.BEHIND)) pins.forgetEnd(log);
        throw error;
      },
    );
    pins.learn(log, page.logUid);
    request.logUid ??= page.logUid;
    for (const record of page.records) records.push(record);
    const { nextOffset, logStart, committedEnd } = page;
    if (nextOffset >= committedEnd || options.maxRecords !== undefined) {
      return { records, nextOffset, logStart, committedEnd, logUid: request.logUid!.toString('hex') };
    }
    request.from = nextOffset;
  }
}

/** The append id makes the request safe to repeat, so it is retried after any transient failure. */
export async function appendIf(
  context: ClientContext,
  log: string,
  batch: Uint8Array,
  options: AppendOptions,
): Promise<Receipt> {
  const { unchangedSince, appendId = randomAppendId(), fence = 0, timeoutMs } = options;
  if (unchangedSince === undefined) throw new TypeError('appendId needs the option unchangedSince');
  for (const name of ['idempotencyKey', 'expectedOffset'] as const) {
    if (options[name] !== undefined) throw new TypeError(`unchangedSince cannot be combined with ${name}`);
  }
  const { pins } = context;
  const conditions = conditionsOf(unchangedSince);
  const logUid = uidFor(context, checkName('log', log), options.logUid);
  const request = { log, appendId, fence, conditions, logUid, batch: Buffer.alloc(0) };
  const mayDuplicate = !options.appendId;
  const how = { tail: checkBatch(batch), timeoutMs: timeoutMs || TIMEOUT_MS_DEFAULT, mayDuplicate };
  try {
    const response = await invoke(context, APPEND_IF, request, how);
    const receipt = receiptOf(response);
    pins.learn(log, response.logUid);
    pins.acked(log, logUid ?? response.logUid, receipt);
    return receipt;
  } catch (error) {
    const conflict = error instanceof ProtocolError ? error.detail.conflict : undefined;
    if (conflict === undefined) throw error;
    conflict.key = conditions[conflict.condition]?.key;
    // The next read must see the conflicting record, even on a follower, or the retry would be refused again.
    pins.acked(log, logUid, { nextOffset: conflict.offset + 1, durability: 'fsync' });
    throw error;
  }
}

export async function setKeyIndex(context: ClientContext, log: string, isEnabled: boolean): Promise<void> {
  await invoke(context, SET_KEY_INDEX, { log, enabled: isEnabled ? 1 : 0 });
}

export async function describeKeyIndex(context: ClientContext, log: string): Promise<KeyIndexStatus> {
  const status = await invoke(context, DESCRIBE_KEY_INDEX, { log });
  return { ...status, enabled: status.enabled !== 0 };
}

/** Rejects with UNSUPPORTED_FEATURE if the server cannot have key indexes yet. The log need not exist. */
export async function requireKeyIndexes(context: ClientContext, log: string): Promise<void> {
  await describeKeyIndex(context, log).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
}

function conditionsOf(given: KeyConditions): wire.KeyCondition[] {
  if (typeof given !== 'object' || given === null) {
    throw refused('unchangedSince', given, "an object such as { 'order-7': nextOffset }, or a Map");
  }
  const pairs = Symbol.iterator in given ? Array.from(given) : Object.entries(given);
  if (pairs.length === 0 || pairs.length > wire.KEY_CONDITIONS_MAX) {
    throw new ArgumentSizeError(
      `unchangedSince has ${pairs.length} keys; expected 1 to ${wire.KEY_CONDITIONS_MAX}`,
    );
  }
  return pairs.map((pair) => {
    if (!Array.isArray(pair)) throw refused('an element of unchangedSince', pair, '[key, offset]');
    const key = checkKey('a key of unchangedSince', pair[0]);
    return { key, since: checkNumber(`unchangedSince[${wire.quoteKey(key)}]`, pair[1]) };
  });
}

export function checkKey(field: string, given: unknown): Buffer {
  const key = Buffer.from(bytesOf(field, given));
  if (key.length <= RECORD_KEY_SIZE_MAX) return key;
  throw new ArgumentSizeError(`${field} has ${key.length} bytes; at most ${RECORD_KEY_SIZE_MAX}`);
}

function randomAppendId(): number {
  // Unlike randomBytes, randomInt uses a cache of random bytes, but it returns fewer than 48 bits.
  return randomInt(2 ** 27) * 2 ** 26 + randomInt(2 ** 26) || 1;
}

export type KeyPage = Omit<wire.FetchKeyResponse, 'records'> & { readonly records: LogRecord[] };

export function decodePage(page: wire.FetchKeyResponse): KeyPage {
  const { nextOffset, logStart, committedEnd, logUid } = page;
  const records = page.records.map(decodeRecord);
  if (page.firstIsCopy && records.length > 0) records[0] = { ...records[0]!, copy: true };
  return { nextOffset, logStart, committedEnd, logUid, records };
}

function decodeRecord({ offset, appendTime, term, record }: wire.KeyedRecord): LogRecord {
  const reader = new RecordReader().reset(record, 0, record.length);
  if (!reader.next()) throw new FieldError('record');
  const { clientTime } = reader;
  return {
    offset,
    value: reader.value(),
    key: reader.key(),
    headers: reader.headers(),
    appendTime,
    clientTime,
    term,
  };
}
