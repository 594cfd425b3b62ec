// Reads batches of a log from disk. The checksums of every batch and its place in the log are checked before its
// bytes are returned; a bad batch becomes a DamageError.
//
// Invariant: the result begins with the asked index, is contiguous and verified, and does not go above the limit. A
// segment is pinned from the choice of the position to the end of the read.
import { DiskError } from '../index/disk.ts';
import { IndexDamageError } from '../index/offset-index.ts';
import type { OffsetIndex } from '../index/offset-index.ts';
import {
  appendTime, baseOffset, batchCount, BatchFault, batchIndex, batchSize, batchTerm, checkBody, checkHeader, faultName,
} from '../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import { DamageError, rangeWith } from './damage.ts';
import type { DamageRange } from './damage.ts';
import type { HandleCache } from './handles.ts';
import type { SegmentList } from './list.ts';
import { damageAt, gapBetween, spanAround } from './lookup.ts';
import type { Lookup } from './lookup.ts';
import { SegmentState } from './segment.ts';
import type { Segment } from './segment.ts';
import type { Tail } from './tail.ts';
import { BLOCK_BYTES, readAroundBadBlocks, UNREADABLE } from './unreadable.ts';

/** The result of a read from disk: whole verified batches in order. */
export interface StoredRange {
  readonly buffers: Buffer[];
  readonly bytes: number;
  /** Index of the last batch in `buffers`; the asked one − 1 when there is none. */
  readonly lastIndex: number;
  /** The next batch is known not to fit the asked size. */
  readonly isFull?: boolean;
}

/** The entry was trimmed while the read waited. */
export class TrimmedError extends Error {
  override name = 'TrimmedError';
  readonly firstIndex: number;

  constructor(index: number, firstIndex: number) {
    super(`entry ${index} was trimmed: the log begins at ${firstIndex}`);
    this.firstIndex = firstIndex;
  }
}

export class Reader {
  readonly #list: SegmentList;
  readonly #tail: Tail;
  readonly #handles: HandleCache;
  readonly #lookup: Lookup;

  constructor(list: SegmentList, tail: Tail, handles: HandleCache, lookup: Lookup) {
    this.#list = list;
    this.#tail = tail;
    this.#handles = handles;
    this.#lookup = lookup;
  }

  /**
   * Batches from `index` on: at most `maxBytes` but at least one, none above `limitIndex`. Rejects with
   * DamageError when the first one is damaged, TrimmedError, and DiskError.
   */
  async read(index: number, maxBytes: number, limitIndex: number): Promise<StoredRange> {
    for (;;) {
      const cached = this.#tail.read(index, maxBytes, limitIndex);
      if (cached !== null) return { buffers: cached.buffers, bytes: cached.bytes, lastIndex: cached.nextIndex - 1 };
      const range = await this.readStored(index, maxBytes, limitIndex);
      if (range !== null) return range;
    }
  }

  /** The same, from the file even if the batches are in memory. Null when the log changed meanwhile: read again. */
  async readStored(index: number, maxBytes: number, limitIndex: number): Promise<StoredRange | null> {
    const segment = this.#list.withIndex(index);
    if (index < segment.firstIndex) throw new TrimmedError(index, segment.firstIndex);
    const { cutCount } = this.#tail;
    segment.pin();
    try {
      // No turn may pass between the last `open` and the use of the files, because a close in between would take them away.
      for (let wait = this.#handles.open(segment); wait !== null; wait = this.#handles.open(segment)) {
        await this.#opened(segment, wait);
        // A truncation may have removed the segment.
        if (this.#tail.cutCount !== cutCount) return null;
      }
      if (index > segment.end.index) return this.#behind(segment, index);
      // While a truncation has not reached the file, memory is newer than the file.
      const limit = Math.min(limitIndex, segment.end.index, Math.max(index, this.#tail.firstIndex - 1));
      return await this.#readFrom(segment, index, maxBytes, limit);
    } catch (error) {
      if (!(error instanceof IndexDamageError)) throw error;
      await this.#lookup.rebuild(segment);
      return null;
    } finally {
      segment.unpin();
    }
  }

  async #opened(segment: Segment, wait: Promise<void>): Promise<void> {
    try {
      await wait;
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'ENOENT' || !this.#list.segments.includes(segment)) throw error;
      throw this.#damage(segment, wholeOf(segment, 'the file is missing'));
    }
  }

  async #readFrom(segment: Segment, index: number, maxBytes: number, limitIndex: number): Promise<StoredRange | null> {
    const offsets = segment.index!;
    const first = index - segment.firstIndex;
    const endOf = (i: number): number => (i + 1 < segment.count ? offsets.positionAt(i + 1) : segment.end.position);
    offsets.checkOrderAround(first);
    const start = offsets.positionAt(first);
    let low = first;
    let high = limitIndex - segment.firstIndex;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (endOf(middle) - start <= maxBytes) low = middle;
      else high = middle - 1;
    }
    offsets.checkOrderAround(low);
    // If the mark is lost and the next file is missing, the guessed positions of its entries are beyond the end.
    const size = Math.max(0, endOf(low) - start);
    const { cutCount } = this.#tail;
    const buffer = Buffer.allocUnsafeSlow(size);
    const { count, badBlocks } = await readAroundBadBlocks(segment.file!, buffer, 0, size, start);
    // After a truncation other bytes may be there, which are not damage.
    if (this.#tail.cutCount !== cutCount) return null;
    const [bad = Infinity] = badBlocks;
    if (bad < endOf(first)) {
      const range = damageAt(segment, offsets, index, UNREADABLE);
      if (segment.damage.includes(range)) throw this.#damage(segment, range);
      throw this.#damage(segment, spanAround(segment, offsets, range, bad, bad + BLOCK_BYTES));
    }
    const range = await this.#verified(segment, offsets, index, buffer, Math.min(count, bad - start));
    const isFull = range?.bytes === size && segment.firstIndex + low < limitIndex;
    return isFull ? { ...range, isFull } : range;
  }

  /** The batches of `buffer` up to the first damaged one. */
  async #verified(segment: Segment, offsets: OffsetIndex, index: number, buffer: Buffer, size: number): Promise<StoredRange | null> {
    let at = 0;
    let next = index;
    let fault = '';
    let offset = offsets.isGuessed(index - segment.firstIndex) ? null : offsets.offsetAt(index - segment.firstIndex);
    while (at < buffer.length) {
      fault = faultAt(buffer, at, size, next, offset);
      if (fault === '') fault = foreignFault(segment, offsets, buffer, at);
      if (fault !== '') break;
      offset = baseOffset(buffer, at) + batchCount(buffer, at);
      at += batchSize(buffer, at);
      next++;
    }
    if (next > index) return { buffers: [at === buffer.length ? buffer : buffer.subarray(0, at)], bytes: at, lastIndex: next - 1 };
    if (!segment.indexBuilt || (await isReadableAgain(segment, offsets, index))) {
      // The index may be wrong, not the segment. So it is built again before damage is reported.
      await this.#lookup.rebuild(segment);
      return null;
    }
    throw this.#damage(segment, damageAt(segment, offsets, index, fault));
  }

  /** `index` is behind the end of the segment: it was truncated meanwhile, or the next segment file is missing. */
  #behind(segment: Segment, index: number): StoredRange | null {
    const next = this.#list.after(segment);
    if (segment.state !== SegmentState.SEALED || next === null) return index > this.#tail.lastIndex ? nothing(index) : null;
    throw this.#damage(segment, gapBetween(segment, next));
  }

  #damage(segment: Segment, range: DamageRange): DamageError {
    segment.noteDamage(range);
    return new DamageError(range);
  }
}

/** Whether the index has guesses for a range whose first header can be read again. That range is then forgotten. */
async function isReadableAgain(segment: Segment, offsets: OffsetIndex, index: number): Promise<boolean> {
  const range = rangeWith(segment.damage, index);
  if (range?.reason !== UNREADABLE || segment.file === null) return false;
  if (!offsets.isGuessed(range.firstIndex + 1 - segment.firstIndex)) return false;
  const header = Buffer.alloc(BATCH_HEADER_SIZE);
  const { count, badBlocks } = await readAroundBadBlocks(segment.file, header, 0, header.length, range.position);
  // A header usually ends in zeros, so its checksum can match although that end is unreadable.
  if (badBlocks.length > 0) return false;
  if (checkHeader(header, 0, count) !== BatchFault.OK || batchIndex(header, 0) !== range.firstIndex) return false;
  segment.damage = segment.damage.filter((other) => other !== range);
  return true;
}

function nothing(index: number): StoredRange {
  return { buffers: [], bytes: 0, lastIndex: index - 1 };
}

/**
 * '' when the batch at `at` is valid and has the index `index` and the base offset `offset`, if that is known;
 * else what is wrong.
 */
function faultAt(buffer: Buffer, at: number, size: number, index: number, offset: number | null): string {
  const header = checkHeader(buffer, at, size);
  if (header !== BatchFault.OK) return faultName(header);
  if (batchIndex(buffer, at) !== index) return `index ${batchIndex(buffer, at)} instead of ${index}`;
  if (offset !== null && baseOffset(buffer, at) !== offset) {
    return `base offset ${baseOffset(buffer, at)} instead of ${offset}`;
  }
  const body = checkBody(buffer, at, size);
  return body === BatchFault.OK ? '' : faultName(body);
}

/** Says why the valid batch at `at` must be one of another log, which a misdirected write has left, or returns ''. */
function foreignFault(segment: Segment, offsets: OffsetIndex, buffer: Buffer, at: number): string {
  if (!segment.mayHaveTerm(batchTerm(buffer, at))) return 'a term of another log';
  const ms = appendTime(buffer, at);
  const i = batchIndex(buffer, at) - segment.firstIndex;
  const mayHaveTime = segment.mayHaveTime(ms) && (i >= offsets.count || offsets.mayHaveMs(i, ms));
  return mayHaveTime ? '' : 'an append time of another log';
}

export function wholeOf(segment: Segment, reason: string): DamageRange {
  const { path: file, firstIndex, firstOffset, end } = segment;
  return { file, position: 0, firstIndex, lastIndex: end.index, firstOffset, lastOffset: end.nextOffset - 1, reason };
}
