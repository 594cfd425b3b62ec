// Reads pages of one key for an HTTP request.
import { Writer } from '../../wire/bytes.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import {
  defaultKeyStart,
  FETCH_KEY_LAST,
  FETCH_KEY_LINEARIZABLE,
  type FetchKeyResponse,
} from '../../wire/keys.ts';
import { U16_MAX } from '../../wire/limits.ts';
import { FETCH_KEY } from '../../wire/operations/keys.ts';
import { From } from '../../wire/ops.ts';
import type { LogState } from '../../wire/session/logs.ts';
import { isStreamRecord } from '../../wire/streams/stream-records.ts';
import type { Call } from '../call.ts';
import { ScannedRecord } from '../chunk.ts';
import { requireEveryKey, TABLE_START } from '../compaction/table-start.ts';
import type { Values } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { rangeError } from '../streams/stream-read.ts';
import type { READ_QUERY } from './record-routes.ts';

/** The usual size of a record's JSON fields and event id, apart from its key, headers and value. */
const FRAMING_SIZE = 112;
const COMPACTED_RESTART =
  "from=earliest or last=true, and first discard the key's value, because you may have missed its tombstone";

export type ReadQuery = Values<typeof READ_QUERY>;

export interface KeyTarget {
  readonly key: Buffer;
  /** Whether to omit the records of a stream, which include its state and may have been deleted. */
  readonly hidesStreams: boolean;
}

export class KeyReader {
  readonly state: LogState;
  /** The size of the last record of the latest page if more records follow it, and otherwise null. */
  expectedRecordSize: number | null = null;
  readonly #call: Call;
  readonly #target: KeyTarget;
  readonly #maxRecords: number;
  #from: number;
  #flags: number;
  #isAtEarliest: boolean;

  /** The first read is linearizable, because an HTTP client cannot tell the node which appends it has seen. */
  constructor(call: Call, state: LogState, target: KeyTarget, { from, last, limit = 0 }: ReadQuery) {
    if (from === TABLE_START) requireEveryKey(state);
    this.state = state;
    this.#call = call;
    this.#target = target;
    this.#maxRecords = Math.min(limit, U16_MAX);
    this.#isAtEarliest = from?.from === From.EARLIEST;
    // A compacted log returns a key's copy only to a read from 0, and `state` may not show yet that it is compacted.
    this.#from =
      from === undefined
        ? defaultKeyStart(last === 'true')
        : (from.value ?? (this.#isAtEarliest ? 0 : state.nextOffset));
    this.#flags = FETCH_KEY_LINEARIZABLE | (last === 'true' ? FETCH_KEY_LAST : 0);
  }

  /** Reads from the current offset, which only `advance` moves. A `maxBytes` of 0 asks for a full page. */
  async read(waitMs: number, maxBytes = 0): Promise<FetchKeyResponse> {
    const page = await this.#fetch(waitMs, maxBytes);
    const isBehind = page.nextOffset < page.committedEnd;
    this.expectedRecordSize = isBehind ? (page.records.at(-1)?.record.length ?? 0) : null;
    if (!this.#target.hidesStreams) return page;
    const records = page.records.filter(({ record }) => !isStreamRecord(record));
    return { ...page, records, firstIsCopy: records[0] === page.records[0] ? page.firstIsCopy : undefined };
  }

  advance(nextOffset: number): void {
    this.#from = nextOffset;
    this.#flags = 0;
    this.#isAtEarliest = false;
  }

  /** Makes the next read include every record that any node has acknowledged. */
  requireLatest(): void {
    this.#flags |= FETCH_KEY_LINEARIZABLE;
  }

  async #fetch(waitMs: number, maxBytes: number): Promise<FetchKeyResponse> {
    const { log, logUid } = this.state;
    const limits = { maxRecords: this.#maxRecords, maxBytes, maxWaitMs: Math.ceil(waitMs) || undefined };
    const request = { log, logUid, key: this.#target.key, flags: this.#flags, from: this.#from, ...limits };
    try {
      return await this.#call.logs.invoke(FETCH_KEY, request);
    } catch (error) {
      const logStart = hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE) ? error.detail.range!.logStart : 0;
      const restart = this.state.compact ? COMPACTED_RESTART : 'from=earliest';
      if (!this.#isAtEarliest || logStart <= this.#from) throw rangeError(error, this.#from, restart);
      this.#from = logStart;
      return this.#fetch(waitMs, maxBytes);
    }
  }
}

/** Checks that the parameters suit a read by key. Throws HttpError 400. */
export function checkKeyQuery({ from, wait = 0, last, live, lastEventId, limit, prevTerm }: ReadQuery): void {
  if (prevTerm !== undefined) throw new HttpError(400, 'a read by key cannot be combined with prevTerm');
  if (from?.from === From.TIME || from?.from === From.POSITION) {
    throw new HttpError(400, 'a read by key must start at an offset, or at earliest, table or next');
  }
  if (live === undefined && lastEventId !== undefined) throw new HttpError(400, 'lastEventId needs live=sse');
  if (live !== undefined && (wait > 0 || limit !== undefined)) {
    throw new HttpError(400, 'live=sse cannot be combined with wait or limit');
  }
  if (last === 'true' && wait > 0) {
    throw new HttpError(
      400,
      'last cannot be combined with wait: read the last record, then wait from nextOffset',
    );
  }
}

/** `from=next` needs the leader's end, because a follower may lack records that were already acknowledged. */
export function stateFor(
  { logs, log }: Pick<Call, 'logs' | 'log'>,
  { from, logUid }: ReadQuery,
): Promise<LogState> {
  return from?.from === From.NEXT ? logs.confirmedState({ log, logUid }) : logs.state({ log, logUid });
}

export function sizeOfPage({ records }: FetchKeyResponse): number {
  return records.reduce((size, { record }) => size + record.length, 0);
}

/** Returns a writer that seldom has to grow for this page. */
export function writerFor(page: FetchKeyResponse): Writer {
  return new Writer(sizeOfPage(page) + FRAMING_SIZE * (page.records.length + 2));
}

export function visitPage(
  { records, firstIsCopy }: FetchKeyResponse,
  visit: (record: ScannedRecord, index: number) => void,
): void {
  const scanned = new ScannedRecord();
  for (const [index, { offset, appendTime, record }] of records.entries()) {
    scanned.reset(record, 0, record.length).next();
    scanned.offset = offset;
    scanned.appendTime = appendTime;
    scanned.isCopy = index === 0 && firstIsCopy === true;
    visit(scanned, index);
  }
}
