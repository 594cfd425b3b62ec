// Finds the place of an index, an offset or a time in the log, and the term of an entry. The answer comes in the same
// turn, from memory and open indexes; if a segment is not open, ColdError is thrown.
//
// Invariant: an answer is exact for the log as it is now. While a truncation has not reached the disk, an index
// still has removed entries; all of them are at or above the first index in memory, so from there on only memory
// is asked.
import { DiskError } from '../index/disk.ts';
import type { DiskFile } from '../index/disk.ts';
import { IndexDamageError } from '../index/offset-index.ts';
import type { OffsetIndex } from '../index/offset-index.ts';
import { findRuns, TermTable } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { appendTime, baseOffset, batchCount, BatchFault, batchIndex, batchTerm, checkHeader, faultName } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import { DamageError, rangeWith } from './damage.ts';
import type { DamageRange } from './damage.ts';
import type { Flusher } from './flusher.ts';
import type { HandleCache } from './handles.ts';
import { endBefore, LogEnd, SEGMENT_HEAD_SIZE } from './head.ts';
import type { SegmentList } from './list.ts';
import { SegmentState } from './segment.ts';
import type { Segment } from './segment.ts';
import type { Tail } from './tail.ts';
import { readAroundBadBlocks, UNREADABLE } from './unreadable.ts';

/** The answer needs a segment that is not open: await `load`, then ask again. */
export class ColdError extends Error {
  override name = 'ColdError';
  /** Opens the files that the question needs. Rejects with DiskError or DamageError. */
  readonly load: () => Promise<void>;

  constructor(load: () => Promise<void>) {
    super('the segment is not open');
    this.load = load;
  }
}

export class Lookup {
  readonly #list: SegmentList;
  readonly #tail: Tail;
  readonly #handles: HandleCache;
  readonly #flusher: Flusher;

  constructor(list: SegmentList, tail: Tail, handles: HandleCache, flusher: Flusher) {
    this.#list = list;
    this.#tail = tail;
    this.#handles = handles;
    this.#flusher = flusher;
  }

  /** base_offset of the batch `index`; the next offset for lastIndex + 1. Throws ColdError. */
  offsetAtIndex(index: number): number {
    if (index > this.#tail.lastIndex) return this.#tail.nextOffset;
    const slab = this.#tail.slabWith(index);
    if (slab !== null) return baseOffset(slab.buffer, slab.startOf(index));
    const segment = this.#list.withIndex(index);
    assert(index >= segment.firstIndex, 'no such entry: it was trimmed');
    if (index === segment.firstIndex) return segment.firstOffset;
    // The entry was in a missing segment file. The batch before it must stay readable.
    if (index > segment.end.index) return segment.end.nextOffset;
    return this.#ask(segment, (offsets) => offsets.offsetAt(Math.min(index - segment.firstIndex, offsets.count - 1)));
  }

  /**
   * The last entry whose base_offset is at most `offset`: the batch with that record, if the log has it. When all are
   * above, the log's first index. Throws ColdError.
   */
  indexOfOffset(offset: number): number {
    const cached = this.#tail.findOffset(offset);
    if (cached >= 0) return cached;
    const segment = this.#list.withOffset(offset);
    if (offset < segment.firstOffset) return segment.firstIndex;
    // An empty segment has no first time. Nor has one whose first batch is damaged, until it is opened.
    if (segment.firstMs < 0 && (segment.count === 0 || segment.firstIndex > this.#tail.lastIndex)) return segment.firstIndex - 1;
    const found = segment.firstIndex + this.#ask(segment, (offsets) => offsets.findOffset(offset));
    return Math.min(found, this.#tail.firstIndex - 1);
  }

  /** Whether the record `offset` is in a missing file or in known damage. A record in memory is intact. */
  isLost(offset: number): boolean {
    if (this.#tail.findOffset(offset) >= 0) return false;
    const segment = this.#list.withOffset(offset);
    if (offset >= segment.end.nextOffset && this.#list.after(segment) !== null) return true;
    return segment.damage.some(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset);
  }

  /** The first entry with append_time ≥ `ms`; lastIndex + 1 when there is none. Throws ColdError. */
  firstIndexAtTime(ms: number): number {
    const segment = this.#list.withTime(ms);
    const { firstIndex } = segment;
    if (segment.count === 0 || firstIndex >= this.#tail.firstIndex) return this.#tail.findTime(ms, firstIndex);
    const found = firstIndex + this.#ask(segment, (offsets) => offsets.findTime(ms));
    return found < this.#tail.firstIndex ? found : this.#tail.findTime(ms, firstIndex);
  }

  /**
   * Term of the entry `index`; 0 for index 0. Throws ColdError, and DamageError when damage hides this very entry's
   * term. Within damage that the opening has met, the answer is a guess instead, which never makes the terms go down.
   */
  termAt(index: number): number {
    const { terms, lastIndex, lastTerm } = this.#tail;
    assert(index <= lastIndex, 'no such entry yet');
    if (index === lastIndex) return lastTerm;
    if (index >= terms.firstIndex) return terms.at(index);
    const { first } = this.#list;
    if (index < first.firstIndex) {
      assert(index === first.firstIndex - 1, 'no such entry: it was trimmed');
      return first.termBefore;
    }
    const segment = this.#list.withIndex(index);
    const next = this.#list.after(segment);
    // No entry has term 0, so that is the term of a damaged head, and the entries must be read.
    if (next !== null && index === next.firstIndex - 1 && next.termBefore !== 0) return next.termBefore;
    const termAfter = next !== null ? next.termBefore : terms.firstIndex <= lastIndex ? terms.at(terms.firstIndex) : lastTerm;
    // Terms never go down, so with equal terms at both ends all in between are the same.
    if (segment.termBefore === termAfter && termAfter !== 0) return termAfter;
    if (next !== null && index > segment.end.index) throw new DamageError(gapBetween(segment, next));
    if (segment.terms === null) throw new ColdError(() => this.#loadTerms(segment));
    const hidden = rangeWith(segment.terms.hidden, index);
    if (hidden !== undefined) throw new DamageError(hidden);
    return segment.terms.table.at(index);
  }

  /**
   * Bytes of the batches `from … to`, without those beyond the log's end. In a segment that is not open, an estimate
   * for a single batch, Infinity for more.
   */
  bytesBetween(from: number, to: number): number {
    let bytes = 0;
    for (let index = from; index <= Math.min(to, this.#tail.lastIndex); ) {
      const slab = this.#tail.slabWith(index);
      if (slab !== null) {
        const end = Math.min(to + 1, slab.endIndex);
        bytes += slab.startOf(end) - slab.startOf(index);
        index = end;
        continue;
      }
      const segment = this.#list.withIndex(index);
      const last = Math.max(index, Math.min(to, segment.end.index, this.#tail.firstIndex - 1));
      bytes += last > segment.end.index ? 0 : storedBytes(segment, index, last);
      index = last + 1;
    }
    return bytes;
  }

  /**
   * The log's state before the existing entry `fromIndex`: the new end of a truncation. Throws ColdError, and DamageError
   * when that entry or the one before is damaged: term and position may be guesses, and a wrong guess would remove acked entries.
   */
  endBefore(fromIndex: number): LogEnd {
    const segment = this.#list.withIndex(fromIndex);
    for (const index of [fromIndex, fromIndex - 1]) {
      if (this.#tail.slabWith(index) !== null) continue;
      const damage = index > segment.end.index ? gapBetween(segment, this.#list.after(segment)!) : rangeWith(segment.damage, index);
      if (damage !== undefined) throw new DamageError(damage);
    }
    if (fromIndex === segment.firstIndex) return endBefore(segment);
    const previous = fromIndex - 1;
    const slab = this.#tail.slabWith(previous);
    if (slab !== null) {
      const at = slab.startOf(previous);
      const offset = baseOffset(slab.buffer, at) + batchCount(slab.buffer, at);
      const position = slab.filePosition + slab.startOf(fromIndex);
      return new LogEnd(position, previous, batchTerm(slab.buffer, at), offset, appendTime(slab.buffer, at));
    }
    const term = this.termAt(previous);
    const time = this.#ask(segment, (offsets) => offsets.msAt(previous - segment.firstIndex));
    const next = this.#tail.slabWith(fromIndex);
    const position = next !== null
      ? next.filePosition + next.startOf(fromIndex)
      : this.#ask(segment, (offsets) => offsets.positionAt(fromIndex - segment.firstIndex));
    return new LogEnd(position, previous, term, this.offsetAtIndex(fromIndex), time);
  }

  /** Opens a segment's files, which the cache keeps, unless it has left the log. Rejects with DiskError. */
  async load(segment: Segment): Promise<void> {
    segment.pin();
    try {
      for (let wait = this.#open(segment); wait !== null; wait = this.#open(segment)) await wait;
    } finally {
      segment.unpin();
    }
  }

  /** A trim or a truncation may remove the segment after a ColdError. The repeated question then does not need it. */
  #open(segment: Segment): Promise<void> | null {
    return this.#list.has(segment) ? this.#handles.open(segment) : null;
  }

  /** Asks a question of the index of a segment. Throws ColdError. */
  withOffsets<T>(segment: Segment, question: (offsets: OffsetIndex) => T): T {
    return this.#ask(segment, question);
  }

  #ask<T>(segment: Segment, question: (offsets: OffsetIndex) => T): T {
    const { index } = segment;
    if (index === null || segment.busy !== null) throw new ColdError(() => this.load(segment));
    try {
      return question(index);
    } catch (error) {
      // An evicted block could not be loaded. Callers expect disk errors only from `load`.
      if (error instanceof DiskError) throw new ColdError(() => Promise.reject(error));
      if (!(error instanceof IndexDamageError)) throw error;
      throw new ColdError(() => this.rebuild(segment));
    }
  }

  /** Builds a segment's index again from its batches. Rejects with DiskError. */
  async rebuild(segment: Segment): Promise<void> {
    segment.indexDamaged = true;
    // The writer uses the active segment's index, so only it can replace that index.
    if (segment.state === SegmentState.ACTIVE) return this.#flusher.rebuildIndex();
    await this.#handles.drop(segment);
    await this.load(segment);
  }

  /** Reads a few headers for each run of equal terms. */
  async #loadTerms(segment: Segment): Promise<void> {
    segment.pin();
    try {
      for (let wait = this.#open(segment); wait !== null; wait = this.#open(segment)) await wait;
      if (!this.#list.has(segment)) return;
      const { cutCount } = this.#tail;
      const last = Math.min(segment.end.index, this.#tail.firstIndex - 1);
      const headers = new HeaderReader(segment, last, () => this.#tail.cutCount === cutCount);
      const runs = await findRuns(segment.firstIndex, last, (index) => headers.termFrom(index));
      if (this.#tail.cutCount === cutCount) segment.terms = { table: new TermTable(runs), hidden: headers.damage };
    } catch (error) {
      if (!(error instanceof IndexDamageError)) throw error;
      await this.rebuild(segment);
    } finally {
      segment.unpin();
    }
  }
}

/** Bytes of the batches `from … to` of one segment, by its index if that is open. */
function storedBytes(segment: Segment, from: number, to: number): number {
  const { index, firstIndex, end } = segment;
  if (index === null || segment.busy !== null) {
    return from === to ? Math.ceil((end.position - SEGMENT_HEAD_SIZE) / segment.count) : Infinity;
  }
  try {
    const endPosition = to < end.index ? index.positionAt(to + 1 - firstIndex) : end.position;
    return Math.max(0, endPosition - index.positionAt(from - firstIndex));
  } catch (error) {
    if (!(error instanceof IndexDamageError || error instanceof DiskError)) throw error;
    return from === to ? Math.ceil((end.position - SEGMENT_HEAD_SIZE) / segment.count) : Infinity;
  }
}

/** Reads single headers of a pinned segment. It keeps the files that were open at its start, whatever the cache does. */
class HeaderReader {
  /** The damaged stretches that were met. */
  readonly damage: DamageRange[] = [];
  readonly #segment: Segment;
  readonly #last: number;
  readonly #isUncut: () => boolean;
  readonly #file: DiskFile;
  readonly #offsets: OffsetIndex;
  readonly #indexBuilt: boolean;
  readonly #header = Buffer.alloc(BATCH_HEADER_SIZE);

  /** Reads no header above `last`, and none after a cut: other bytes may be there then, which are not damage. */
  constructor(segment: Segment, last: number, isUncut: () => boolean) {
    this.#segment = segment;
    this.#last = last;
    this.#isUncut = isUncut;
    this.#file = segment.file!;
    this.#offsets = segment.index!;
    this.#indexBuilt = segment.indexBuilt;
  }

  /**
   * The term of the first whole header from `from` on; Infinity when there is none. So the answers never go down, and a
   * search for the runs finds those of all whole entries. Rejects with DiskError and IndexDamageError.
   */
  async termFrom(from: number): Promise<number> {
    const header = this.#header;
    for (let index = from; index <= this.#last && this.#isUncut(); ) {
      let range = rangeWith(this.damage, index);
      if (range === undefined) {
        const position = this.#offsets.positionAt(index - this.#segment.firstIndex);
        const { count: size, badBlocks } = await readAroundBadBlocks(this.#file, header, 0, BATCH_HEADER_SIZE, position);
        if (!this.#isUncut()) break;
        const fault = checkHeader(header, 0, size);
        const fits = batchIndex(header, 0) === index && this.#segment.mayHaveTerm(batchTerm(header, 0));
        if (fault === BatchFault.OK && fits) return batchTerm(header, 0);
        // The index may be wrong, not the segment. And building it finds the end of a long stretch in a few reads.
        if (!this.#indexBuilt) throw new IndexDamageError(this.#segment.indexPath, 0);
        const reason = badBlocks.length > 0 ? UNREADABLE : fault === BatchFault.OK ? 'another batch' : faultName(fault);
        range = damageAt(this.#segment, this.#offsets, index, reason);
        this.#segment.noteDamage(range);
        this.damage.push(range);
      }
      index = range.lastIndex + 1;
    }
    return Infinity;
  }
}

/** The entries of the files that are missing between two segments. */
export function gapBetween({ path, end }: Segment, next: Segment): DamageRange {
  return {
    file: path,
    position: end.position,
    firstIndex: end.index + 1,
    lastIndex: next.firstIndex - 1,
    firstOffset: end.nextOffset,
    lastOffset: next.firstOffset - 1,
    reason: 'the segment file behind this one is missing',
  };
}

/** The damage of the batch `index`. Its records are known from the offsets of its neighbours. */
export function damageAt(segment: Segment, offsets: OffsetIndex, index: number, reason: string): DamageRange {
  const known = rangeWith(segment.damage, index);
  if (known !== undefined) return known;
  const i = index - segment.firstIndex;
  const next = i + 1 < offsets.count ? offsets.offsetAt(i + 1) : segment.end.nextOffset;
  return {
    file: segment.path,
    position: offsets.positionAt(i),
    firstIndex: index,
    lastIndex: index,
    firstOffset: offsets.offsetAt(i),
    lastOffset: next - 1,
    reason,
  };
}

/** A damaged range, and the position after its last entry. */
export interface DamageSpan extends DamageRange {
  readonly endPosition: number;
}

/**
 * Extends a range to all entries that touch the bytes [from, to), and then to entries whose positions are known and not
 * guessed. Throws IndexDamageError.
 */
export function spanAround(segment: Segment, offsets: OffsetIndex, range: DamageRange, from: number, to: number): DamageSpan {
  const { firstIndex, count, end } = segment;
  let first = range.firstIndex - firstIndex;
  let next = Math.min(range.lastIndex - firstIndex + 1, count);
  while (first > 0 && (offsets.isGuessed(first) || offsets.positionAt(first) > from)) first--;
  while (next < count && (offsets.isGuessed(next) || offsets.positionAt(next) < to)) next++;
  return {
    file: range.file,
    position: offsets.positionAt(first),
    endPosition: next < count ? offsets.positionAt(next) : end.position,
    firstIndex: firstIndex + first,
    lastIndex: firstIndex + next - 1,
    firstOffset: offsets.offsetAt(first),
    lastOffset: (next < count ? offsets.offsetAt(next) : end.nextOffset) - 1,
    reason: range.reason,
  };
}
