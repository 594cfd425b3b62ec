// Converts a stored batch back into the records that its producer sent. HTTP, groups, forwards and schedules
// all use this code, so they agree on what a record is and on which records are unreadable.
//
// The server stores compressed bodies without inspecting them, and checks only the lengths of other records.
// A batch with valid checksums can therefore still be broken. If its lengths do not add up, the whole batch
// is unreadable. Otherwise a malformed record affects only itself.
import * as zlib from 'node:zlib';
import * as batch from '../../wire/batch.ts';
import { readU16, readU32, readU64, writeU16, writeU32, writeU64 } from '../../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX } from '../../wire/limits.ts';
import { Compression } from '../../wire/ops.ts';
import { RECORD_HEADERS, RecordReader } from '../../wire/record.ts';
import { isNoted } from '../../wire/streams/stream.ts';

export const MALFORMED = 'the record is malformed';

type Decompress = (packed: Buffer, options: ZlibOptions, done: zlib.CompressCallback) => void;

interface ZlibOptions {
  readonly maxOutputLength: number;
  readonly chunkSize: number;
}

/** The position of `client_time` in a record. */
const AT_CLIENT_TIME = 5;

const reader = new RecordReader();

/** The records from the wanted offset up to `next` will never be readable. */
export class UnreadableError extends Error {
  override name = 'UnreadableError';
  readonly next: number;

  constructor(next: number, message: string) {
    super(message);
    this.next = next;
  }
}

/** Returns the uncompressed size of a batch's records, as declared by the batch. */
export function unpackedSize(buffer: Buffer, at: number): number {
  const size = batch.bodyLen(buffer, at);
  if (batch.batchCompression(buffer, at) === Compression.NONE) return size;
  return size < 4 ? 0 : Math.min(readU32(buffer, at + BATCH_HEADER_SIZE), BATCH_SIZE_MAX);
}

/**
 * Returns the records of a verified data batch, with their lengths validated. The result may be a view of
 * `buffer`.
 * @throws UnreadableError, or ProtocolError if this Node.js does not support the compression
 */
export function unpack(buffer: Buffer, at: number): Buffer {
  const body = bodyOf(buffer, at);
  if (batch.batchCompression(buffer, at) === Compression.NONE) return checked(buffer, at, body);
  const decompress = isGzip(buffer, at) ? zlib.gunzipSync : zlib.zstdDecompressSync;
  let records: Buffer;
  try {
    records = decompress(body.subarray(4), zlibOptions(buffer, at));
  } catch (error) {
    throw broken(buffer, at, (error as Error).message);
  }
  return checked(buffer, at, records);
}

/** Like `unpack`, but an unreadable batch has no records. */
export function unpackOrEmpty(bytes: Buffer, at: number): Buffer {
  try {
    return unpack(bytes, at);
  } catch (error) {
    if (!(error instanceof UnreadableError)) throw error;
    return Buffer.alloc(0);
  }
}

/** Like `unpack`, but decompresses on another thread. */
export async function unpackInBackground(buffer: Buffer, at: number): Promise<Buffer> {
  if (batch.batchCompression(buffer, at) === Compression.NONE) return unpack(buffer, at);
  const decompress: Decompress = isGzip(buffer, at) ? zlib.gunzip : zlib.zstdDecompress;
  const records = await new Promise<Buffer>((resolve, reject) => {
    decompress(bodyOf(buffer, at).subarray(4), zlibOptions(buffer, at), (error, result) => {
      if (error === null) resolve(result);
      else reject(broken(buffer, at, error.message));
    });
  });
  return checked(buffer, at, records);
}

/** Returns the end position of the unpacked record that begins at `start`. */
export function recordEnd(records: Buffer, start: number): number {
  return start + 4 + readU32(records, start);
}

/** Returns 0 if the record at `start` has no client time. */
export function clientTimeAt(records: Buffer, start: number): number {
  return readU64(records, start + AT_CLIENT_TIME);
}

/** Gives the record at `start` this client time unless it has one, so that a copy keeps the original's time. */
export function defaultClientTime(records: Buffer, start: number, timeMs: number): void {
  if (clientTimeAt(records, start) === 0) writeU64(records, start + AT_CLIENT_TIME, timeMs);
}

export function isWellFormed(records: Buffer, start: number): boolean {
  return reader.reset(records, start, recordEnd(records, start)).next();
}

function bodyOf(buffer: Buffer, at: number): Buffer {
  return buffer.subarray(at + BATCH_HEADER_SIZE, at + batch.batchSize(buffer, at));
}

/** Returns true for gzip and false for zstd. @throws ProtocolError if this Node.js lacks zstd */
function isGzip(buffer: Buffer, at: number): boolean {
  if (batch.batchCompression(buffer, at) === Compression.GZIP) return true;
  if (zlib.zstdDecompressSync !== undefined) return false;
  const offset = batch.baseOffset(buffer, at);
  const message = `offset ${offset} is compressed with zstd: run sidelog on Node.js 22.15 or newer`;
  throw new ProtocolError(ErrorCode.UNSUPPORTED_COMPRESSION, { message });
}

function zlibOptions(buffer: Buffer, at: number): ZlibOptions {
  const size = unpackedSize(buffer, at);
  // The result keeps zlib's buffer alive, which by default has 16 KiB even for the smallest batch.
  const chunkSize = Math.min(256 * 1024, Math.max(zlib.constants.Z_MIN_CHUNK, size + 1));
  return { maxOutputLength: Math.max(1, size), chunkSize };
}

function checked(buffer: Buffer, at: number, records: Buffer): Buffer {
  const size = unpackedSize(buffer, at);
  if (records.length !== size)
    throw broken(buffer, at, `decompression produced ${records.length} bytes instead of ${size}`);
  if (batch.checkRecords(records, 0, size, batch.batchCount(buffer, at)) !== 0) {
    throw broken(buffer, at, 'its records are malformed');
  }
  return isNoted(buffer, at) ? withoutNote(records) : records;
}

function broken(buffer: Buffer, at: number, reason: string): UnreadableError {
  const next = batch.baseOffset(buffer, at) + batch.batchCount(buffer, at);
  return new UnreadableError(next, `the producer's batch cannot be decompressed: ${reason}`);
}

/**
 * Removes the metadata header that the server adds to the first record of an HTTP append (wire/streams/stream.ts).
 */
function withoutNote(records: Buffer): Buffer {
  if (!isWellFormed(records, 0) || reader.headersCount === 0) return records;
  const { headersStart, headersCount, flags } = reader;
  const nameEnd = headersStart + 2 + readU16(records, headersStart);
  const noteEnd = nameEnd + 2 + readU16(records, nameEnd);
  const cutStart = headersCount === 1 ? headersStart - 2 : headersStart;
  const own = Buffer.concat([records.subarray(0, cutStart), records.subarray(noteEnd)]);
  writeU32(own, 0, readU32(records, 0) - (noteEnd - cutStart));
  if (headersCount === 1) own[4] = flags & ~RECORD_HEADERS;
  else writeU16(own, headersStart - 2, headersCount - 1);
  return own;
}
