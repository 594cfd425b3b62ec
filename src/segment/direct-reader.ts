// Reads batches by their position in a segment file, for callers that remember positions themselves. It does not
// open or touch the offset index, which would keep about 12 bytes per batch in memory.
//
// Invariant: every batch that it returns is verified. If the bytes at a position are not the expected batch, the
// read falls back to the ordinary reader, which finds the batch or reports the damage.
import { DiskError } from '../index/disk.ts';
import { IndexDamageError } from '../index/offset-index.ts';
import { BatchFault, baseOffset, batchCount, batchIndex, batchSize } from '../wire/batch.ts';
import { checkBatch, checkHeader } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX, NONE } from '../wire/limits.ts';
import { SEGMENT_HEAD_SIZE } from './head.ts';
import type { SegmentList } from './list.ts';
import type { SegmentedLog } from './log.ts';
import type { Lookup } from './lookup.ts';
import { TrimmedError } from './reader.ts';
import type { Segment } from './segment.ts';
import type { Tail } from './tail.ts';

export interface LogParts {
  readonly list: SegmentList;
  readonly tail: Tail;
  readonly lookup: Lookup;
}

/** Reads from a segment that the log does not have open. Resolves with the number of bytes read. */
type ReadClosed = (segment: Segment, target: Buffer, position: number) => Promise<number>;

/** Consecutive batches of one segment. */
export interface Stretch {
  readonly bytes: Buffer;
  /** The position of the first batch in the segment file. */
  readonly position: number;
}

/** Where the batch with the record `offset` is in its segment file. */
export interface BatchPlace {
  readonly offset: number;
  readonly position: number;
  readonly size: number;
}

/** Copying a gap of this size from the page cache costs less than another trip through the thread pool. */
const JOINED_GAP_MAX = 32 * 1024;
const JOINED_READ_SIZE = 256 * 1024;
/** The idle buffers for joined reads. The node's limit on concurrent reads bounds their number. */
const spareBuffers: Buffer[] = [];

export class DirectReader {
  readonly #log: SegmentedLog;
  readonly #parts: LogParts;
  readonly #readClosed: ReadClosed;

  constructor(log: SegmentedLog, readClosed: ReadClosed) {
    this.#log = log;
    this.#parts = log.parts;
    this.#readClosed = readClosed;
  }

  /** Returns batches from `index` on if they are in memory, else null. The view is valid in this turn only. */
  borrow(index: number): Stretch | null {
    const slab = this.#parts.tail.slabWith(index);
    if (slab === null) return null;
    const start = slab.startOf(index);
    return { bytes: slab.buffer.subarray(start, slab.length), position: slab.filePosition + start };
  }

  /**
   * Reads about `scratch.length` bytes of batches from entry `index` on, which must not be in memory. `position`
   * is where the previous entry ended, or NONE. The caller must discard the result if the log was truncated
   * during the call. Rejects with DamageError, TrimmedError or DiskError.
   */
  async readFrom(index: number, position: number, scratch: Buffer): Promise<Stretch> {
    const { list, tail } = this.#parts;
    const segment = list.withIndex(index);
    const start = index === segment.firstIndex ? SEGMENT_HEAD_SIZE : position;
    const lastIndex = Math.min(segment.end.index, tail.firstIndex - 1);
    if (start !== NONE && index >= segment.firstIndex && index <= lastIndex) {
      const size = Math.max(0, Math.min(scratch.length, segment.end.position - start));
      const bytes = await this.#readAtLeastOneBatch(segment, scratch.subarray(0, size), start);
      const valid = validPrefix(bytes, index, lastIndex);
      if (valid.length > 0) return { bytes: valid, position: start };
    }
    const { buffers } = await this.#log.read(index, 1, index);
    if (buffers.length === 0) return { bytes: Buffer.alloc(0), position };
    return { bytes: buffers[0]!, position: await this.#positionOf(index) };
  }

  /** Reads the batch that contains the record `offset`. Rejects with DamageError, TrimmedError or DiskError. */
  async batchWith(offset: number, position: number, size: number): Promise<Buffer> {
    const { list, tail } = this.#parts;
    const log = this.#log;
    if (offset < log.firstOffset) throw new TrimmedError(0, log.firstIndex);
    const cachedIndex = tail.findOffset(offset);
    if (cachedIndex !== NONE) return log.readCached(cachedIndex, 1, cachedIndex)!.buffers[0]!;
    const bytes = await this.#read(list.withOffset(offset), Buffer.allocUnsafe(size), position);
    if (checkBatch(bytes, 0, bytes.length) === BatchFault.OK && contains(bytes, offset)) return bytes;
    const index = await log.ask(() => log.indexOfOffset(offset));
    const [batch] = (await log.read(index, 1, index)).buffers;
    if (batch !== undefined && contains(batch, offset)) return batch;
    // The log was trimmed or truncated during the read.
    throw new TrimmedError(index, log.firstIndex);
  }

  /** Returns the batch with the record `offset` if it is in memory, else null. The view is valid in this turn only. */
  borrowBatchWith(offset: number): Buffer | null {
    const index = this.#parts.tail.findOffset(offset);
    return index === NONE ? null : this.#log.borrowCached(index, 1, index)!.buffers[0]!;
  }

  /** Whether one read from disk should cover both the batches of `group` and the later batch `next`. */
  mayJoin(group: readonly BatchPlace[], next: BatchPlace): boolean {
    const { list, tail } = this.#parts;
    const first = group[0]!;
    const last = group.at(-1)!;
    const gap = next.position - last.position - last.size;
    if (gap < 0 || gap > JOINED_GAP_MAX || next.position + next.size - first.position > JOINED_READ_SIZE)
      return false;
    if (first.offset < this.#log.firstOffset || tail.findOffset(next.offset) !== NONE) return false;
    return list.withOffset(first.offset) === list.withOffset(next.offset);
  }

  /**
   * Reads a group that `mayJoin` has formed with one read. A batch that could not be read or verified is null, and
   * `batchWith` then finds it or reports the error.
   */
  async batchesAt(group: readonly BatchPlace[]): Promise<(Buffer | null)[]> {
    const first = group[0]!;
    const last = group.at(-1)!;
    if (first.offset < this.#log.firstOffset) return group.map(() => null);
    const buffer = spareBuffers.pop() ?? Buffer.allocUnsafeSlow(JOINED_READ_SIZE);
    try {
      const target = buffer.subarray(0, last.position + last.size - first.position);
      const bytes = await this.#read(this.#parts.list.withOffset(first.offset), target, first.position);
      return group.map(({ offset, position, size }) => {
        const batch = bytes.subarray(position - first.position, position - first.position + size);
        const isValid = checkBatch(batch, 0, batch.length) === BatchFault.OK && contains(batch, offset);
        return isValid ? Buffer.from(batch) : null;
      });
    } catch (error) {
      if (error instanceof DiskError) return group.map(() => null);
      throw error;
    } finally {
      spareBuffers.push(buffer);
    }
  }

  /** Returns the header of entry `index` if a valid one is at `position`, else null. Rejects with DiskError. */
  async headerAt(index: number, position: number): Promise<Buffer | null> {
    const segment = this.#parts.list.withIndex(index);
    if (index < segment.firstIndex || index > segment.end.index) return null;
    const header = await this.#read(segment, Buffer.alloc(BATCH_HEADER_SIZE), position);
    return isHeaderOf(header, 0, index) ? header : null;
  }

  async #readAtLeastOneBatch(segment: Segment, target: Buffer, position: number): Promise<Buffer> {
    const bytes = await this.#read(segment, target, position);
    if (checkHeader(bytes, 0, bytes.length) !== BatchFault.OK) return bytes;
    const size = batchSize(bytes, 0);
    const isCutShort = size > bytes.length && size <= BATCH_SIZE_MAX;
    return isCutShort ? this.#read(segment, Buffer.allocUnsafe(size), position) : bytes;
  }

  /** Returns no bytes if the file is missing or unreadable, so that the fallback reports it as damage. */
  async #read(segment: Segment, target: Buffer, position: number): Promise<Buffer> {
    segment.pin();
    try {
      const file = segment.busy === null ? segment.file : null;
      const reading = file?.read(target, 0, target.length, position);
      return target.subarray(0, await (reading ?? this.#readClosed(segment, target, position)));
    } catch (error) {
      if (error instanceof DiskError && ['ENOENT', 'EIO'].includes(error.code)) return target.subarray(0, 0);
      throw error;
    } finally {
      segment.unpin();
    }
  }

  async #positionOf(index: number): Promise<number> {
    const { list, lookup } = this.#parts;
    for (;;) {
      const segment = list.withIndex(index);
      if (index < segment.firstIndex) throw new TrimmedError(index, segment.firstIndex);
      const cached = this.borrow(index);
      if (cached !== null) return cached.position;
      if (index > segment.end.index) return NONE;
      try {
        if (segment.index === null || segment.busy !== null) await lookup.load(segment);
        else return segment.index.positionAt(index - segment.firstIndex);
      } catch (error) {
        if (!(error instanceof IndexDamageError)) throw error;
        await lookup.rebuild(segment);
      }
    }
  }
}

function isHeaderOf(bytes: Buffer, at: number, index: number): boolean {
  return checkHeader(bytes, at, bytes.length) === BatchFault.OK && batchIndex(bytes, at) === index;
}

function contains(batch: Buffer, offset: number): boolean {
  const first = baseOffset(batch, 0);
  return first <= offset && offset < first + batchCount(batch, 0);
}

/** Returns the leading batches of `bytes` that are valid and are the entries `firstIndex` to `lastIndex`. */
function validPrefix(bytes: Buffer, firstIndex: number, lastIndex: number): Buffer {
  let at = 0;
  for (let index = firstIndex; index <= lastIndex; index++) {
    if (checkBatch(bytes, at, bytes.length) !== BatchFault.OK || batchIndex(bytes, at) !== index) break;
    at += batchSize(bytes, at);
  }
  return bytes.subarray(0, at);
}
