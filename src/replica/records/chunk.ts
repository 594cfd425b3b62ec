// Consecutive unpacked records of a log, for a reader that takes them one by one. A chunk consists of their
// bytes and an index. It keeps no object per record, so small records cost little memory and no heap.
import { unpooled } from '../../wire/bytes.ts';
import * as batch from '../../wire/batch.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { isWellFormed, MALFORMED, recordEnd, UnreadableError, unpack } from './unpack.ts';

/** One record as stored in an uncompressed batch: body[start, end). */
export interface StoredRecord {
  readonly appendTime: number;
  readonly term: number;
  readonly body: Buffer;
  readonly start: number;
  readonly end: number;
  /** Why the record is permanently unreadable, or '' if it is readable. */
  readonly fault: string;
}

export interface Chunk {
  readonly first: number;
  readonly end: number;
  /** The memory that the chunk uses. */
  readonly bytes: number;
  /** Why none of the chunk's records can be read, or '' if all but malformed ones can. */
  readonly fault: string;
  at(offset: number): StoredRecord;
}

/**
 * Unpacking stops after the batch that exceeds this size, because a small read can decompress to a huge size.
 */
const CHUNK_BYTES_MAX = 1024 * 1024;
/** The approximate memory used by a chunk's objects and its cache entry. */
const CHUNK_OVERHEAD_SIZE = 2048;
const NO_BYTES = Buffer.alloc(0);

export function unreadable(fault: string, appendTime = 0): StoredRecord {
  return { appendTime, term: 0, body: NO_BYTES, start: 0, end: 0, fault };
}

export function unreadableChunk(first: number, end: number, fault: string, appendTime = 0): Chunk {
  const record = unreadable(fault, appendTime);
  return { first, end, bytes: CHUNK_OVERHEAD_SIZE, fault, at: () => record };
}

export function bytesOf({ body, start, end }: StoredRecord): Buffer {
  return body.subarray(start, end);
}

/**
 * Copies the records of consecutive, verified data batches into a chunk. The chunk covers at least the first
 * batch.
 * @throws ProtocolError if this Node.js cannot unpack the first batch
 */
export function chunkOf(runs: readonly Buffer[]): Chunk {
  const parts: Buffer[] = [];
  const batches: number[] = [];
  let end = -1;
  let size = 0;
  const chunk = (): Chunk => new UnpackedChunk(Buffer.concat(parts, size), batches, end);
  for (const run of runs) {
    for (let at = 0; at < run.length; at += batch.batchSize(run, at)) {
      const first = batch.baseOffset(run, at);
      const appendTime = batch.appendTime(run, at);
      if (end >= 0 && (first !== end || size >= CHUNK_BYTES_MAX)) return chunk();
      try {
        parts.push(unpack(run, at));
      } catch (error) {
        if (end >= 0 && (error instanceof UnreadableError || error instanceof ProtocolError)) return chunk();
        if (!(error instanceof UnreadableError)) throw error;
        return unreadableChunk(first, error.next, error.message, appendTime);
      }
      batches.push(first, appendTime, batch.batchTerm(run, at));
      size += parts.at(-1)!.length;
      end = first + batch.batchCount(run, at);
    }
  }
  return chunk();
}

/** How many numbers a chunk stores per batch: the first offset, the append time and the term. */
const BATCH_FIELDS = 3;

class UnpackedChunk implements Chunk {
  readonly first: number;
  readonly end: number;
  readonly bytes: number;
  readonly fault = '';
  readonly #body: Buffer;
  /** Where each record begins in the body. */
  readonly #starts: Uint32Array;
  readonly #batches: Float64Array;

  constructor(body: Buffer, batches: readonly number[], end: number) {
    this.first = batches[0]!;
    this.end = end;
    this.#body = body.length < body.buffer.byteLength ? unpooled(body) : body;
    this.#batches = new Float64Array(batches);
    this.#starts = new Uint32Array(end - this.first);
    for (let i = 0, start = 0; start < body.length; start = recordEnd(body, start)) this.#starts[i++] = start;
    this.bytes = CHUNK_OVERHEAD_SIZE + body.length + this.#starts.byteLength + this.#batches.byteLength;
  }

  at(offset: number): StoredRecord {
    const body = this.#body;
    const start = this.#starts[offset - this.first]!;
    const place = this.#placeOfBatch(offset);
    return {
      appendTime: this.#batches[place + 1]!,
      term: this.#batches[place + 2]!,
      body,
      start,
      end: recordEnd(body, start),
      fault: isWellFormed(body, start) ? '' : MALFORMED,
    };
  }

  #placeOfBatch(offset: number): number {
    let low = 0;
    let high = this.#batches.length / BATCH_FIELDS - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#batches[middle * BATCH_FIELDS]! <= offset) low = middle;
      else high = middle - 1;
    }
    return low * BATCH_FIELDS;
  }
}
