// The page of record previews that one dashboard viewer sees. The page is cached, so that each refresh (once
// a second) reads only new records. A preview is short, however large its record is.
import { isUtf8 } from 'node:buffer';
import {
  CONTEXT_LENGTH,
  PAGE_LENGTH,
  type Preview,
  type RecordPage,
  type RecordsEvent,
  type RecordView,
} from '../page/sight.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { From } from '../wire/ops.ts';
import type { LogState, Logs } from '../wire/session/logs.ts';
import { CHUNK_SIZE, type ScannedRecord, scan } from './chunk.ts';
import { httpErrorOf } from './http-error.ts';

const AT_ONCE = { maxBytes: CHUNK_SIZE, waitMs: 0 };
const NO_RECORDS = { maxBytes: 1, waitMs: 0 };
/** Size limits of a preview, in bytes. */
const VALUE_SIZE_MAX = 300;
const FIELD_SIZE_MAX = 80;
const BINARY_SIZE_MAX = 48;
const HEADERS_SHOWN = 4;
/** A value that contains a byte below TAB is treated as binary. */
const TAB = 9;

export class RecordWindow {
  readonly #log: string;
  readonly #before: number | undefined;
  readonly #time: number | undefined;
  #logUid = '';
  #found: number | undefined;
  /** The cached records with offsets from `#start` up to `#next`, newest first. */
  #records: RecordView[] = [];
  #start = 0;
  #next = 0;
  /** Why records below `end` could not be read. */
  #fault = { message: '', end: 0 };

  constructor(log: string, query: URLSearchParams) {
    const whole = (name: string): number | undefined => {
      const text = query.get(name) ?? '';
      return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
    };
    this.#log = log;
    this.#before = whole('before');
    this.#time = whole('time');
  }

  /** Returns the current page, or the reason why it cannot be shown. Calls must not overlap. */
  async read(logs: Logs): Promise<RecordsEvent> {
    try {
      return { page: await this.#read(logs, await logs.state({ log: this.#log })) };
    } catch (error) {
      if (!(error instanceof ProtocolError)) return { page: (error as Error).message };
      const { message, status } = httpErrorOf(error, true);
      return { page: message, needsToken: status === 401 || status === 403 };
    }
  }

  async #read(logs: Logs, state: LogState): Promise<RecordPage> {
    const { logStart, nextOffset: committedEnd, bytes } = state;
    const logUid = state.logUid.toString('hex');
    if (this.#time !== undefined && (this.#found === undefined || logUid !== this.#logUid)) {
      this.#found = (await logs.read(state, { from: From.TIME, value: this.#time }, NO_RECORDS)).startOffset;
    }
    const before = this.#found === undefined ? this.#before : this.#found + 1 + CONTEXT_LENGTH;
    // If the requested page has been deleted, show the oldest remaining page.
    const wanted = before !== undefined && before <= logStart ? logStart + PAGE_LENGTH : before;
    const end = Math.min(committedEnd, wanted ?? committedEnd);
    const start = Math.max(logStart, end - PAGE_LENGTH);
    this.#keep(logUid, start, end);
    // Read even when nothing is new, because the read is what checks the permission.
    if (this.#next >= end) await logs.read(state, { from: From.NEXT }, NO_RECORDS).catch(ignoreRetriable);
    while (this.#next < end && (await this.#readMore(logs, state, end)));
    const fault = this.#fault.end > start ? this.#fault.message : '';
    const records = this.#records;
    return { logUid, logStart, committedEnd, bytes, start, end, records, found: this.#found, fault };
  }

  /** Drops cached records that are no longer on the page. */
  #keep(logUid: string, start: number, end: number): void {
    const isContinued = logUid === this.#logUid && start >= this.#start && end >= this.#next;
    this.#records = isContinued ? this.#records.filter(({ offset }) => offset >= start) : [];
    this.#next = isContinued ? Math.max(start, this.#next) : start;
    if (!isContinued) this.#fault = { message: '', end: 0 };
    this.#logUid = logUid;
    this.#start = start;
  }

  /** Reads more records into the cache. Returns false if it made no progress. */
  async #readMore(logs: Logs, state: LogState, end: number): Promise<boolean> {
    const from = this.#next;
    try {
      const read = await logs.read(state, { from: From.OFFSET, value: from }, AT_ONCE);
      await scan(read, end - from, (record) => {
        this.#records = [viewOf(record), ...this.#records];
        this.#next = record.offset + 1;
      });
    } catch (error) {
      const resumeOffset = error instanceof ProtocolError ? offsetAfterDamage(error) : undefined;
      if (resumeOffset === undefined) throw error;
      this.#next = Math.max(from, Math.min(end, resumeOffset));
      this.#fault = { message: (error as Error).message, end: this.#next };
    }
    return this.#next > from;
  }
}

/**
 * Ignores retriable errors. A node without a leader cannot serve a read at the end of the log, but still has
 * the earlier records.
 */
function ignoreRetriable(error: unknown): void {
  if (!(error instanceof ProtocolError && error.retriable)) throw error;
}

function offsetAfterDamage({ status, detail }: ProtocolError): number | undefined {
  if (status === ErrorCode.DATA_LOSS) return detail.range?.committedEnd;
  return status === ErrorCode.CORRUPT_BATCH ? detail.nextOffset : undefined;
}

function viewOf(record: ScannedRecord): RecordView {
  const key = record.key();
  const value = record.value();
  const headers = record.headers();
  const headersSize = headers.reduce((sum, [name, bytes]) => sum + name.length + bytes.length, 0);
  return {
    offset: record.offset,
    appendTime: record.appendTime,
    key: key && previewOf(key, FIELD_SIZE_MAX),
    value: value && previewOf(value, VALUE_SIZE_MAX),
    ...(record.isCopy && { copy: true }),
    headers: headers
      .slice(0, HEADERS_SHOWN)
      .map(([name, bytes]) => [name.slice(0, FIELD_SIZE_MAX), previewOf(bytes, FIELD_SIZE_MAX)]),
    headerCount: headers.length,
    size: (key?.length ?? 0) + headersSize + (value?.length ?? 0),
  };
}

function previewOf(bytes: Buffer, sizeMax: number): Preview {
  const size = bytes.length;
  let end = Math.min(size, sizeMax);
  // Extend the cut to the end of the UTF-8 character, which has at most three more bytes.
  while (end < sizeMax + 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end++;
  const start = bytes.subarray(0, end);
  if (isUtf8(start) && start.every((byte) => byte >= TAB)) {
    return { text: start.toString(), isBinary: false, isCut: end < size, size };
  }
  const text = bytes.toString('hex', 0, BINARY_SIZE_MAX).replace(/..(?!$)/g, '$& ');
  return { text, isBinary: true, isCut: size > BINARY_SIZE_MAX, size };
}
