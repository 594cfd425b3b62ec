// Repairs for operators, offline: mendHeads writes damaged heads again, acceptLoss gives up what cannot be recovered.
import type { Disk } from '../../index/disk.ts';
import type { DamageRange } from '../damage.ts';
import { encodeHead, MARK_POSITIONS, MARK_SLOT_SIZE, needsJournal, SEGMENT_HEAD_SIZE, showsEnd } from '../head.ts';
import type { LogEnd, SegmentHead } from '../head.ts';
import { listSegments, readHeads, unknownEnd } from './heads-read.ts';
import { nextHead } from './heads-rewrite.ts';
import { clearBadBlocks, endsAtBadBlock, lastValidEnd } from './last-end.ts';
import type { Segment } from '../segment.ts';
import { replayLate } from '../write-journal/replay.ts';

/** The part of a head behind the mark's slots. */
const HEAD_REST = MARK_POSITIONS[1] + MARK_SLOT_SIZE;

/**
 * Decides where a log ends whose end is unknown, because its newest mark does not show it: after the last valid batch of
 * the newest segment. The rest is truncated, and acknowledged records in it are lost. So this is done only when an operator
 * asks for it, with the data directory locked. It writes a new mark, and a new head if that is damaged too. Resolves with
 * the range given up, or null when the end was known. Rejects with DiskError, and with DamageError when not even the
 * segments can be recognized. Damage within a log needs no such decision: it stays unreadable, and the log continues after it.
 * `beforeMark` runs while the end still counts as unknown, so that an interrupted command repeats it.
 */
export async function acceptLoss(
  disk: Disk, directory: string, logUid: Buffer, yieldTurn: () => Promise<void>,
  beforeMark?: (end: LogEnd) => Promise<void>,
): Promise<DamageRange | null> {
  const read = await readHeads(disk, directory, null, listSegments(await disk.list(directory)), () => {});
  const newest = read[read.length - 1];
  if (newest === undefined) return null;
  const { segment } = newest;
  const file = await disk.open(segment.path, 'write');
  try {
    if (showsEnd(newest.decoded.mark) && !(await endsAtBadBlock(file, segment.end, yieldTurn))) return null;
    // The write journal may have copies for the blocks that are writable again.
    if (needsJournal(newest.decoded.mark) && (await clearBadBlocks(file, segment.end.position))) await replayLate(disk, segment.path);
    const end = await lastValidEnd(file, segment.end, yieldTurn);
    await file.sync();
    await beforeMark?.(end);
    segment.file = file;
    segment.end.set(end);
    segment.synced.set(end);
    const givenUp = unknownEnd(newest, end);
    segment.hasSuccessor = false;
    segment.leaveJournal();
    // The marks come first. If the command is interrupted, no gap before `end` can then pass for a torn write.
    if (newest.decoded.head === null) await file.write(nextHead(segment, logUid, 0), 0, SEGMENT_HEAD_SIZE, 0);
    else segment.writeBothMarks(Buffer.alloc(MARK_SLOT_SIZE), 0);
    await file.sync();
    await clearBadBlocks(file, end.position);
    await file.truncate(end.position);
    await file.sync();
    return givenUp;
  } finally {
    await file.close();
  }
}

/**
 * Writes damaged heads again if every field is known from the segment before, so that they are not reported for ever.
 * Nothing is lost by that. Resolves with the files. Rejects with DiskError and DamageError.
 */
export async function mendHeads(disk: Disk, directory: string, logUid: Buffer): Promise<string[]> {
  const rewritten: string[] = [];
  for (const { segment, decoded, headKnown } of await readHeads(disk, directory, logUid, listSegments(await disk.list(directory)), () => {})) {
    // Without a mark more than the head is damaged.
    if (!headKnown || decoded.mark === null) continue;
    const file = await disk.open(segment.path, 'write');
    try {
      const bytes = encodeHead({ ...headOf(segment), logUid });
      // The sector with the checksum is written last. Until then the head is damaged, as before.
      await file.write(bytes, HEAD_REST, SEGMENT_HEAD_SIZE - HEAD_REST, HEAD_REST);
      await file.sync();
      await file.write(bytes, 0, MARK_POSITIONS[0], 0);
      await file.sync();
    } finally {
      await file.close();
    }
    rewritten.push(segment.path);
  }
  return rewritten;
}

function headOf({ firstIndex, firstOffset, termBefore, appendTimeBefore }: Segment): Omit<SegmentHead, 'logUid'> {
  return { firstIndex, firstOffset, termBefore, appendTimeBefore };
}
