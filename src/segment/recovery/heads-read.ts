// Reads the heads of all segments of a log and fits them together. Each head describes the state before its
// segment, each mark the state at its end, so a damaged one can be replaced by its neighbour's. Files are open
// for one read only, and nothing is changed.
//
// Invariant: the returned segments are in order, and every gap between them is reported as damage.
import { type Disk, withOpen } from '../../index/disk.ts';
import { baseOffset } from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import { DamageError } from '../damage.ts';
import type { DamageRange } from '../damage.ts';
import {
  decodeHead, endBefore, MARK_POSITIONS, needsJournal, SEGMENT_HEAD_SIZE, segmentFirstIndex, segmentName, showsEnd,
} from '../head.ts';
import type { DecodedHead, LogEnd, SegmentHead } from '../head.ts';
import { firstBatchMs } from '../index-build.ts';
import { Segment, SegmentState } from '../segment.ts';
import { readAroundBadBlocks, UNREADABLE } from '../unreadable.ts';
import { rangeOf } from '../walk.ts';
import { withoutDuplicates } from './duplicates.ts';
import { firstLaterBatch } from './last-end.ts';

/** Segment files whose heads are read at once. */
const HEADS_AT_ONCE = 16;
/** The head and the header of the first batch. */
const READ_SIZE = SEGMENT_HEAD_SIZE + BATCH_HEADER_SIZE;

export interface ReadSegment {
  readonly segment: Segment;
  readonly decoded: DecodedHead;
  /** The head is damaged, but every field of it is known from the segment before. */
  readonly headKnown: boolean;
  /** The block with the first batch could not be read, so a missing `firstMs` does not mean that there is none. */
  readonly isFirstUnreadable: boolean;
}

/** First indexes of the segment files among `names`, in order. */
export function listSegments(names: readonly string[]): number[] {
  return names.map(segmentFirstIndex).filter((first) => first !== NONE).sort((a, b) => a - b);
}

/** Whether the segment with the log's first entry is gone. Rejects with DiskError. */
export async function isTrimmed(disk: Disk, directory: string): Promise<boolean> {
  return (listSegments(await disk.list(directory))[0] ?? 1) > 1;
}

/**
 * The segments of the log in `directory` as their heads describe them; the last one's end is that of its
 * mark, if it has one. Files that only repeat entries are left out, and with `omitsEmptied` also the emptied ones.
 * Rejects with DiskError, and with DamageError when a file belongs to another log or nothing can stand in for a damaged head.
 */
export async function readHeads(
  disk: Disk,
  directory: string,
  logUid: Buffer | null,
  firstIndexes: readonly number[],
  damaged: (range: DamageRange) => void,
  omitsEmptied = false,
): Promise<ReadSegment[]> {
  const found: RawHead[] = [];
  for (let i = 0; i < firstIndexes.length; i += HEADS_AT_ONCE) {
    const some = firstIndexes.slice(i, i + HEADS_AT_ONCE).map((first) => readRaw(disk, directory, first));
    found.push(...(await Promise.all(some)));
  }
  // The newest file stays, because it proves that the log had later entries.
  const kept = omitsEmptied ? found.filter((head) => !head.isEmptied || head === found.at(-1)) : found;
  const raw = await withoutDuplicates(disk, kept);
  if (raw.length === 1) raw[0] = await withLaterOffset(disk, raw[0]!);
  const read: ReadSegment[] = [];
  for (const [i, head] of raw.entries()) {
    const segment = new Segment(directory, headOf(head, read[i - 1], raw[i + 1], logUid, damaged));
    segment.firstMs = head.firstMs;
    const { mark } = head.decoded;
    if (mark !== null) {
      segment.end.set(mark.end);
      segment.synced.set(mark.end);
      segment.markSequence = mark.sequence;
      segment.tag = mark.tag;
      segment.hasSuccessor = mark.hasSuccessor;
    }
    segment.state = i === raw.length - 1 ? SegmentState.ACTIVE : SegmentState.SEALED;
    const known = head.decoded.head === null && (head.firstIndex === 1 || read[i - 1]?.decoded.mark?.end.index === head.firstIndex - 1);
    read.push({ segment, decoded: head.decoded, headKnown: known, isFirstUnreadable: head.isFirstUnreadable });
    if (i > 0) await fit(disk, read[i - 1]!, segment, damaged);
  }
  return read;
}

/** Whether the log has a segment, and the marks alone tell where each segment and the log end. */
export function marksShowEnd(heads: readonly ReadSegment[]): boolean {
  const marks = heads.map(({ decoded }) => decoded.mark);
  return marks.every((mark) => mark !== null && !needsJournal(mark)) && showsEnd(marks.at(-1) ?? null);
}

interface RawHead {
  readonly path: string;
  readonly firstIndex: number;
  readonly decoded: DecodedHead;
  readonly firstMs: number;
  /** base_offset of the first batch; NONE when its header is bad. */
  readonly firstOffset: number;
  readonly isFirstUnreadable: boolean;
  /**
   * The file was cut off inside its head, and has no mark. Nothing tells where its entries were, so it cannot be
   * repaired in place, but only be fetched like a missing file.
   */
  readonly isEmptied: boolean;
}

async function readRaw(disk: Disk, directory: string, firstIndex: number): Promise<RawHead> {
  const path = `${directory}/${segmentName(firstIndex)}`;
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(READ_SIZE);
    const { count: size, badBlocks } = await readAroundBadBlocks(file, bytes, 0, READ_SIZE, 0);
    const head = decodeHead(bytes, size, firstIndex);
    const decoded = badBlocks.includes(0) ? { ...head, fault: UNREADABLE } : head;
    const isFirstUnreadable = badBlocks.includes(SEGMENT_HEAD_SIZE);
    const firstMs = firstBatchMs(bytes, size);
    const firstOffset = firstMs === NONE ? NONE : baseOffset(bytes, SEGMENT_HEAD_SIZE);
    const isEmptied = size < SEGMENT_HEAD_SIZE && badBlocks.length === 0 && decoded.mark === null;
    return { path, firstIndex, decoded, firstMs, firstOffset, isFirstUnreadable, isEmptied };
  } finally {
    await file.close();
  }
}

/**
 * If a log's only segment has lost its head and its first batch, the first later batch supplies the first offset. The
 * lost records are then below that offset.
 */
async function withLaterOffset(disk: Disk, raw: RawHead): Promise<RawHead> {
  const { path, firstIndex, decoded } = raw;
  const isUnreadable = decoded.fault === UNREADABLE || raw.isFirstUnreadable;
  if (decoded.head !== null || firstOffsetOf(raw, undefined) !== NONE || isUnreadable) return raw;
  const later = await withOpen(disk.open(path, 'read'), (file) => firstLaterBatch(file, firstIndex));
  const firstOffset = later?.nextOffset ?? decoded.mark?.end.nextOffset;
  if (firstOffset === undefined) throw new DamageError(headDamage(raw, 0, NO_BATCH));
  return { ...raw, firstOffset };
}

/** The head; if it is damaged, what its neighbours tell of it. */
function headOf(
  raw: RawHead,
  before: ReadSegment | undefined,
  after: RawHead | undefined,
  logUid: Buffer | null,
  damaged: (range: DamageRange) => void,
): Omit<SegmentHead, 'logUid'> {
  const { head, fault } = raw.decoded;
  if (head !== null) {
    if (logUid === null || head.logUid.equals(logUid)) return head;
    throw new DamageError(headDamage(raw, head.firstOffset, `belongs to log ${head.logUid.toString('hex')}`));
  }
  const mark = before?.decoded.mark;
  if (mark && mark.end.index === raw.firstIndex - 1) {
    const { nextOffset, term, appendTime } = mark.end;
    damaged(headDamage(raw, nextOffset, fault));
    return { firstIndex: raw.firstIndex, firstOffset: nextOffset, termBefore: term, appendTimeBefore: appendTime };
  }
  const firstOffset = firstOffsetOf(raw, before === undefined ? after : undefined);
  if (firstOffset === NONE) throw new DamageError(headDamage(raw, 0, fault));
  damaged(headDamage(raw, firstOffset, fault));
  return { firstIndex: raw.firstIndex, firstOffset, termBefore: 0, appendTimeBefore: 0 };
}

/**
 * The first offset of a segment whose head is damaged and not known from the segment before; NONE when it is unknown.
 * If only the next head is valid, it is that one's: then no record of this segment can be found by offset, and all of
 * them are below the log's first offset.
 */
function firstOffsetOf(raw: RawHead, after: RawHead | undefined): number {
  if (raw.firstOffset !== NONE) return raw.firstOffset;
  if (raw.firstIndex === 1) return 0;
  return after?.decoded.head?.firstOffset ?? NONE;
}

/** The damage of a head, which loses no record. */
function headDamage(raw: RawHead, firstOffset: number, reason: string): DamageRange {
  const { path: file, firstIndex } = raw;
  return { file, position: 0, firstIndex, lastIndex: firstIndex - 1, firstOffset, lastOffset: firstOffset - 1, reason };
}

/** Fits a segment to the one after it, whose head tells where it must end. */
async function fit(disk: Disk, read: ReadSegment, next: Segment, damaged: (range: DamageRange) => void): Promise<void> {
  const { segment, decoded } = read;
  const { mark } = decoded;
  const wanted = endBefore(next);
  const { end } = segment;
  if (mark !== null && agrees(end, wanted)) return;
  if (mark !== null && end.index >= wanted.index) {
    const remedy = 'if you put one of these two files back, move it out of the data directory';
    throw new DamageError(rangeOf(segment.path, wanted, end, `disagrees with ${segmentName(next.firstIndex)}; ${remedy}`));
  }
  const size = await sizeOf(disk, segment.path);
  if (mark !== null && size <= end.position) {
    damaged(rangeOf(segment.path, end, wanted, `a segment file between this and ${segmentName(next.firstIndex)} is missing`));
    return;
  }
  // The newest slot is bad. But a complete segment ends with its file, and the next head tells its last entry.
  // A file cut short may have fewer bytes than its batches had, yet each lost batch needs its own position.
  wanted.position = Math.max(size, end.position + (wanted.index - end.index) * BATCH_HEADER_SIZE);
  damaged({ ...rangeOf(segment.path, wanted, wanted, 'the durable mark is bad'), position: MARK_POSITIONS[0] });
  end.set(wanted);
  segment.synced.set(wanted);
}

function agrees(end: LogEnd, wanted: LogEnd): boolean {
  return (
    end.index === wanted.index && end.nextOffset === wanted.nextOffset &&
    (end.term === wanted.term || wanted.term === 0) && (end.appendTime === wanted.appendTime || wanted.appendTime === 0)
  );
}

async function sizeOf(disk: Disk, path: string): Promise<number> {
  return withOpen(disk.open(path, 'read'), (file) => file.size());
}

export const NO_SEGMENT = 'no segment file';
const NO_BATCH = 'the file has neither a valid head nor a valid batch';

/** Whether this damage leaves nothing of a log's segments. */
export function leavesNoSegment({ reason }: DamageRange): boolean {
  return reason === NO_SEGMENT || reason === NO_BATCH;
}

/** A log without any segment file. It is lost, not empty, because every log is made with one. */
export function noSegment(directory: string): DamageRange {
  return { file: directory, position: 0, firstIndex: 1, lastIndex: NONE, firstOffset: 0, lastOffset: NONE, reason: NO_SEGMENT };
}

/**
 * The newest segment's mark does not show its end (`showsEnd`), or a bad block hides what follows the mark; `end` is
 * where its valid batches end.
 */
export function unknownEnd({ segment, decoded }: ReadSegment, end: LogEnd): DamageRange {
  const cause = decoded.mark === null ? 'both slots of the durable mark are bad'
    : decoded.mark.hasSuccessor ? `the next segment file, ${segmentName(decoded.mark.end.index + 1)}, is missing`
    : needsJournal(decoded.mark) ? 'the write journal that it needs is missing or corrupt'
    : `${UNREADABLE} after the durable mark`;
  return {
    file: segment.path,
    position: MARK_POSITIONS[0],
    firstIndex: end.index + 1,
    lastIndex: NONE,
    firstOffset: end.nextOffset,
    lastOffset: NONE,
    reason: `${cause}: how much was durable is not known`,
  };
}
