// Repairs damage. repairSegment writes damaged entries again from another replica's copy. For operators,
// offline: mendHeads writes damaged heads again, acceptLoss gives up what cannot be recovered.
import type { Disk, DiskFile } from '../../index/disk.ts';
import * as batch from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../wire/limits.ts';
import type { DamageRange } from '../damage.ts';
import { encodeHead, MARK_POSITIONS, MARK_SLOT_SIZE, SEGMENT_HEAD_SIZE, showsEnd } from '../head.ts';
import type { SegmentHead } from '../head.ts';
import { listSegments, readHeads, unknownEnd } from './heads-read.ts';
import { Scan } from '../scan.ts';
import type { Segment } from '../segment.ts';

/** Whether the range lies among the batches of `segment`, not in its head or in a missing file. */
export function isRepairable(segment: Segment, range: DamageRange): boolean {
  return range.file === segment.path && range.position >= SEGMENT_HEAD_SIZE && range.lastOffset !== NONE &&
    range.firstIndex >= segment.firstIndex && range.lastIndex >= range.firstIndex && range.lastIndex <= segment.end.index;
}

/**
 * Writes and syncs the entries of a damaged range again; `bytes` come from a replica that has them. False when they are
 * not exactly these entries; then nothing is written. The caller opens the log again afterwards, because the damage may
 * have caused wrong indexes and terms in memory. Rejects with DiskError.
 */
export async function repairSegment(disk: Disk, segment: Segment, range: DamageRange, bytes: Buffer): Promise<boolean> {
  if (!areEntriesOf(range, bytes)) return false;
  const end = range.position + bytes.length;
  const file = await disk.open(segment.path, 'write');
  try {
    if (!(await goesOnAt(file, segment, range, end))) return false;
    await file.write(bytes, 0, bytes.length, range.position);
    await file.sync();
  } finally {
    await file.close();
  }
  return true;
}

function areEntriesOf(range: DamageRange, bytes: Buffer): boolean {
  let index = range.firstIndex;
  let offset = range.firstOffset;
  for (let at = 0; at < bytes.length; index++) {
    if (batch.checkBatch(bytes, at, bytes.length) !== batch.BatchFault.OK) return false;
    if (batch.batchIndex(bytes, at) !== index || batch.baseOffset(bytes, at) !== offset) return false;
    offset += batch.batchCount(bytes, at);
    at += batch.batchSize(bytes, at);
  }
  return index === range.lastIndex + 1 && offset === range.lastOffset + 1;
}

/** Whether the segment's end, or the header of the next batch, is right behind the range. */
async function goesOnAt(file: DiskFile, segment: Segment, range: DamageRange, end: number): Promise<boolean> {
  if (range.lastIndex === segment.end.index) return end === segment.end.position;
  const header = Buffer.alloc(BATCH_HEADER_SIZE);
  const size = await file.read(header, 0, BATCH_HEADER_SIZE, end);
  return batch.checkHeader(header, 0, size) === batch.BatchFault.OK && batch.batchIndex(header, 0) === range.lastIndex + 1;
}

/** The part of a head behind the mark's slots. */
const HEAD_REST = MARK_POSITIONS[1] + MARK_SLOT_SIZE;

/**
 * Decides where a log ends whose end is unknown, because its newest mark does not show it: after the valid batches of
 * the newest segment. The rest is truncated, and acknowledged records in it are lost. So this is done only when an operator
 * asks for it, with the data directory locked. It writes a new mark, and a new head if that is damaged too. Resolves with
 * the range given up, or null when the end was known. Rejects with DiskError, and with DamageError when not even the
 * segments can be recognized. Damage within a log needs no such decision: it stays unreadable, and the log continues after it.
 */
export async function acceptLoss(
  disk: Disk, directory: string, logUid: Buffer, yieldTurn: () => Promise<void>,
): Promise<DamageRange | null> {
  const read = await readHeads(disk, directory, null, listSegments(await disk.list(directory)), () => {});
  const newest = read[read.length - 1];
  if (newest === undefined || showsEnd(newest.decoded.mark)) return null;
  const { segment } = newest;
  const file = await disk.open(segment.path, 'write');
  try {
    const scan = new Scan(segment.end.copy(), {
      file, limit: Math.max(await file.size(), segment.end.position), bodiesFrom: 0, controlBodies: true, visit: null,
      betweenReads: yieldTurn,
    });
    await scan.run();
    await file.truncate(scan.end.position);
    if (newest.decoded.head === null) await writeNewHead(file, segment, logUid);
    await file.sync();
    segment.file = file;
    segment.end.set(scan.end);
    segment.synced.set(scan.end);
    const givenUp = unknownEnd(segment, scan.end);
    segment.leaveJournal();
    segment.writeBothMarks(Buffer.alloc(MARK_SLOT_SIZE), 0);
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

/** Writes a new head from what is known of the old one. */
async function writeNewHead(file: DiskFile, segment: Segment, logUid: Buffer): Promise<void> {
  const bytes = encodeHead({ ...headOf(segment), logUid });
  await file.write(bytes, 0, bytes.length, 0);
}
