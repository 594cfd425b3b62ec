// The batches of a forwarded log: taken apart into records for HTTP, or joined into one for another sidelog.
import * as zlib from 'node:zlib';
import * as batch from '../wire/batch.ts';
import { readU32, Writer, writeU16, writeU32 } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX } from '../wire/limits.ts';
import { Compression } from '../wire/ops.ts';
import { RecordReader } from '../wire/record.ts';
import type { SourceRecord } from './upstream.ts';

/** A compressed batch of this raw size travels as it is. Smaller ones are joined, which saves round trips. */
const KEEP_COMPRESSED_SIZE = 32 * 1024;
/** Decoded records take far more memory than their bytes. */
const DECODED_RECORDS_MAX = 4096;

/** The records from the wanted offset up to `next` will never be readable. */
export class UnreadableError extends Error {
  override name = 'UnreadableError';
  readonly next: number;

  constructor(next: number, message: string) {
    super(message);
    this.next = next;
  }
}

/** One committed batch, whose checksums hold. */
export class SourceBatch {
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly #buffer: Buffer;
  readonly #at: number;

  constructor(buffer: Buffer, at: number) {
    this.#buffer = buffer;
    this.#at = at;
    this.baseOffset = batch.baseOffset(buffer, at);
    this.nextOffset = this.baseOffset + batch.batchCount(buffer, at);
  }

  get appendTime(): number {
    return batch.appendTime(this.#buffer, this.#at);
  }

  get compression(): number {
    return batch.batchCompression(this.#buffer, this.#at);
  }

  get body(): Buffer {
    const start = this.#at + BATCH_HEADER_SIZE;
    return this.#buffer.subarray(start, start + batch.bodyLen(this.#buffer, this.#at));
  }

  /** Tells it from the batch at the same offsets of a cloned log: u64 append_time, u32 body_crc. */
  get check(): Buffer {
    const w = new Writer(12);
    w.u64(this.appendTime);
    w.u32(batch.bodyCrc(this.#buffer, this.#at));
    return w.copy();
  }

  /** The bytes of its records from `from` on. @throws UnreadableError, ProtocolError */
  recordBytes(from: number): Buffer {
    const bytes = this.compression === Compression.NONE ? this.body : this.#decompressed();
    let at = 0;
    for (let offset = this.baseOffset; offset < from; offset++) at += 4 + readU32(bytes, at);
    return at === 0 ? bytes : bytes.subarray(at);
  }

  /** The server stores compressed bodies unseen, so a producer may have sent a broken one. */
  #decompressed(): Buffer {
    const { body } = this;
    const decompress = this.compression === Compression.GZIP ? zlib.gunzipSync : zlib.zstdDecompressSync;
    if (decompress === undefined) {
      const message = `offset ${this.baseOffset} is compressed with zstd: run sidelog on Node 22.15 or newer`;
      throw new ProtocolError(ErrorCode.UNSUPPORTED_COMPRESSION, { message });
    }
    const broken = (why: string): Error =>
      new UnreadableError(this.nextOffset, `the producer's batch cannot be decompressed: ${why}`);
    let bytes: Buffer;
    try {
      bytes = decompress(body.subarray(4), { maxOutputLength: Math.max(1, readU32(body, 0)) });
    } catch (error) {
      throw broken((error as Error).message);
    }
    const count = this.nextOffset - this.baseOffset;
    if (batch.checkRecords(bytes, 0, bytes.length, count) !== 0) throw broken('its records are malformed');
    return bytes;
  }
}

/** The batches in runs of whole data batches. */
export function* batchesOf(runs: readonly Buffer[]): Generator<SourceBatch> {
  for (const run of runs) {
    for (let at = 0; at < run.length; at += batch.batchSize(run, at)) yield new SourceBatch(run, at);
  }
}

/** Null if they cannot be read, and the caller has other records to send first. */
function recordBytesUnless(hasOthers: boolean, source: SourceBatch, from: number): Buffer | null {
  try {
    return source.recordBytes(from);
  } catch (error) {
    if (hasOthers && (error instanceof UnreadableError || error instanceof ProtocolError)) return null;
    throw error;
  }
}

/** At least one record from `from` on, and no more after `sizeMax` bytes. Throws as `recordBytes` does. */
export function decodeRecords(runs: readonly Buffer[], from: number, sizeMax: number): SourceRecord[] {
  const records: SourceRecord[] = [];
  const reader = new RecordReader();
  let size = 0;
  for (const source of batchesOf(runs)) {
    const bytes = recordBytesUnless(records.length > 0, source, from);
    if (bytes === null) break;
    const { appendTime } = source;
    reader.reset(bytes, 0, bytes.length);
    while (reader.next()) {
      const { clientTime } = reader;
      const offset = from + records.length;
      const headers = reader.headers();
      records.push({ offset, appendTime, clientTime, key: reader.key(), value: reader.value(), headers });
      if (records.length === DECODED_RECORDS_MAX) return records;
    }
    if (reader.corrupt && records.length === 0)
      throw new UnreadableError(from + 1, 'the record is malformed');
    size += bytes.length;
    if (reader.corrupt || size >= sizeMax) break;
  }
  return records;
}

/** Records from one offset up to `next`, as a batch for the upstream. */
export interface Joined {
  readonly batch: Buffer;
  readonly next: number;
  /** Of the source batch that holds the last of them. */
  readonly check: Buffer;
  readonly isCompressed: boolean;
}

export interface JoinLimits {
  /** A border between batches that is not crossed. */
  readonly end: number;
  /** A single record may exceed it. */
  readonly sizeMax: number;
  readonly keepsCompressed: boolean;
}

/** Copies records byte for byte, so keys, headers and client times stay. Throws as `recordBytes` does. */
export function joinBatches(runs: readonly Buffer[], from: number, limits: JoinLimits): Joined {
  const w = new Writer(BATCH_HEADER_SIZE + runs.reduce((size, run) => size + run.length, 0));
  w.raw(Buffer.alloc(BATCH_HEADER_SIZE));
  let next = from;
  let last: SourceBatch | undefined;
  for (const source of batchesOf(runs)) {
    if (next >= limits.end) break;
    if (source.baseOffset === next && travelsCompressed(source, limits)) {
      if (last !== undefined) break;
      w.raw(source.body);
      return finish(w, from, source.nextOffset, source, source.compression);
    }
    const bytes = recordBytesUnless(last !== undefined, source, next);
    if (bytes === null) break;
    const available = source.nextOffset - next;
    const countMax = BATCH_RECORDS_MAX - (next - from);
    const room = Math.max(limits.sizeMax - w.length, last === undefined ? 4 + readU32(bytes, 0) : 0);
    const fitsWhole = bytes.length <= room && available <= countMax;
    const count = fitsWhole ? available : countThatFits(bytes, room, Math.min(available, countMax));
    if (count === 0) break;
    w.raw(fitsWhole ? bytes : bytes.subarray(0, sizeOfRecords(bytes, count)));
    next += count;
    last = source;
    if (!fitsWhole) break;
  }
  return finish(w, from, next, last!, Compression.NONE);
}

function travelsCompressed(source: SourceBatch, { sizeMax, keepsCompressed }: JoinLimits): boolean {
  if (!keepsCompressed || source.compression === Compression.NONE) return false;
  const { body } = source;
  return readU32(body, 0) >= KEEP_COMPRESSED_SIZE && BATCH_HEADER_SIZE + body.length <= sizeMax;
}

function countThatFits(bytes: Buffer, room: number, countMax: number): number {
  let count = 0;
  for (let end = 0; count < countMax; count++) {
    end += 4 + readU32(bytes, end);
    if (end > room) break;
  }
  return count;
}

function sizeOfRecords(bytes: Buffer, count: number): number {
  let end = 0;
  for (let i = 0; i < count; i++) end += 4 + readU32(bytes, end);
  return end;
}

function finish(w: Writer, from: number, next: number, last: SourceBatch, compression: number): Joined {
  const bytes = w.view();
  writeU32(bytes, batch.AT_MAGIC, batch.BATCH_MAGIC);
  writeU32(bytes, batch.AT_BODY_LEN, bytes.length - BATCH_HEADER_SIZE);
  writeU32(bytes, batch.AT_COUNT, next - from);
  writeU16(bytes, batch.AT_ATTRIBUTES, compression);
  batch.stampBodyCrc(bytes, 0);
  return { batch: bytes, next, check: last.check, isCompressed: compression !== Compression.NONE };
}
