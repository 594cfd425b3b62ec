// The newest part of a log, in memory. Batches are copied into it as they are accepted, written to disk from it, and
// read from it by readers at the end of the log. It also knows the log's end (last index, term, offset, time), even
// when it holds no batches. No disk here.
//
// Invariant: slabs are contiguous in index, hold at least one batch each, and end at `lastIndex`. Their batches are
// valid: the caller checked them, and they were stamped or compared with the log's end here.
import type { TermTable } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { appendTime as timeOf, baseOffset, batchCount, batchIndex, batchSize, batchTerm, stampBatch } from '../wire/batch.ts';
import { copyBytes } from '../wire/bytes.ts';
import { BATCH_HEADER_SIZE, NONE, U32_MAX } from '../wire/limits.ts';
import { LogEnd, SEGMENT_HEAD_SIZE } from './head.ts';
import type { Segment } from './segment.ts';

/** The result of a read: whole batches in order, in one or more pieces. */
export interface BatchRange {
  readonly buffers: Buffer[];
  readonly bytes: number;
  /** Index after the last batch in `buffers`. */
  readonly nextIndex: number;
}

export interface TailOptions {
  /** Bytes of slabs that are kept for readers once they are durable. */
  readonly cacheBytes: number;
  readonly pool: SlabPool;
  readonly segmentBytes: number;
  /** Makes the segment that the next batch begins. */
  readonly plan: (end: LogEnd) => Segment;
}

export class Tail {
  /** Tells the stamped batches that begin a new segment. */
  beginsSegment: ((source: Buffer, at: number) => boolean) | null = null;
  readonly slabs: Slab[] = [];
  readonly terms: TermTable;
  lastIndex: number;
  lastTerm: number;
  nextOffset: number;
  /** Begins as a number: in a field that was undefined once, V8 allocates for every time that is stored. */
  lastAppendTime = 0;
  /** Appended and not yet covered by a finished write. */
  unwrittenBytes = 0;
  /** Truncations so far. A read from disk that ran during one may have wrong bytes. */
  cutCount = 0;
  /** Memory held by the slabs. */
  memoryBytes = 0;
  #maxSegmentAgeMs: number;
  #segmentBytes: number;
  readonly #options: TailOptions;
  /** The slab that takes the next batch; null when the next batch needs a new one. */
  #slab: Slab | null = null;
  #segment: Segment;
  /** Bytes that #slab may hold within the segment's size. */
  #slabLimit = 0;
  /** Latest append time and highest offset for the segment: the limits of its index, and of its age. */
  #timeLimit = -1;
  #offsetLimit = -1;
  /** The next batch begins a new segment. */
  #segmentComplete = false;
  /** End of what was appended to #segment: where its next batch lies in the file. */
  #position: number;
  /** Batches up to this index may be evicted. */
  #durableIndex = 0;

  /** Begins after `end`, in `segment`. */
  constructor(segment: Segment, end: LogEnd, terms: TermTable, maxSegmentAgeMs: number, options: TailOptions) {
    this.#options = options;
    this.#segmentBytes = options.segmentBytes;
    this.terms = terms;
    this.#segment = segment;
    this.#position = end.position;
    this.#maxSegmentAgeMs = maxSegmentAgeMs;
    this.lastIndex = end.index;
    this.lastTerm = end.term;
    this.nextOffset = end.nextOffset;
    this.lastAppendTime = end.appendTime;
  }

  /** First index that is in memory; lastIndex + 1 when nothing is. */
  get firstIndex(): number {
    return this.slabs.length === 0 ? this.lastIndex + 1 : this.slabs[0]!.firstIndex;
  }

  /** The segment that the last batch went to. */
  get segment(): Segment {
    return this.#segment;
  }

  /** Bytes of the segment that the last batch went to, written or not. */
  get position(): number {
    return this.#position;
  }

  /** Milliseconds of append time after which a segment is complete; counts from the next batch on. */
  setMaxSegmentAge(ms: number): void {
    this.#maxSegmentAgeMs = ms;
    this.#timeLimit = -1;
  }

  /** The next batch begins a new segment, unless the newest one is empty. */
  completeSegment(): void {
    this.#segmentComplete = true;
    this.#timeLimit = -1;
  }

  limitSegments(bytes: number): void {
    const segmentBytes = Math.min(bytes, this.#options.segmentBytes);
    // The next batch is looked at closely.
    if (segmentBytes !== this.#segmentBytes) this.#timeLimit = -1;
    this.#segmentBytes = segmentBytes;
  }

  /** The state after the last batch, as a new object. */
  end(): LogEnd {
    return new LogEnd(this.#position, this.lastIndex, this.lastTerm, this.nextOffset, this.lastAppendTime);
  }

  /** Copies a checked batch, stamps it, and returns its index. */
  append(source: Buffer, start: number, end: number, term: number, appendTime: number): number {
    const size = end - start;
    assert(term >= this.lastTerm && appendTime >= this.lastAppendTime, 'term and append time never go down');
    const slab = this.#room(size, appendTime);
    const at = slab.length;
    copyBytes(source, start, end, slab.buffer, at);
    assert(batchSize(slab.buffer, at) === size, 'a batch is appended whole');
    const index = this.lastIndex + 1;
    stampBatch(slab.buffer, at, index, term, this.nextOffset, appendTime);
    this.#take(slab, size, batchCount(source, start), term, appendTime);
    return index;
  }

  /** Copies batches that their leader stamped, and that continue this log: with one copy for each slab. */
  appendStamped(source: Buffer, start: number, end: number): void {
    let filled: Slab | null = null;
    let copied = start;
    for (let at = start; at < end; ) {
      const size = batchSize(source, at);
      assert(at + size <= end, 'a batch is appended whole');
      const term = batchTerm(source, at);
      const appendTime = timeOf(source, at);
      assert(batchIndex(source, at) === this.lastIndex + 1, 'a stamped batch has the next index');
      assert(baseOffset(source, at) === this.nextOffset, 'a stamped batch has the next offset');
      assert(term >= this.lastTerm && appendTime >= this.lastAppendTime, 'term and append time never go down');
      if (this.beginsSegment?.(source, at)) this.completeSegment();
      const slab = this.#room(size, appendTime);
      if (slab !== filled) {
        filled?.fillEnd(source, copied, at);
        filled = slab;
        copied = at;
      }
      this.#take(slab, size, batchCount(source, at), term, appendTime);
      at += size;
    }
    filled?.fillEnd(source, copied, end);
  }

  #take(slab: Slab, size: number, count: number, term: number, appendTime: number): void {
    const at = slab.length;
    slab.starts[slab.count++] = at;
    slab.length = at + size;
    this.#position += size;
    this.unwrittenBytes += size;
    this.lastIndex++;
    this.nextOffset += count;
    this.lastAppendTime = appendTime;
    if (term !== this.lastTerm || this.terms.firstIndex > this.lastIndex) {
      this.lastTerm = term;
      this.terms.add(this.lastIndex, term);
    }
  }

  /** The slab that takes a batch of `size` bytes now. */
  #room(size: number, appendTime: number): Slab {
    const slab = this.#slab;
    if (
      slab !== null && slab.length + size <= this.#slabLimit &&
      appendTime <= this.#timeLimit && this.nextOffset <= this.#offsetLimit
    ) {
      return slab;
    }
    return this.#newSlab(size, appendTime);
  }

  #newSlab(size: number, appendTime: number): Slab {
    const { pool } = this.#options;
    if (this.#slab !== null) this.#slab.closed = true;
    if (this.#segment.firstMs !== NONE && this.#mustRoll(size, appendTime)) {
      this.#segment = this.#options.plan(this.end());
      this.#position = SEGMENT_HEAD_SIZE;
    }
    this.#segmentComplete = false;
    const segment = this.#segment;
    if (segment.firstMs === NONE) segment.firstMs = appendTime;
    // Room for about two groups of what is queued now, so that slabs grow and shrink with the load.
    const slab = pool.take(Math.max(size, Math.min(SLAB_SIZE_MAX, Math.max(SLAB_SIZE_MIN, this.unwrittenBytes * 2))));
    slab.segment = segment;
    slab.filePosition = this.#position;
    slab.firstIndex = this.lastIndex + 1;
    // A segment has at least one batch, however large.
    const left = Math.max(this.#segmentBytes - this.#position, this.#position === SEGMENT_HEAD_SIZE ? size : 0);
    this.#slab = slab;
    this.#slabLimit = Math.min(slab.buffer.length, Math.max(left, size));
    this.#offsetLimit = segment.firstOffset + U32_MAX;
    this.#timeLimit = segment.firstMs + Math.min(this.#maxSegmentAgeMs, U32_MAX);
    this.slabs.push(slab);
    this.memoryBytes += slab.memoryBytes;
    pool.track(slab, this);
    return slab;
  }

  #mustRoll(size: number, appendTime: number): boolean {
    const segment = this.#segment;
    const age = appendTime - segment.firstMs;
    return (
      this.#segmentComplete || this.#position + size > this.#segmentBytes ||
      age > this.#maxSegmentAgeMs || age > U32_MAX ||
      this.nextOffset - segment.firstOffset > U32_MAX ||
      this.#position > U32_MAX
    );
  }

  /** Batches from `index` on as views, at most `maxBytes` but at least one, none above `limitIndex`. */
  read(index: number, maxBytes: number, limitIndex: number, use: 'kept' | 'borrowed' = 'kept'): BatchRange | null {
    if (index < this.firstIndex) return null;
    const last = Math.min(limitIndex, this.lastIndex);
    const buffers: Buffer[] = [];
    let bytes = 0;
    let next = index;
    for (let i = index > last ? this.slabs.length : this.slabOf(index); i < this.slabs.length && next <= last; i++) {
      const slab = this.slabs[i]!;
      const from = slab.startOf(next);
      let endIndex = Math.min(last + 1, slab.endIndex);
      const full = slab.startOf(endIndex) - from > maxBytes - bytes;
      if (full) endIndex = lastEndWithin(slab, next, endIndex, from + maxBytes - bytes);
      if (endIndex === next && bytes === 0) endIndex = next + 1;
      if (endIndex === next) break;
      const to = slab.startOf(endIndex);
      buffers.push(slab.buffer.subarray(from, to));
      if (use === 'kept') slab.shared = true;
      slab.wasUsed = true;
      bytes += to - from;
      next = endIndex;
      if (full) break;
    }
    return { buffers, bytes, nextIndex: next };
  }

  /** Position in `slabs` of the one that holds `index`, which must be in memory. */
  slabOf(index: number): number {
    let low = 0;
    let high = this.slabs.length - 1;
    if (this.slabs[high]!.firstIndex <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.slabs[middle]!.firstIndex <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** The slab that holds `index`, or null. */
  slabWith(index: number): Slab | null {
    return index >= this.firstIndex && index <= this.lastIndex ? this.slabs[this.slabOf(index)]! : null;
  }

  /** The last index in memory whose base_offset is at most `offset`; NONE when all are above. */
  findOffset(offset: number): number {
    return this.#lastWhere((buffer, at) => baseOffset(buffer, at) <= offset);
  }

  /** The first index in memory, from `from` on, whose append_time is at least `ms`; lastIndex + 1 if none. */
  findTime(ms: number, from: number): number {
    return Math.max(from, this.#lastWhere((buffer, at) => timeOf(buffer, at) < ms) + 1, this.firstIndex);
  }

  /** The last index in memory for which `holds` is true, if it is true for a prefix; NONE if for none. */
  #lastWhere(holds: (buffer: Buffer, at: number) => boolean): number {
    let low = this.firstIndex - 1;
    const none = low;
    let high = this.lastIndex;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      const slab = this.slabs[this.slabOf(middle)]!;
      if (holds(slab.buffer, slab.startOf(middle))) low = middle;
      else high = middle - 1;
    }
    return low === none ? NONE : low;
  }

  /** Forgets the batches after `end`; the next batch goes to `segment`. */
  truncate(segment: Segment, end: LogEnd): void {
    const from = end.index + 1;
    while (this.slabs.length > 0 && this.slabs[this.slabs.length - 1]!.firstIndex >= from) {
      // Not returned to the pool, because a disk write may still be reading it.
      this.#discard(this.slabs.pop()!);
    }
    const last = this.slabs[this.slabs.length - 1];
    if (last !== undefined && last.endIndex > from) last.cut(from);
    // The first batch will be another one, and its time is the base of the index's times.
    if (end.index < segment.firstIndex) {
      segment.firstMs = NONE;
      segment.wasEmptied = true;
    }
    this.cutCount++;
    this.#durableIndex = Math.min(this.#durableIndex, end.index);
    this.#segmentComplete = false;
    this.#slab = null;
    this.#segment = segment;
    this.#position = end.position;
    this.lastIndex = end.index;
    this.lastTerm = end.term;
    this.nextOffset = end.nextOffset;
    this.lastAppendTime = end.appendTime;
    this.terms.truncate(from);
    this.recount();
  }

  /** Counts the unwritten bytes again, after a truncation during a write. */
  recount(): void {
    let bytes = 0;
    for (const slab of this.slabs) bytes += slab.length - slab.written;
    this.unwrittenBytes = bytes;
  }

  /** Frees the oldest slabs above the budget (`cacheBytes`), as long as their batches are durable. */
  evict(durableIndex: number): void {
    const { cacheBytes } = this.#options;
    this.#durableIndex = durableIndex;
    if (this.#slab !== null) this.#slab.wasUsed = true;
    while (this.memoryBytes > cacheBytes && this.slabs.length > 0) {
      const slab = this.slabs[0]!;
      // The slab in use stays unless the budget is 0, because replacing it costs more than its memory.
      if ((slab === this.#slab && cacheBytes > 0) || !this.evictSlab(slab)) break;
    }
    this.#options.pool.onChange();
  }

  /** Frees `slab` if it is the oldest one and all its batches are durable. Returns whether it was freed. */
  evictSlab(slab: Slab): boolean {
    if (slab !== this.slabs[0] || slab.written < slab.length || slab.endIndex - 1 > this.#durableIndex) return false;
    if (slab === this.#slab) this.#slab = null;
    this.#discard(this.slabs.shift()!);
    this.#options.pool.give(slab);
    return true;
  }

  /** Removes the slabs of a closed log from the node's accounts. They are garbage collected with the log. */
  close(): void {
    for (const slab of this.slabs) this.#options.pool.untrack(slab);
  }

  #discard(slab: Slab): void {
    this.memoryBytes -= slab.memoryBytes;
    this.#options.pool.untrack(slab);
  }
}

/** The largest e in (index, endIndex] with startOf(e) ≤ limit, or `index` when not even one fits. */
function lastEndWithin(slab: Slab, index: number, endIndex: number, limit: number): number {
  let low = index;
  let high = endIndex;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (slab.startOf(middle) <= limit) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** Smallest slab, which a log with little traffic holds. */
const SLAB_SIZE_MIN = 16 * 1024;
/** Largest slab, which one write of a busy log carries. A larger batch gets a slab of its own. */
const SLAB_SIZE_MAX = 1024 * 1024;
/** Bytes of idle slabs that a pool keeps. */
export const POOL_BYTES_DEFAULT = 8 * 1024 * 1024;

/**
 * A piece of memory for batches, written to the file in one go and then read by readers at the tail.
 * Invariant: bytes [0, length) never change. A slab is not used again if a reader got its bytes (`shared`) or a disk write
 * may still be reading them; then it is left to the garbage collector.
 */
export class Slab {
  readonly buffer: Buffer;
  /** Where each batch begins in `buffer`; `count` of them are set. */
  readonly starts: Uint32Array;
  /** The segment its batches belong to: a slab never spans two. */
  segment: Segment | null = null;
  /** Where byte 0 of the buffer lies in the segment file. */
  filePosition = 0;
  firstIndex = 0;
  count = 0;
  length = 0;
  /** Bytes and batches that a finished write covered. */
  written = 0;
  writtenCount = 0;
  /** It takes no more batches, because it is full or was cut. */
  closed = false;
  /** A reader was given its bytes. */
  shared = false;
  /** It was written or read since the pool's last sweep. */
  wasUsed = true;

  constructor(size: number) {
    this.buffer = Buffer.allocUnsafeSlow(size);
    this.starts = new Uint32Array(Math.ceil(size / BATCH_HEADER_SIZE));
  }

  /** Copies the bytes of the batches that were counted last. */
  fillEnd(source: Buffer, start: number, end: number): void {
    source.copy(this.buffer, this.length - (end - start), start, end);
  }

  /** Index of the batch after the last one in here. */
  get endIndex(): number {
    return this.firstIndex + this.count;
  }

  /** Bytes of memory, as memory limits count them. */
  get memoryBytes(): number {
    return this.buffer.length + this.starts.byteLength;
  }

  /** Where the batch with `index` begins in the buffer; `endIndex` gives the end of the last one. */
  startOf(index: number): number {
    const i = index - this.firstIndex;
    return i === this.count ? this.length : this.starts[i]!;
  }

  /** Forgets the batches from `index` on, and takes no more. */
  cut(index: number): void {
    assert(index >= this.firstIndex && index <= this.endIndex, 'a slab is cut inside');
    this.length = this.startOf(index);
    this.count = index - this.firstIndex;
    this.written = Math.min(this.written, this.length);
    this.writtenCount = Math.min(this.writtenCount, this.count);
    // A disk write may still be reading the bytes behind the cut, so they must not be overwritten.
    this.closed = true;
    this.shared = true;
  }
}

/**
 * The slabs of all logs of a node. It tracks those in use, so that the oldest can be evicted, and keeps unused ones by
 * size. Sizes are powers of two.
 */
export class SlabPool {
  /** Called when slabs were added, or became evictable. */
  readonly onChange: () => void;
  /** Bytes of the slabs that tails hold. */
  usedBytes = 0;
  /** The oldest first. */
  readonly #used = new Map<Slab, Tail>();
  #wasTakenFrom = false;
  readonly #limitBytes: number;
  readonly #free = new Map<number, Slab[]>();
  #freeBytes = 0;

  constructor(limitBytes = POOL_BYTES_DEFAULT, onChange = (): void => {}) {
    this.#limitBytes = limitBytes;
    this.onChange = onChange;
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** A clean slab with room for at least `size` bytes. */
  take(size: number): Slab {
    this.#wasTakenFrom = true;
    if (size > SLAB_SIZE_MAX) return new Slab(size);
    let rounded = SLAB_SIZE_MIN;
    while (rounded < size) rounded *= 2;
    const slab = this.#free.get(rounded)?.pop();
    if (slab === undefined) return new Slab(rounded);
    this.#freeBytes -= slab.memoryBytes;
    return slab;
  }

  /** Takes a slab back when it may be used again. */
  give(slab: Slab): void {
    const size = slab.buffer.length;
    if (slab.shared || size > SLAB_SIZE_MAX || this.#freeBytes + slab.memoryBytes > this.#limitBytes) return;
    slab.segment = null;
    slab.count = slab.length = slab.written = slab.writtenCount = 0;
    slab.closed = false;
    this.#freeBytes += slab.memoryBytes;
    const list = this.#free.get(size);
    if (list === undefined) this.#free.set(size, [slab]);
    else list.push(slab);
  }

  track(slab: Slab, tail: Tail): void {
    slab.wasUsed = true;
    this.#used.set(slab, tail);
    this.usedBytes += slab.memoryBytes;
    this.onChange();
  }

  untrack(slab: Slab): void {
    if (this.#used.delete(slab)) this.usedBytes -= slab.memoryBytes;
  }

  /** Evicts the oldest durable slab, or else drops an unused one. Returns false if there is neither. */
  evictOne(): boolean {
    for (const [slab, tail] of this.#used) if (tail.evictSlab(slab)) return true;
    for (const list of this.#free.values()) {
      if (list.length === 0) continue;
      this.#freeBytes -= list.pop()!.memoryBytes;
      return true;
    }
    return false;
  }

  /** Frees the slabs that were not used since the previous sweep. */
  sweep(): void {
    for (const [slab, tail] of this.#used) {
      if (!slab.wasUsed) tail.evictSlab(slab);
      slab.wasUsed = false;
    }
    if (!this.#wasTakenFrom) {
      this.#free.clear();
      this.#freeBytes = 0;
    }
    this.#wasTakenFrom = false;
  }
}
