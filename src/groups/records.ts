// Single records out of stored batches. A claim carries only its own records, and order by key needs their
// keys, so here the server unpacks batches, which it does nowhere else on the way to a reader.
import * as zlib from 'node:zlib';
import { NO_KEY } from '../replica/modules/group-rows.ts';
import * as batch from '../wire/batch.ts';
import { readU32, Writer } from '../wire/bytes.ts';
import { crc32 } from '../wire/checksum.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import { Compression } from '../wire/ops.ts';
import { contentOf } from '../wire/groups.ts';
import type { RecordBytes } from '../wire/record.ts';
import { encodeRecord, RecordReader, recordSize } from '../wire/record.ts';
import { isNoted } from '../wire/stream.ts';

/** One record as it lies in an uncompressed batch: body[start, end). */
export interface StoredRecord {
  readonly appendTime: number;
  readonly term: number;
  readonly body: Buffer;
  readonly start: number;
  readonly end: number;
  /** Why it can never be read; '' = it can. */
  readonly fault: string;
}

/** Neighbouring records. */
export interface Chunk {
  readonly first: number;
  readonly end: number;
  /** What it keeps in memory. */
  readonly bytes: number;
  at(offset: number): StoredRecord;
}

/** Unpacking stops after the batch that passes this, since a small read can unpack to very much. */
const CHUNK_BYTES_MAX = 1024 * 1024;
/** About what a `StoredRecord` takes on the heap. */
const RECORD_OVERHEAD_SIZE = 80;
const CACHE_BYTES_MAX = 16 * 1024 * 1024;
const CACHE_CHUNKS_MAX = 128;
const NO_BYTES = Buffer.alloc(0);

const reader = new RecordReader();

export function unreadable(fault: string): StoredRecord {
  return { appendTime: 0, term: 0, body: NO_BYTES, start: 0, end: 0, fault };
}

export function unreadableChunk(first: number, end: number, fault: string): Chunk {
  const record = unreadable(fault);
  return { first, end, bytes: 0, at: () => record };
}

export function bytesOf({ body, start, end }: StoredRecord): Buffer {
  return body.subarray(start, end);
}

/** 52 bits. Two keys with one hash only wait for each other. */
export function keyHashOf({ body, start, end }: StoredRecord): number {
  if (!reader.reset(body, start, end).next() || reader.keyStart < 0) return NO_KEY;
  let mixed = 0x811c9dc5;
  for (let at = reader.keyStart; at < reader.keyEnd; at++) mixed = Math.imul(mixed ^ body[at]!, 0x01000193);
  return 1 + (mixed >>> 12) * 0x1_0000_0000 + crc32(body, reader.keyStart, reader.keyEnd);
}

/**
 * The records of verified data batches that follow each other; at least those of the first. It copies them.
 * @throws ProtocolError if this Node.js cannot unpack the first
 */
export function chunkOf(batches: readonly Buffer[]): Chunk {
  const buffer = Buffer.concat(batches);
  const first = batch.baseOffset(buffer, 0);
  const records: StoredRecord[] = [];
  let unpackedBytes = 0;
  for (let at = 0; at < buffer.length && unpackedBytes < CHUNK_BYTES_MAX; at += batch.batchSize(buffer, at)) {
    const compression = batch.batchCompression(buffer, at);
    if (batch.baseOffset(buffer, at) !== first + records.length) break;
    if (at > 0 && unpackerOf(compression) === undefined) break;
    addRecords(records, buffer, at, bodyOf(buffer, at));
    // By what the batch says of itself, since a broken one costs as much.
    if (compression !== Compression.NONE) unpackedBytes += readU32(buffer, at + BATCH_HEADER_SIZE);
    unpackedBytes += batch.batchCount(buffer, at) * RECORD_OVERHEAD_SIZE;
  }
  const bytes = buffer.length + unpackedBytes;
  return { first, end: first + records.length, bytes, at: (offset) => records[offset - first]! };
}

type Unpack = (packed: Buffer, options: { maxOutputLength: number }) => Buffer;

/** Null = none is needed; undefined = this Node.js has none. */
function unpackerOf(compression: number): Unpack | null | undefined {
  if (compression === Compression.NONE) return null;
  return compression === Compression.GZIP ? zlib.gunzipSync : zlib.zstdDecompressSync;
}

/** No bytes if it cannot be unpacked: a server takes compressed batches without looking inside. */
function bodyOf(buffer: Buffer, at: number): Buffer {
  const body = buffer.subarray(at + BATCH_HEADER_SIZE, at + batch.batchSize(buffer, at));
  const unpack = unpackerOf(batch.batchCompression(buffer, at));
  if (unpack === null) return body;
  if (unpack === undefined) {
    const message = 'they are compressed with zstd, which takes Node.js 22.15 or newer on the server';
    throw new ProtocolError(ErrorCode.UNSUPPORTED_COMPRESSION, { message });
  }
  const rawSize = readU32(body, 0);
  try {
    const raw = unpack(body.subarray(4), { maxOutputLength: Math.max(1, rawSize) });
    return raw.length === rawSize ? raw : NO_BYTES;
  } catch {
    return NO_BYTES;
  }
}

/** A malformed record spoils only itself, as long as the lengths of all hold. */
function addRecords(records: StoredRecord[], buffer: Buffer, at: number, body: Buffer): void {
  const count = batch.batchCount(buffer, at);
  const appendTime = batch.appendTime(buffer, at);
  const term = batch.batchTerm(buffer, at);
  if (batch.checkRecords(body, 0, body.length, count) !== 0) {
    const record = { ...unreadable('its batch cannot be unpacked'), appendTime };
    for (let i = 0; i < count; i++) records.push(record);
    return;
  }
  for (let start = 0; start < body.length; ) {
    const end = start + 4 + readU32(body, start);
    const fault = reader.reset(body, start, end).next() ? '' : 'the record is malformed';
    const record = { appendTime, term, body, start, end, fault };
    records.push(start === 0 && fault === '' && isNoted(buffer, at) ? withoutNote(record) : record);
    start = end;
  }
}

/** The first record of a noted batch begins with a header of the server's own (wire/stream.ts). */
function withoutNote(record: StoredRecord): StoredRecord {
  const content = contentOf(bytesOf(record))!;
  return withContent(record, content, content.headers.slice(1));
}

/** A record with these parts, and the time and term of `like`. */
export function withContent(
  { appendTime, term }: Pick<StoredRecord, 'appendTime' | 'term'>,
  content: RecordBytes,
  headers: NonNullable<RecordBytes['headers']>,
): StoredRecord {
  const record = { ...content, headers: headers.length === 0 ? undefined : headers };
  const w = new Writer(recordSize(record));
  encodeRecord(w, record);
  return { appendTime, term, body: w.view(), start: 0, end: w.length, fault: '' };
}

/** The chunks that were used last. */
export class ChunkCache {
  /** The most recently used first. */
  #chunks: Chunk[] = [];
  #bytes = 0;
  #wasUsed = false;

  get(offset: number): StoredRecord | null {
    const chunks = this.#chunks;
    const place = chunks.findIndex(({ first, end }) => offset >= first && offset < end);
    if (place < 0) return null;
    if (place > 0) chunks.unshift(...chunks.splice(place, 1));
    this.#wasUsed = true;
    return chunks[0]!.at(offset);
  }

  add(chunk: Chunk): void {
    const chunks = this.#chunks;
    chunks.unshift(chunk);
    this.#bytes += chunk.bytes;
    this.#wasUsed = true;
    while (chunks.length > CACHE_CHUNKS_MAX || (this.#bytes > CACHE_BYTES_MAX && chunks.length > 1)) {
      this.#bytes -= chunks.pop()!.bytes;
    }
  }

  /** Forgets all if nothing was used since the last call. */
  sweep(): void {
    if (!this.#wasUsed) this.clear();
    this.#wasUsed = false;
  }

  clear(): void {
    this.#chunks = [];
    this.#bytes = 0;
  }
}
