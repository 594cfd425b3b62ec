// Joins batches of a forwarded log into one batch for an upstream sidelog.
import {
  isWellFormed,
  MALFORMED,
  recordEnd,
  UnreadableError,
  unpack,
} from '../../../replica/records/unpack.ts';
import * as batch from '../../../wire/batch.ts';
import { readU32, readU64, Writer, writeU16, writeU32 } from '../../../wire/bytes.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX } from '../../../wire/limits.ts';
import { Compression } from '../../../wire/ops.ts';
import { stamped } from '../../../wire/forwards/stamps.ts';

/**
 * A compressed batch with at least this uncompressed size is sent unchanged. Smaller batches are joined,
 * which saves round trips.
 */
const KEEP_COMPRESSED_SIZE = 32 * 1024;

interface SourceRecords {
  readonly bytes: Buffer;
  readonly count: number;
}

const CHECK_SIZE = 12;

/** One committed batch with valid checksums. */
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

  /**
   * A fingerprint that distinguishes this batch from the one at the same offsets in a cloned log: u64
   * append_time, u32 body_crc.
   */
  get check(): Buffer {
    const w = new Writer(CHECK_SIZE);
    w.u64(this.appendTime);
    w.u32(batch.bodyCrc(this.#buffer, this.#at));
    return w.copy();
  }

  /** Whether this batch was appended later than the batch with that check. */
  isNewerThan(check: Buffer): boolean {
    return check.length === CHECK_SIZE && this.appendTime > readU64(check, 0);
  }

  /**
   * Returns the batch's records from offset `from` up to the first malformed record. @throws UnreadableError,
   * ProtocolError
   */
  records(from: number): SourceRecords {
    const all = unpack(this.#buffer, this.#at);
    let start = 0;
    for (let offset = this.baseOffset; offset < from; offset++) start = recordEnd(all, start);
    let end = start;
    let count = 0;
    for (; end < all.length && isWellFormed(all, end); end = recordEnd(all, end)) count++;
    if (count === 0) throw new UnreadableError(from + 1, MALFORMED);
    return { bytes: all.subarray(start, end), count };
  }
}

/** Iterates over the batches in `runs`. Each buffer holds only complete data batches. */
function* batchesOf(runs: readonly Buffer[]): Generator<SourceBatch> {
  for (const run of runs) {
    for (let at = 0; at < run.length; at += batch.batchSize(run, at)) yield new SourceBatch(run, at);
  }
}

/**
 * Reads the records of `source`. If they are unreadable, returns null when the caller has other records to
 * send first (`hasOthers`), and throws otherwise.
 */
function recordsUnless(hasOthers: boolean, source: SourceBatch, from: number): SourceRecords | null {
  try {
    return source.records(from);
  } catch (error) {
    if (hasOthers && (error instanceof UnreadableError || error instanceof ProtocolError)) return null;
    throw error;
  }
}

/** Records from one offset up to `next`, as a batch for the upstream. */
export interface Joined {
  readonly batch: Buffer;
  readonly next: number;
  /** The check of the source batch that holds the last record. */
  readonly check: Buffer;
  readonly isCompressed: boolean;
}

interface JoinLimits {
  /** The offset at which joining stops. It is a batch boundary. */
  readonly end: number;
  /** The maximum size of the joined batch. A single record may exceed it. */
  readonly sizeMax: number;
  readonly keepsCompressed: boolean;
  /** The node name to stamp on each record, or undefined for no stamps. */
  readonly stamp?: string | undefined;
}

/**
 * Copies records byte for byte, preserving keys, headers and client times. Throws the same errors as
 * `SourceBatch.records`.
 */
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
    const records = recordsUnless(last !== undefined, source, next);
    if (records === null) break;
    const { bytes: own, count: available } = records;
    const bytes = limits.stamp === undefined ? own : stamped(own, limits.stamp, source.appendTime);
    const countMax = BATCH_RECORDS_MAX - (next - from);
    const room = Math.max(limits.sizeMax - w.length, last === undefined ? 4 + readU32(bytes, 0) : 0);
    const fitsWhole = bytes.length <= room && available <= countMax;
    const count = fitsWhole ? available : countThatFits(bytes, room, Math.min(available, countMax));
    if (count === 0) break;
    w.raw(fitsWhole ? bytes : bytes.subarray(0, sizeOfRecords(bytes, count)));
    next += count;
    last = source;
    if (next < source.nextOffset) break;
  }
  return finish(w, from, next, last!, Compression.NONE);
}

function travelsCompressed(source: SourceBatch, { sizeMax, keepsCompressed, stamp }: JoinLimits): boolean {
  if (!keepsCompressed || stamp !== undefined || source.compression === Compression.NONE) return false;
  const { body } = source;
  if (readU32(body, 0) < KEEP_COMPRESSED_SIZE || BATCH_HEADER_SIZE + body.length > sizeMax) return false;
  try {
    return source.records(source.baseOffset).count === source.nextOffset - source.baseOffset;
  } catch (error) {
    // This Node.js version does not support the compression, but the upstream may.
    if (error instanceof ProtocolError) return true;
    if (error instanceof UnreadableError) return false;
    throw error;
  }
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
