// One read of a log, taken apart record by record for an answer.
//
// Invariant: memory is bounded by one unpacked batch and the answer, however many records the batches hold,
// since no record outlives its visit.
import { decompress } from '../client/batches.ts';
import {
  appendTime,
  baseOffset,
  batchCompression,
  batchCount,
  BatchFault,
  batchSize,
  checkBatch,
  faultName,
} from '../wire/batch.ts';
import { readU32 } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX } from '../wire/limits.ts';
import { Compression } from '../wire/ops.ts';
import { RecordReader } from '../wire/record.ts';
import type { ReadResult } from '../wire/session/logs.ts';
import { isNoted } from '../wire/stream.ts';
import { NOTE_HEADER } from './new-batch.ts';

/** Bytes of unpacked records in one answer; the last record may exceed it. */
export const CHUNK_SIZE = 1024 * 1024;

/** The record that a scan is at. It is valid during the visit only. */
export class ScannedRecord extends RecordReader {
  offset = 0;
  appendTime = 0;
  /** Its first header is the server's own note. */
  hasNote = false;

  /** Those that the producer gave. */
  ownHeaders(): [string, Buffer][] {
    const headers = this.headers();
    return this.hasNote && headers[0]?.[0] === NOTE_HEADER ? headers.slice(1) : headers;
  }
}

/** How far a scan came. */
export interface Chunk {
  readonly startOffset: number;
  readonly nextOffset: number;
  readonly logStart: number;
  readonly committedEnd: number;
  /** It is certain that there was nothing after it. */
  readonly upToDate: boolean;
  /** And nothing will ever come. */
  readonly closed: boolean;
}

/** About the most bytes of records that a scan of this read has in memory. */
export function weightOf({ batches }: ReadResult): number {
  let weight = 0;
  for (const run of batches) {
    for (let at = 0; at < run.length && weight < CHUNK_SIZE; at += batchSize(run, at)) {
      weight += batchCompression(run, at) === Compression.NONE ? batchSize(run, at) : rawSizeOf(run, at);
    }
  }
  return weight;
}

function rawSizeOf(run: Buffer, at: number): number {
  if (batchSize(run, at) < BATCH_HEADER_SIZE + 4) return 0;
  return Math.min(readU32(run, at + BATCH_HEADER_SIZE), BATCH_SIZE_MAX);
}

/** Visits up to `countMax` records. Rejects with ProtocolError if the first batch cannot be read. */
export async function scan(
  read: ReadResult,
  countMax: number,
  visit: (record: ScannedRecord) => void,
): Promise<Chunk> {
  const { startOffset, logStart, committedEnd } = read;
  const record = new ScannedRecord();
  let nextOffset = startOffset;
  let size = 0;
  const isFull = (): boolean => size >= CHUNK_SIZE || nextOffset - startOffset >= countMax;
  try {
    for (const run of read.batches) {
      for (let at = 0; at < run.length && !isFull(); at += batchSize(run, at)) {
        const fault = checkBatch(run, at, run.length);
        if (fault !== BatchFault.OK) throw unreadable(run, at, faultName(fault));
        if (batchCompression(run, at) === Compression.NONE) {
          record.reset(run, at + BATCH_HEADER_SIZE, at + batchSize(run, at));
        } else {
          const raw = await unpack(run, at);
          record.reset(raw, 0, raw.length);
        }
        const first = baseOffset(run, at);
        const end = first + batchCount(run, at);
        if (first > nextOffset) throw unreadable(run, at, `offset ${nextOffset} should come next`);
        record.appendTime = appendTime(run, at);
        for (record.offset = first; record.offset < end && !isFull(); record.offset++) {
          if (!record.next()) throw unreadable(run, at, 'its records are malformed');
          if (record.offset < nextOffset) continue;
          record.hasNote = record.offset === first && isNoted(run, at);
          visit(record);
          size += sizeOf(record);
          nextOffset++;
        }
      }
    }
  } catch (error) {
    // What came before it is served; the next read meets the error.
    if (!(error instanceof ProtocolError) || nextOffset === startOffset) throw error;
  }
  const isAtEnd = nextOffset >= committedEnd;
  const closed = isAtEnd && read.closed;
  const upToDate = closed || (isAtEnd && read.isConfirmed);
  return { startOffset, nextOffset, logStart, committedEnd, upToDate, closed };
}

/** With its fixed fields, so that empty records count too. */
function sizeOf({
  keyStart,
  keyEnd,
  headersStart,
  headersEnd,
  headersCount,
  valueStart,
  valueEnd,
}: RecordReader): number {
  const headersSize = headersCount === 0 ? 0 : headersEnd - headersStart;
  return 13 + (keyEnd - keyStart) + headersSize + (valueEnd - valueStart);
}

async function unpack(run: Buffer, at: number): Promise<Buffer> {
  const packed = run.subarray(at + BATCH_HEADER_SIZE + 4, at + batchSize(run, at));
  try {
    return await decompress(batchCompression(run, at), packed, rawSizeOf(run, at));
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    throw unreadable(run, at, error.message);
  }
}

function unreadable(run: Buffer, at: number, reason: string): ProtocolError {
  const first = baseOffset(run, at);
  const nextOffset = first + batchCount(run, at);
  const message = `the batch at offset ${first} cannot be read (${reason}): the log goes on at ${nextOffset}`;
  return new ProtocolError(ErrorCode.CORRUPT_BATCH, { message, nextOffset });
}
