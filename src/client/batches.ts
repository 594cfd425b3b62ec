// From received batches to records, and the compression of batch bodies. Both checksums, the order of
// offsets and every record are checked before anything is handed out.
//
// Headers are checked when batches arrive; a body is opened when its records are wanted, so that a small
// answer cannot decompress into all of the memory at once. A bad batch affects only itself: the walk
// continues after it if its header is valid.
import * as zlib from 'node:zlib';
import {
  appendTime, ATTRIBUTE_COMPRESSION_MASK, attributes, baseOffset, batchCompression, batchCount, BatchFault, batchSize, batchTerm,
  checkBody, checkHeader, checkRecords, faultName, isCopy,
} from '../wire/batch.ts';
import { readU32 } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX, BATCH_SIZE_MAX } from '../wire/limits.ts';
import { Compression } from '../wire/ops.ts';
import { RecordReader } from '../wire/record.ts';
import type { CompressionName, LogRecord } from './types.ts';

const NO_HEADERS: readonly [string, Buffer][] = Object.freeze([]) as never;
/** Headers of a batch that are decoded with their records. Each takes 200 bytes of heap for as few as 4. */
const EAGER_HEADERS_MAX = 65_535;
/** What zlib allows as the size of an output buffer, and the most that is allocated on a header's word. */
const CHUNK_SIZE_MIN = 64;
const CHUNK_SIZE_MAX = 64 * 1024;

/** One batch with a valid header. */
export class BatchSpan {
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly term: number;
  readonly #buffer: Buffer;
  readonly #at: number;
  readonly #wanted: number;

  constructor(buffer: Buffer, at: number, wanted: number) {
    this.#buffer = buffer;
    this.#at = at;
    this.#wanted = wanted;
    this.baseOffset = baseOffset(buffer, at);
    this.nextOffset = this.baseOffset + batchCount(buffer, at);
    this.term = batchTerm(buffer, at);
  }

  /** Bytes that its records take once they are decompressed, as the batch says; 0 if it is not compressed. */
  get rawSize(): number {
    const buffer = this.#buffer, at = this.#at;
    const isPacked = batchCompression(buffer, at) !== Compression.NONE;
    const hasRawSize = isPacked && batchSize(buffer, at) >= BATCH_HEADER_SIZE + 4;
    return hasRawSize ? readU32(buffer, at + BATCH_HEADER_SIZE) : 0;
  }

  /**
   * Its records from the wanted offset on; a promise of them if it is compressed. Fails with CORRUPT_BATCH or
   * UNSUPPORTED_COMPRESSION, whose `detail.nextOffset` is where the log goes on.
   * With `isTolerant`, a batch with valid checksums yields the records that the server can read, which may be none.
   */
  records(isTolerant = false): LogRecord[] | Promise<LogRecord[]> {
    const buffer = this.#buffer, at = this.#at;
    const end = at + batchSize(buffer, at);
    const body = at + BATCH_HEADER_SIZE;
    const fault = this.#faultOf(end);
    if (fault !== null) throw this.#bad(fault);
    const compression = batchCompression(buffer, at);
    if (compression === Compression.NONE) return this.#parse(buffer, body, end, isTolerant);
    const unpacking = this.#unpack(compression, body, end, isTolerant);
    return isTolerant ? unpacking.catch(emptyIfCorrupt) : unpacking;
  }

  /** Like `records`, but returns null if the batch is compressed or has any fault. */
  plainRecords(): LogRecord[] | null {
    const buffer = this.#buffer, at = this.#at;
    const end = at + batchSize(buffer, at);
    if (batchCompression(buffer, at) !== Compression.NONE || this.#faultOf(end) !== null) return null;
    return parseRecords(buffer, at, buffer, at + BATCH_HEADER_SIZE, end, this.#wanted);
  }

  /** Checks the body's checksum, the attributes and the count. Returns what is wrong, or null. */
  #faultOf(end: number): string | null {
    const buffer = this.#buffer, at = this.#at;
    const fault = checkBody(buffer, at, end);
    if (fault !== BatchFault.OK) return faultName(fault);
    const hasUnknownBits = (attributes(buffer, at) & ~ATTRIBUTE_COMPRESSION_MASK) !== 0;
    return hasUnknownBits || batchCount(buffer, at) > BATCH_RECORDS_MAX ? 'attributes or count' : null;
  }

  #parse(body: Buffer, start: number, end: number, isTolerant: boolean): LogRecord[] {
    const buffer = this.#buffer, at = this.#at, wanted = this.#wanted;
    const records = parseRecords(buffer, at, body, start, end, wanted);
    if (records !== null || !isTolerant) return records ?? this.#fail('records');
    if (checkRecords(body, start, end, batchCount(buffer, at)) !== 0) return [];
    return parseRecords(buffer, at, body, start, end, wanted, true) ?? [];
  }

  async #unpack(compression: number, body: number, end: number, isTolerant: boolean): Promise<LogRecord[]> {
    const buffer = this.#buffer;
    if (end - body < 4) throw this.#bad('no raw length');
    const rawLen = readU32(buffer, body);
    // No server accepts a larger batch, so this is damage.
    if (rawLen > BATCH_SIZE_MAX) throw this.#bad(`raw length ${rawLen}`);
    let raw: Buffer;
    try {
      raw = await decompress(compression, buffer.subarray(body + 4, end), rawLen);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      throw this.#bad(error.message, error.status, error);
    }
    return this.#parse(raw, 0, raw.length, isTolerant);
  }

  #fail(what: string): never {
    throw this.#bad(what);
  }

  #bad(what: string, status: number = ErrorCode.CORRUPT_BATCH, cause?: Error): ProtocolError {
    const message = `batch of offsets ${this.baseOffset}–${this.nextOffset - 1}: ${what}`;
    return new ProtocolError(status, { message, nextOffset: this.nextOffset, cause });
  }
}

export interface Walk {
  readonly spans: BatchSpan[];
  /** Offset after the last batch of the walk. */
  nextOffset: number;
  /** Term of the last batch; −1 when there was none. */
  lastTerm: number;
  /** Why the walk ended early: it is unknown where the next batch begins. */
  error: ProtocolError | null;
}

/** Walks the batches in buffer[start, end). The first must hold the record `wanted`. */
export function walkBatches(buffer: Buffer, start: number, end: number, wanted: number): Walk {
  const walk: Walk = { spans: [], nextOffset: wanted, lastTerm: -1, error: null };
  for (let at = start; at < end; at += batchSize(buffer, at)) {
    const fault = checkHeader(buffer, at, end);
    if (fault !== BatchFault.OK || at + batchSize(buffer, at) > end) {
      walk.error = corrupt(`batch header: ${fault === BatchFault.OK ? 'cut short' : faultName(fault)}`);
      break;
    }
    const base = baseOffset(buffer, at);
    const next = base + batchCount(buffer, at);
    // Batches follow each other without a gap; only the first may begin before what is wanted.
    if (base > walk.nextOffset || next <= walk.nextOffset || (walk.spans.length > 0 && base !== walk.nextOffset)) {
      walk.error = corrupt(`a batch of offsets ${base}–${next - 1} where ${walk.nextOffset} comes next`);
      break;
    }
    const span = new BatchSpan(buffer, at, walk.nextOffset);
    walk.spans.push(span);
    walk.nextOffset = next;
    walk.lastTerm = span.term;
  }
  return walk;
}

function emptyIfCorrupt(error: unknown): LogRecord[] {
  if (error instanceof ProtocolError && error.status === ErrorCode.CORRUPT_BATCH) return [];
  throw error;
}

/**
 * Null unless the bytes are exactly as many valid records as the header says. `skipsMalformed` omits invalid records
 * instead, and requires that the lengths of all records were checked.
 */
function parseRecords(
  header: Buffer, at: number, body: Buffer, start: number, end: number, wanted: number, skipsMalformed = false,
): LogRecord[] | null {
  const time = appendTime(header, at);
  const term = batchTerm(header, at);
  const count = batchCount(header, at);
  const reader = new RecordReader().reset(body, start, end);
  const records: LogRecord[] = [];
  const areCopies = isCopy(header, at);
  let offset = baseOffset(header, at);
  const endOffset = offset + count;
  let headersCount = 0;
  for (let recordAt = start; recordAt < end; recordAt += 4 + readU32(body, recordAt), offset++) {
    if (!reader.next()) {
      if (!skipsMalformed) return null;
      reader.reset(body, recordAt + 4 + readU32(body, recordAt), end);
      continue;
    }
    if (offset < wanted) continue;
    headersCount += reader.headersCount;
    const isLazy = reader.headersCount > 0 && headersCount > EAGER_HEADERS_MAX;
    const record: { -readonly [Name in keyof LogRecord]: LogRecord[Name] } = {
      offset,
      value: reader.value(),
      key: reader.key(),
      headers: reader.headersCount === 0 || isLazy ? NO_HEADERS : reader.headers(),
      appendTime: time,
      clientTime: reader.clientTime,
      term,
    };
    if (areCopies) record.copy = true;
    records.push(isLazy ? withLazyHeaders(record, body, recordAt) : record);
  }
  return offset === endOffset ? records : null;
}

/** The record at `at`, whose headers are decoded whenever they are read. */
function withLazyHeaders(record: LogRecord, body: Buffer, at: number): LogRecord {
  const { headers: _none, ...rest } = record;
  return Object.defineProperties(rest, { [SOURCE]: { value: [body, at] }, headers: LAZY }) as LogRecord;
}

const SOURCE = Symbol('source');
/** One getter for all records, so that they share their shape. */
const LAZY = {
  enumerable: true,
  get(this: { [SOURCE]: [Buffer, number] }): [string, Buffer][] {
    const [body, at] = this[SOURCE];
    const reader = new RecordReader().reset(body, at, body.length);
    reader.next();
    return reader.headers();
  },
};

function corrupt(what: string): ProtocolError {
  return new ProtocolError(ErrorCode.CORRUPT_BATCH, { message: what });
}

// Compression with node:zlib, in its thread pool. zstd exists from Node 22.15 and 23.8 on.

export const COMPRESSION_NAMES: readonly CompressionName[] = ['none', 'gzip', 'zstd'];

/** Attribute bits of a name. */
export function compressionCode(name: CompressionName): number {
  const code = COMPRESSION_NAMES.indexOf(name);
  if (code === Compression.ZSTD && !hasZstd()) throw unsupported(code);
  return code;
}

/** Mask of compressions from names (bit n = compression n), for log settings. */
export function compressionMask(names: readonly CompressionName[]): number {
  return names.reduce((mask, name) => mask | (1 << COMPRESSION_NAMES.indexOf(name)), 0);
}

export function compressionNames(mask: number): CompressionName[] {
  return COMPRESSION_NAMES.filter((_, code) => (mask & (1 << code)) !== 0);
}

export function hasZstd(): boolean {
  return typeof zlib.zstdCompress === 'function';
}

/** Compresses the records of a batch. */
export function compress(code: number, records: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, packed: Buffer): void => (error === null ? resolve(packed) : reject(error));
    if (code === Compression.GZIP) zlib.gzip(records, done);
    else if (code === Compression.ZSTD && hasZstd()) zlib.zstdCompress(records, done);
    else reject(unsupported(code));
  });
}

/**
 * Decompresses the records of a batch, never to more than `rawLen` bytes. Rejects with UNSUPPORTED_COMPRESSION,
 * or with CORRUPT_BATCH when they are broken or not exactly `rawLen` bytes.
 */
export function decompress(code: number, packed: Buffer, rawLen: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, records: Buffer): void => {
      if (error === null && records.length === rawLen) return resolve(records);
      const message = error === null ? `${records.length} bytes came out instead of ${rawLen}` : error.message;
      reject(new ProtocolError(ErrorCode.CORRUPT_BATCH, { message, cause: error ?? undefined }));
    };
    // zlib wants a limit of at least 1.
    const maxOutputLength = Math.max(1, rawLen);
    // The records keep their buffer alive, and zlib's would have 16 KiB for the smallest batch.
    const chunkSize = Math.min(CHUNK_SIZE_MAX, Math.max(CHUNK_SIZE_MIN, rawLen + 1));
    const options = { maxOutputLength, chunkSize };
    if (code === Compression.GZIP) zlib.gunzip(packed, options, done);
    else if (code === Compression.ZSTD && hasZstd()) zlib.zstdDecompress(packed, options, done);
    else reject(unsupported(code));
  });
}

function unsupported(code: number): ProtocolError {
  const message = `compression ${COMPRESSION_NAMES[code] ?? code} is not known to Node ${process.version}`;
  return new ProtocolError(ErrorCode.UNSUPPORTED_COMPRESSION, { message, supported: hasZstd() ? 7 : 3 });
}
