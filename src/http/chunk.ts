// Scans the result of one log read, record by record, to build a response.
//
// Invariant: memory is bounded by one unpacked batch plus the response, however many records the batches
// hold, because no record outlives its visit.
import {
  MALFORMED,
  recordEnd,
  UnreadableError,
  unpackedSize,
  unpackInBackground,
  unpack,
} from '../replica/records/unpack.ts';
import {
  appendTime,
  baseOffset,
  batchCompression,
  batchCount,
  BatchFault,
  batchSize,
  batchTerm,
  checkBatch,
  faultName,
  isCopy,
  termBeforeIn,
} from '../wire/batch.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Compression } from '../wire/ops.ts';
import { RecordReader } from '../wire/record.ts';
import type { ReadResult } from '../wire/session/logs.ts';

/** The limit on unpacked record bytes in one response. The last record may exceed it. */
export const CHUNK_SIZE = 1024 * 1024;

/** The current record of a scan. It is valid only during the visit. */
export class ScannedRecord extends RecordReader {
  offset = 0;
  appendTime = 0;
  term = 0;
  /** True if compaction has appended the record again. */
  isCopy = false;
}

/** The range of offsets that a scan covered, and the state of the log. */
export interface Chunk {
  readonly startOffset: number;
  readonly nextOffset: number;
  /** The term of the record before `nextOffset`, if it is known. */
  readonly lastTerm: number | undefined;
  readonly logStart: number;
  readonly committedEnd: number;
  /** True if the scan is known to have reached the end of the log. */
  readonly upToDate: boolean;
  /** True if the scan reached the end of a closed log, so no more records will follow. */
  readonly closed: boolean;
}

/** Estimates the maximum bytes of records that a scan of this read holds in memory. */
export function weightOf({ batches }: ReadResult): number {
  let weight = 0;
  for (const run of batches) {
    for (let at = 0; at < run.length && weight < CHUNK_SIZE; at += batchSize(run, at)) {
      weight += unpackedSize(run, at);
    }
  }
  return weight;
}

/** Visits up to `countMax` records. Rejects with ProtocolError if the first batch cannot be read. */
export async function scan(
  read: ReadResult,
  countMax: number,
  visit: (record: ScannedRecord) => void,
): Promise<Chunk> {
  const { startOffset, isSparse = false } = read;
  const record = new ScannedRecord();
  let nextOffset = startOffset;
  let size = 0;
  const isFull = (): boolean => !isSparse && (size >= CHUNK_SIZE || nextOffset - startOffset >= countMax);
  try {
    for (const run of read.batches) {
      for (let at = 0; at < run.length && !isFull(); at += batchSize(run, at)) {
        const fault = checkBatch(run, at, run.length);
        const first = baseOffset(run, at);
        const end = first + batchCount(run, at);
        if (fault !== BatchFault.OK) throw new UnreadableError(end, faultName(fault));
        if (isSparse) nextOffset = first;
        if (first > nextOffset) throw new UnreadableError(end, `the read returned offset ${first} instead`);
        const isPlain = batchCompression(run, at) === Compression.NONE;
        const records = isPlain ? unpack(run, at) : await unpackInBackground(run, at);
        let start = 0;
        for (let offset = first; offset < Math.min(nextOffset, end); offset++)
          start = recordEnd(records, start);
        record.reset(records, start, records.length);
        record.appendTime = appendTime(run, at);
        record.term = batchTerm(run, at);
        record.isCopy = isCopy(run, at);
        for (; nextOffset < end && !isFull(); nextOffset++) {
          if (!record.next()) throw new UnreadableError(nextOffset + 1, MALFORMED);
          record.offset = nextOffset;
          if (!isSparse || record.valueStart >= 0) visit(record);
          size += sizeOf(record);
        }
      }
    }
  } catch (error) {
    const failure = error instanceof UnreadableError ? corruptBatch(nextOffset, error) : error;
    // Serve the records before the error. The next read will report it.
    if (!(failure instanceof ProtocolError) || nextOffset === startOffset) throw failure;
  }
  return chunkOf(read, nextOffset);
}

/** Describes the part of a read that ends before `nextOffset`. */
export function chunkOf(read: ReadResult, nextOffset: number): Chunk {
  const { startOffset, logStart, committedEnd } = read;
  const isAtEnd = nextOffset >= committedEnd;
  const closed = isAtEnd && read.closed;
  const upToDate = closed || (isAtEnd && read.isConfirmed);
  const lastTerm = lastTermOf(read, nextOffset);
  return { startOffset, nextOffset, lastTerm, logStart, committedEnd, upToDate, closed };
}

function lastTermOf({ prevTerm, batches }: ReadResult, nextOffset: number): number | undefined {
  return prevTerm === undefined ? undefined : (termBeforeIn(batches, nextOffset) ?? (prevTerm || undefined));
}

/** The size of a record including its fixed fields, so that empty records count too. */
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

function corruptBatch(offset: number, { message: reason, next: nextOffset }: UnreadableError): ProtocolError {
  const message = `offset ${offset} cannot be read (${reason}): the log continues at ${nextOffset}`;
  return new ProtocolError(ErrorCode.CORRUPT_BATCH, { message, nextOffset });
}
