// Recreates missing segment files from the entries of another replica. A large gap is filled in several steps, so the
// new files need not have the boundaries of the old ones.
//
// Invariants: a new file contains only verified entries of the gap, agrees with its neighbors, and is complete before
// it gets its name. It always precedes an existing segment, so it never changes what is known about the log's end.
import { replaceFile, unlinkIfThere } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import * as batch from '../../wire/batch.ts';
import { U32_MAX } from '../../wire/limits.ts';
import type { DamageRange } from '../damage.ts';
import type { LogParts } from '../direct-reader.ts';
import { endBefore, LogEnd } from '../head.ts';
import type { LogOptions } from '../log-options.ts';
import { advance } from '../scan.ts';
import { Segment, SegmentState } from '../segment.ts';
import { rangeOf } from '../walk.ts';
import { nextHead } from './heads-rewrite.ts';
import type { SpanEntries } from './range-repair.ts';

interface Gap {
  /** The state of the log before the first missing entry, and after the last one. */
  readonly before: LogEnd;
  readonly after: LogEnd;
  /** The segment whose file was deleted while the log was open, if that is the cause. */
  readonly deleted: Segment | null;
}

interface NewSegment {
  readonly segment: Segment;
  readonly entries: Buffer[];
}

/** Its asynchronous methods reject with DiskError. */
export class MissingSegments {
  readonly #options: LogOptions;
  readonly #parts: LogParts;

  constructor(options: LogOptions, parts: LogParts) {
    this.#options = options;
    this.#parts = parts;
  }

  /** Whether `range` consists of the entries of missing files before the newest segment. */
  covers(range: DamageRange): boolean {
    return this.#gapOf(range) !== null;
  }

  /** Returns the range before the oldest segment, or null unless it has records from `logStart` on. */
  beforeOldest(logStart: number): DamageRange | null {
    const { first } = this.#parts.list;
    if (first.firstOffset <= logStart) return null;
    const before = new LogEnd(0, 0, 0, logStart, 0);
    return rangeOf(first.directory, before, endBefore(first), 'the oldest segment files are missing');
  }

  /** Notes the sealed segments whose files were deleted. Reads do not notice that while a file is open. */
  async noteDeleted(): Promise<void> {
    for (const segment of [...this.#parts.list.segments]) {
      if (segment.state !== SegmentState.SEALED || (await this.#options.disk.exists(segment.path))) continue;
      const range = rangeOf(segment.path, endBefore(segment), segment.end, 'the file is missing');
      segment.noteDamage({ ...range, position: 0 });
    }
  }

  async wouldWrite(range: DamageRange, entries: SpanEntries): Promise<boolean> {
    return (await this.#plan(range, entries)).length > 0;
  }

  /** Resolves with false if the entries do not fit. The caller must close and reopen the log afterwards. */
  async write(range: DamageRange, fetched: SpanEntries): Promise<boolean> {
    const { disk, directory, logUid } = this.#options;
    const planned = await this.#plan(range, fetched);
    for (const { segment, entries } of planned) {
      assert(segment.end.index < this.#parts.list.last.firstIndex, 'a recreated segment is not the newest');
      await unlinkIfThere(disk, segment.indexPath);
      await disk.syncDirectory(directory);
      segment.synced.set(segment.end);
      await replaceFile(disk, segment.path, Buffer.concat([nextHead(segment, logUid, 0), ...entries]));
    }
    return planned.length > 0;
  }

  #gapOf({ file, firstIndex, lastIndex, position }: DamageRange): Gap | null {
    const { list } = this.#parts;
    if (lastIndex < firstIndex) return null;
    if (file === list.first.directory && firstIndex === 1 && lastIndex === list.first.firstIndex - 1) {
      return { before: new LogEnd(0, 0, 0, 0, 0), after: endBefore(list.first), deleted: null };
    }
    const segment = list.withIndex(firstIndex);
    const next = list.after(segment);
    if (segment.state !== SegmentState.SEALED || next === null) return null;
    if (next.state === SegmentState.PLANNED) return null;
    if (firstIndex === segment.end.index + 1 && lastIndex === next.firstIndex - 1) {
      return { before: segment.end, after: endBefore(next), deleted: null };
    }
    const isWholeFile =
      position === 0 && firstIndex === segment.firstIndex && lastIndex === segment.end.index;
    return isWholeFile ? { before: endBefore(segment), after: segment.end, deleted: segment } : null;
  }

  async #plan(range: DamageRange, { prefix, suffix }: SpanEntries): Promise<NewSegment[]> {
    const { disk } = this.#options;
    const gap = this.#gapOf(range);
    // An operator may have put a file back.
    if (gap === null || (gap.deleted !== null && (await disk.exists(gap.deleted.path)))) return [];
    // If the newest file was deleted too, a recreated segment could pass for the end of the log.
    if (!(await disk.exists(this.#parts.list.last.path))) return [];
    const planned =
      prefix.length > 0 ? this.#layOut(gap.before, prefix) : this.#layOutSuffix(gap, range, suffix);
    const end = planned.at(-1)?.segment.end;
    if (end === undefined || !fitsBefore(end, gap.after)) return [];
    for (const { segment } of planned) if (await disk.exists(segment.path)) return [];
    return planned;
  }

  /** A head describes the entry before its segment, so the first entry of a suffix usually serves only as that. */
  #layOutSuffix({ before }: Gap, range: DamageRange, suffix: Buffer): NewSegment[] {
    if (batch.checkBatch(suffix, 0, suffix.length) !== batch.BatchFault.OK) return [];
    // A term and a time of 0 mean "unknown". Other heads than the oldest get them only as a last resort.
    const start = new LogEnd(0, batch.batchIndex(suffix, 0) - 1, 0, batch.baseOffset(suffix, 0), 0);
    if (start.index <= before.index || start.nextOffset < before.nextOffset) return [];
    const isBeforeOldest = range.lastIndex < this.#parts.list.first.firstIndex;
    if (isBeforeOldest && start.nextOffset <= range.firstOffset) return this.#layOut(start, suffix);
    if (batch.batchSize(suffix, 0) === suffix.length) return this.#layOut(start, suffix);
    advance(start, suffix, 0);
    return this.#layOut(start, suffix.subarray(batch.batchSize(suffix, 0)));
  }

  /** Divides entries into segments. Returns none unless all entries are valid and continue `before`. */
  #layOut(before: LogEnd, bytes: Buffer): NewSegment[] {
    const planned: NewSegment[] = [];
    for (let at = 0; at < bytes.length; at += batch.batchSize(bytes, at)) {
      if (batch.checkBatch(bytes, at, bytes.length) !== batch.BatchFault.OK) return [];
      const entry = bytes.subarray(at, at + batch.batchSize(bytes, at));
      let current = planned.at(-1);
      const end = current?.segment.end ?? before;
      if (!continues(end, entry)) return [];
      if (current === undefined || !this.#hasRoom(current.segment, entry)) {
        current = { segment: this.#segmentAfter(end), entries: [] };
        current.segment.firstMs = batch.appendTime(entry, 0);
        planned.push(current);
      }
      current.entries.push(entry);
      advance(current.segment.end, entry, 0);
    }
    return planned;
  }

  #hasRoom({ end, firstMs }: Segment, entry: Buffer): boolean {
    const { segmentBytes, maxSegmentAgeMs } = this.#options;
    const isTooOld = batch.appendTime(entry, 0) - firstMs > Math.min(maxSegmentAgeMs, U32_MAX);
    const isTooLarge = end.position + entry.length > segmentBytes;
    return !isTooOld && !isTooLarge && this.#parts.tail.beginsSegment?.(entry, 0) !== true;
  }

  #segmentAfter({ index, nextOffset, term, appendTime }: LogEnd): Segment {
    return new Segment(this.#options.directory, {
      firstIndex: index + 1,
      firstOffset: nextOffset,
      termBefore: term,
      appendTimeBefore: appendTime,
    });
  }
}

function continues(end: LogEnd, entry: Buffer): boolean {
  return (
    batch.batchIndex(entry, 0) === end.index + 1 &&
    batch.baseOffset(entry, 0) === end.nextOffset &&
    batch.batchTerm(entry, 0) >= end.term &&
    batch.appendTime(entry, 0) >= end.appendTime
  );
}

/** Whether `end` is the end of the gap, or can precede it. After a damaged head, its term and time are unknown. */
function fitsBefore(end: LogEnd, after: LogEnd): boolean {
  const distances = [after.nextOffset - end.nextOffset];
  if (after.term !== 0) distances.push(after.term - end.term, after.appendTime - end.appendTime);
  if (end.index === after.index) return distances.every((distance) => distance === 0);
  return end.index < after.index && distances.every((distance) => distance >= 0);
}
