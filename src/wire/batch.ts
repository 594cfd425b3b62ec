// The record batch (docs/protocol.md §7): one layout on the wire, on disk and in replication. Accessors,
// the leader's stamp and the checks work on (buffer, position) without allocation; BatchBuilder makes
// batches. Nothing here decompresses, and records are read in record.ts.
// Invariant: header_crc covers bytes 8..71 and with them body_crc, so the four fields that a leader
// stamps are changed through stampBatch only.
import { assert } from './assert.ts';
import { copyBytes, getU64, readU16, readU32, readU64, setU64, viewOf, Writer, writeU16, writeU32, writeU64 } from './bytes.ts';
import { crc32 } from './checksum.ts';
import { ErrorCode } from './errors.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX, RECORD_FIXED_SIZE, U16_MAX, U64_MAX } from './limits.ts';
import { ArgumentSizeError, checkNumber, encodeRecord, recordBytes, recordSize, refused } from './record.ts';
import type { RecordBytes, RecordInput } from './record.ts';

/** "SLB1" as a u32. */
export const BATCH_MAGIC = 0x534c_4231;

export const AT_MAGIC = 0;
export const AT_HEADER_CRC = 4;
export const AT_INDEX = 8;
export const AT_TERM = 16;
const AT_BASE_OFFSET = 24;
export const AT_APPEND_TIME = 32;
export const AT_BODY_CRC = 40;
export const AT_BODY_LEN = 44;
export const AT_COUNT = 48;
export const AT_ATTRIBUTES = 52;
export const AT_PRODUCER_EPOCH = 54;
export const AT_PRODUCER_ID = 56;
export const AT_SEQ = 64;

/** Bits 0–3 of the attributes. */
export const ATTRIBUTE_COMPRESSION_MASK = 0x000f;
/** An entry that is not data: it has an index and no offset, and is never sent to a client. */
const ATTRIBUTE_CONTROL = 0x0010;

/** KEY, HEADERS and NULL_VALUE. */
const RECORD_FLAGS_KNOWN = 0x07;

export const batchIndex = (b: Buffer, at: number): number => getU64(viewOf(b), at + AT_INDEX);
export const batchTerm = (b: Buffer, at: number): number => getU64(viewOf(b), at + AT_TERM);
export const baseOffset = (b: Buffer, at: number): number => getU64(viewOf(b), at + AT_BASE_OFFSET);
export const appendTime = (b: Buffer, at: number): number => getU64(viewOf(b), at + AT_APPEND_TIME);
export const bodyCrc = (b: Buffer, at: number): number => viewOf(b).getUint32(at + AT_BODY_CRC);
export const bodyLen = (b: Buffer, at: number): number => viewOf(b).getUint32(at + AT_BODY_LEN);
export const batchCount = (b: Buffer, at: number): number => viewOf(b).getUint32(at + AT_COUNT);
export const attributes = (b: Buffer, at: number): number => readU16(b, at + AT_ATTRIBUTES);
export const producerEpoch = (b: Buffer, at: number): number => readU16(b, at + AT_PRODUCER_EPOCH);
/** 0 = none. */
export const producerId = (b: Buffer, at: number): number => getU64(viewOf(b), at + AT_PRODUCER_ID);
export const producerSeq = (b: Buffer, at: number): number => readU64(b, at + AT_SEQ);
/** Bytes of the whole batch, header included. */
export const batchSize = (b: Buffer, at: number): number => BATCH_HEADER_SIZE + bodyLen(b, at);
export const isControl = (b: Buffer, at: number): boolean => (b[at + AT_ATTRIBUTES + 1]! & ATTRIBUTE_CONTROL) !== 0;
export const batchCompression = (b: Buffer, at: number): number =>
  b[at + AT_ATTRIBUTES + 1]! & ATTRIBUTE_COMPRESSION_MASK;

/** Writes the leader's four fields and the header_crc over them. */
export function stampBatch(
  buffer: Buffer,
  position: number,
  index: number,
  term: number,
  baseOffset: number,
  appendTime: number,
): void {
  const view = viewOf(buffer);
  setU64(view, position + AT_INDEX, index);
  setU64(view, position + AT_TERM, term);
  setU64(view, position + AT_BASE_OFFSET, baseOffset);
  setU64(view, position + AT_APPEND_TIME, appendTime);
  stampHeaderCrc(buffer, position);
}

/** Writes header_crc for the header as it is. */
export function stampHeaderCrc(buffer: Buffer, position: number): void {
  writeU32(buffer, position + AT_HEADER_CRC, crc32(buffer, position + AT_INDEX, position + BATCH_HEADER_SIZE));
}

/** Writes body_crc (bytes 44..end) and then header_crc. */
export function stampBodyCrc(buffer: Buffer, position: number): void {
  const end = position + BATCH_HEADER_SIZE + readU32(buffer, position + AT_BODY_LEN);
  writeU32(buffer, position + AT_BODY_CRC, crc32(buffer, position + AT_BODY_LEN, end));
  stampHeaderCrc(buffer, position);
}

/** What checkHeader and checkBody found; OK is 0. */
export const BatchFault = {
  OK: 0,
  /** Fewer than 72 bytes, or fewer than 72 + body_len: a torn write rather than damage. */
  SHORT: 1,
  MAGIC: 2,
  HEADER_CRC: 3,
  BODY_CRC: 4,
  /** Checksums hold, but a field is out of the range that this version writes. */
  FIELDS: 5,
} as const;
export type BatchFault = (typeof BatchFault)[keyof typeof BatchFault];

const FAULT_NAMES = ['ok', 'cut short', 'bad magic', 'bad header checksum', 'bad body checksum', 'bad field'];

/** What a fault means, for messages. */
export function faultName(fault: BatchFault): string {
  return FAULT_NAMES[fault]!;
}

/** Checks the 72 header bytes: magic, header_crc, u64 ranges. The body need not be there. */
export function checkHeader(buffer: Buffer, position: number, end: number): BatchFault {
  if (end - position < BATCH_HEADER_SIZE) return BatchFault.SHORT;
  const view = viewOf(buffer);
  if (view.getUint32(position) !== BATCH_MAGIC) return BatchFault.MAGIC;
  const crc = crc32(buffer, position + AT_INDEX, position + BATCH_HEADER_SIZE);
  if (crc !== view.getUint32(position + AT_HEADER_CRC)) return BatchFault.HEADER_CRC;
  const high = view.getInt32(position + AT_INDEX) | view.getInt32(position + AT_TERM) | view.getInt32(position + AT_BASE_OFFSET) | view.getInt32(position + AT_APPEND_TIME);
  // One of the four is above 2^53 − 1.
  if (high >>> 21 !== 0) return BatchFault.FIELDS;
  // Without a producer, seq is ignored here as it was when the batch was accepted: an acked batch must never count as damaged.
  if (!isU64(buffer, position + AT_PRODUCER_ID)) return BatchFault.FIELDS;
  if (!isU64(buffer, position + AT_SEQ) && producerId(buffer, position) !== 0) return BatchFault.FIELDS;
  return BatchFault.OK;
}

/** Checks the body of a batch whose header holds: that it is all there, and body_crc. */
export function checkBody(buffer: Buffer, position: number, end: number): BatchFault {
  const batchEnd = position + batchSize(buffer, position);
  if (batchEnd > end) return BatchFault.SHORT;
  const crc = crc32(buffer, position + AT_BODY_LEN, batchEnd);
  return crc === bodyCrc(buffer, position) ? BatchFault.OK : BatchFault.BODY_CRC;
}

/** Both checks of a whole batch, the header's first. */
export function checkBatch(buffer: Buffer, position: number, end: number): BatchFault {
  const fault = checkHeader(buffer, position, end);
  return fault === BatchFault.OK ? checkBody(buffer, position, end) : fault;
}

/** Where the batch at `position` ends, or −1 when less than the whole of it lies before `end`. */
export function batchEnd(buffer: Buffer, position: number, end: number): number {
  if (end - position < BATCH_HEADER_SIZE) return -1;
  const next = position + batchSize(buffer, position);
  return next <= end ? next : -1;
}

export interface BatchLimits {
  /** Bytes a whole batch may have, header included; also bounds raw_len. */
  readonly maxBatch: number;
  /** Accepted compressions, bit n = compression n. */
  readonly compressions: number;
}

/**
 * Checks a client's batch that must fill buffer[start, end) exactly (docs/protocol.md §7.1). Returns 0 if the
 * server may accept it, else CORRUPT_BATCH, BATCH_TOO_LARGE or UNSUPPORTED_COMPRESSION. Allocates nothing.
 */
export function checkClientBatch(buffer: Buffer, start: number, end: number, limits: BatchLimits): ErrorCode | 0 {
  const size = end - start;
  if (size < BATCH_HEADER_SIZE || readU32(buffer, start) !== BATCH_MAGIC) return ErrorCode.CORRUPT_BATCH;
  const headerCrc = crc32(buffer, start + AT_INDEX, start + BATCH_HEADER_SIZE);
  if (headerCrc !== readU32(buffer, start + AT_HEADER_CRC)) return ErrorCode.CORRUPT_BATCH;
  if (batchSize(buffer, start) !== size) return ErrorCode.CORRUPT_BATCH;
  if (size > limits.maxBatch) return ErrorCode.BATCH_TOO_LARGE;
  if (crc32(buffer, start + AT_BODY_LEN, end) !== bodyCrc(buffer, start)) return ErrorCode.CORRUPT_BATCH;

  const bits = attributes(buffer, start);
  if ((bits & ~ATTRIBUTE_COMPRESSION_MASK) !== 0) return ErrorCode.CORRUPT_BATCH;
  const count = batchCount(buffer, start);
  if (count === 0) return ErrorCode.CORRUPT_BATCH;
  if (count > BATCH_RECORDS_MAX) return ErrorCode.BATCH_TOO_LARGE;
  // Without a producer epoch and seq are ignored, so only a producer's seq must be in range.
  if (!isU64(buffer, start + AT_PRODUCER_ID)) return ErrorCode.CORRUPT_BATCH;
  if (!isU64(buffer, start + AT_SEQ) && producerId(buffer, start) !== 0) return ErrorCode.CORRUPT_BATCH;

  if ((limits.compressions & (1 << bits)) === 0) return ErrorCode.UNSUPPORTED_COMPRESSION;
  const body = start + BATCH_HEADER_SIZE;
  return bits === 0 ? checkRecords(buffer, body, end, count) : checkCompressed(buffer, body, end, limits.maxBatch);
}

/** Checks lengths, flags and number of the records in an uncompressed body, nothing inside them. */
export function checkRecords(buffer: Buffer, start: number, end: number, count: number): ErrorCode | 0 {
  let at = start;
  for (let i = 0; i < count; i++) {
    if (end - at < 4 + RECORD_FIXED_SIZE) return ErrorCode.CORRUPT_BATCH;
    const size = readU32(buffer, at);
    if (size < RECORD_FIXED_SIZE || size > end - at - 4) return ErrorCode.CORRUPT_BATCH;
    if ((buffer[at + 4]! & ~RECORD_FLAGS_KNOWN) !== 0) return ErrorCode.CORRUPT_BATCH;
    at += 4 + size;
  }
  return at === end ? 0 : ErrorCode.CORRUPT_BATCH;
}

function checkCompressed(buffer: Buffer, start: number, end: number, maxBatch: number): ErrorCode | 0 {
  if (end - start < 4) return ErrorCode.CORRUPT_BATCH;
  return readU32(buffer, start) > maxBatch ? ErrorCode.BATCH_TOO_LARGE : 0;
}

/** At most 2^53 − 1. */
function isU64(buffer: Buffer, at: number): boolean {
  return buffer[at] === 0 && buffer[at + 1]! < 0x20;
}

// Making batches: a client's, and the node's own control batches. The leader's four fields are left 0
// until stampBatch writes them.

export interface BatchOptions {
  /** 0 = none; then epoch and seq are ignored. */
  producerId?: number;
  epoch?: number;
  seq?: number;
}

/** A body that was compressed already: `u32 raw_len` and the compressed records. */
export interface CompressedBody {
  /** Bits 0–3 of the attributes. */
  compression: number;
  /** Bytes of the records before compression. */
  rawLen: number;
  packed: Uint8Array;
}

/** Collects records and makes batches of them; it uses its memory again after each. */
export class BatchBuilder {
  count = 0;
  readonly #writer: Writer;

  constructor(initialSize = 4096) {
    this.#writer = new Writer(Math.max(initialSize, BATCH_HEADER_SIZE));
    this.#writer.reserve(BATCH_HEADER_SIZE);
  }

  /** Bytes that an uncompressed batch of the records so far has. */
  get size(): number {
    return this.#writer.length;
  }

  /** @throws TypeError, or RangeError for a record too long or too many; the builder then is as before. */
  add(record: RecordInput): void {
    if (this.count >= BATCH_RECORDS_MAX) throw new ArgumentSizeError(`a batch has at most ${BATCH_RECORDS_MAX} records`);
    this.addBytes(recordBytes(record));
  }

  /** Adds a record that was checked. */
  addBytes(record: RecordBytes): void {
    assert(this.count < BATCH_RECORDS_MAX, 'a batch has at most 65,535 records');
    encodeRecord(this.#writer, record);
    this.count += 1;
  }

  /** Adds the record source[start, end), which was encoded before. */
  addEncoded(source: Buffer, start: number, end: number): void {
    const at = this.#writer.reserve(end - start);
    copyBytes(source, start, end, this.#writer.buffer, at);
    this.count += 1;
  }

  /** A view of the records' bytes, valid until the next call. */
  records(): Buffer {
    return this.#writer.buffer.subarray(BATCH_HEADER_SIZE, this.#writer.length);
  }

  /** The finished batch as bytes of its own; the builder is empty afterwards. */
  finish(options: BatchOptions = {}, compressed?: CompressedBody): Buffer {
    const batch = compressed === undefined ? this.#writer.copy() : packedBatch(compressed);
    fillHeader(batch, compressed?.compression ?? 0, this.count, options);
    this.clear();
    return batch;
  }

  /** The records with 72 bytes of room before them, as bytes of their own; the header is for the caller. */
  detach(): Buffer {
    const batch = this.#writer.copy();
    this.clear();
    return batch;
  }

  clear(): void {
    this.count = 0;
    this.#writer.length = BATCH_HEADER_SIZE;
  }
}

function packedBatch({ rawLen, packed }: CompressedBody): Buffer {
  const batch = Buffer.allocUnsafe(BATCH_HEADER_SIZE + 4 + packed.length);
  writeU32(batch, BATCH_HEADER_SIZE, rawLen);
  batch.set(packed, BATCH_HEADER_SIZE + 4);
  return batch;
}

/** Writes the header and both checksums of a batch whose body is complete. */
export function fillHeader(batch: Buffer, attributes: number, count: number, options: BatchOptions): void {
  writeU32(batch, AT_MAGIC, BATCH_MAGIC);
  for (let at = AT_INDEX; at <= AT_APPEND_TIME; at += 8) writeU64(batch, at, 0);
  writeU32(batch, AT_BODY_LEN, batch.length - BATCH_HEADER_SIZE);
  writeU32(batch, AT_COUNT, count);
  writeU16(batch, AT_ATTRIBUTES, attributes);
  writeU16(batch, AT_PRODUCER_EPOCH, checkNumber('epoch', options.epoch ?? 0, U16_MAX));
  writeU64(batch, AT_PRODUCER_ID, checkNumber('producerId', options.producerId ?? 0));
  writeU64(batch, AT_SEQ, checkNumber('seq', options.seq ?? 0));
  stampBodyCrc(batch, 0);
}

/** One uncompressed batch of `records`, at least one. @throws TypeError, RangeError */
export function buildBatch(records: readonly RecordInput[], options: BatchOptions = {}): Buffer {
  if (!Array.isArray(records) || records.length === 0) throw refused('records', records, 'a list of at least one record');
  if (records.length > BATCH_RECORDS_MAX) throw new ArgumentSizeError(`a batch has at most ${BATCH_RECORDS_MAX} records`);
  // The size is computed first, so that the batch needs one allocation and no copy.
  const checked = new Array<RecordBytes>(records.length);
  for (let i = 0; i < checked.length; i++) checked[i] = recordBytes(records[i]!);
  let size = BATCH_HEADER_SIZE;
  for (const record of checked) size += recordSize(record);
  const w = new Writer(size);
  w.reserve(BATCH_HEADER_SIZE);
  for (const record of checked) encodeRecord(w, record);
  assert(w.length === size, 'the records fill their batch exactly');
  fillHeader(w.buffer, 0, checked.length, options);
  return w.buffer;
}

/** The producer_id of a batch that applies the changes which the entry before it has announced. */
export const LINKED_PRODUCER = U64_MAX - 1;

/** The producer_id of a batch that a conditional append has stored. Its seq is the append's id. */
export const CONDITIONAL_PRODUCER = U64_MAX - 2;

/** The producer fields of a batch of records that compaction has appended again. No client can store them. */
export const COPY_BATCH = { producerId: CONDITIONAL_PRODUCER, epoch: 2 } as const;

export const isCopy = (b: Buffer, at: number): boolean =>
  producerEpoch(b, at) === COPY_BATCH.epoch && producerId(b, at) === COPY_BATCH.producerId;

/** Marks a whole batch, in place, as that of the conditional append `appendId`. */
export function markConditional(batch: Buffer, appendId: number): void {
  writeU16(batch, AT_PRODUCER_EPOCH, 0);
  writeU64(batch, AT_PRODUCER_ID, CONDITIONAL_PRODUCER);
  writeU64(batch, AT_SEQ, appendId);
  stampBodyCrc(batch, 0);
}

/** A copy of a whole batch, marked as linked. A batch that has the mark already is returned as it is. */
export function linkedCopy(batch: Buffer): Buffer {
  if (producerId(batch, 0) === LINKED_PRODUCER && producerEpoch(batch, 0) === 0 && producerSeq(batch, 0) === 0) return batch;
  const copy = Buffer.from(batch);
  writeU16(copy, AT_PRODUCER_EPOCH, 0);
  writeU64(copy, AT_PRODUCER_ID, LINKED_PRODUCER);
  writeU64(copy, AT_SEQ, 0);
  stampBodyCrc(copy, 0);
  return copy;
}

/** A control batch: count 0, the body as given (it begins `u8 type, u8 flags`). */
export function buildControlBatch(body: Uint8Array): Buffer {
  const batch = Buffer.allocUnsafe(BATCH_HEADER_SIZE + body.length);
  batch.set(body, BATCH_HEADER_SIZE);
  fillHeader(batch, ATTRIBUTE_CONTROL, 0, {});
  return batch;
}

/** The term of the record before `offset`, if one of these runs of batches contains that record. */
export function termBeforeIn(runs: readonly Buffer[], offset: number): number | undefined {
  for (const run of runs) {
    for (let at = 0; at < run.length; at += batchSize(run, at)) {
      const first = baseOffset(run, at);
      if (first < offset && offset <= first + batchCount(run, at)) return batchTerm(run, at);
    }
  }
  return undefined;
}
