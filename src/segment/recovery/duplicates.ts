// Recognizes a segment file whose entries are all in other segments too. That happens when an operator puts a missing
// file back after the replica has fetched its entries, because the new files need not have the old boundaries.
//
// Invariant: a file counts as a duplicate only if other files have intact and durable copies of all its entries.
import { type Disk, withOpen } from '../../index/disk.ts';
import { type DecodedHead, endBefore, type LogEnd, needsJournal } from '../head.ts';
import { advance, Scan } from '../scan.ts';
import { lastValidEnd } from './last-end.ts';

interface SegmentFile {
  readonly path: string;
  readonly firstIndex: number;
  readonly decoded: DecodedHead;
}

/** Returns `files`, which are in order, without the duplicates. Rejects with DiskError. */
export async function withoutDuplicates<File extends SegmentFile>(
  disk: Disk,
  files: readonly File[],
): Promise<File[]> {
  const kept: File[] = [];
  for (const [i, file] of files.entries()) {
    const before = kept.at(-1);
    const overlaps = before !== undefined && file.firstIndex <= (before.decoded.mark?.end.index ?? 0);
    if (!overlaps || !(await isDuplicate(disk, file, before, files.slice(i + 1)))) kept.push(file);
  }
  return kept;
}

/** Whether `first` and its successors among `later` contain all entries of `file`, which begins inside `first`. */
async function isDuplicate(
  disk: Disk,
  file: SegmentFile,
  first: SegmentFile,
  later: readonly SegmentFile[],
): Promise<boolean> {
  const { head, mark } = file.decoded;
  if (head === null || mark === null || needsJournal(mark)) return false;
  const last = await withOpen(disk.open(file.path, 'read'), (opened) =>
    lastValidEnd(opened, mark.end, () => Promise.resolve()),
  );
  const newest = (later.at(-1) ?? first).decoded.mark;
  // Without this file, the log would seem to end here.
  if (mark.hasSuccessor && newest?.hasSuccessor === false && newest.end.index === last.index) return false;
  for (let holder: SegmentFile | undefined = first; holder?.decoded.head?.logUid.equals(head.logUid);) {
    const end = await intactEnd(disk, holder, last.index);
    if (end === null) return false;
    if (end.index === last.index) return isSameEntry(end, last);
    holder = later.find(({ firstIndex }) => firstIndex === end.index + 1);
  }
  return false;
}

/** Returns the state after the entry `index`, or at the mark if that comes first. Returns null after any damage. */
async function intactEnd(disk: Disk, { path, decoded }: SegmentFile, index: number): Promise<LogEnd | null> {
  const { head, mark } = decoded;
  if (head === null || mark === null) return null;
  const end = endBefore(head);
  await withOpen(disk.open(path, 'read'), (file) =>
    new Scan(end.copy(), {
      file,
      limit: mark.end.position,
      bodiesFrom: 0,
      controlBodies: true,
      visit: (buffer, at) => {
        if (end.index < index) advance(end, buffer, at);
      },
      betweenReads: null,
      reportsBadBlocks: true,
    }).run(),
  );
  return end.index === Math.min(index, mark.end.index) ? end : null;
}

/** By Raft's log matching, two logs with the same entry also have the same entries before it. */
function isSameEntry(a: LogEnd, b: LogEnd): boolean {
  return a.term === b.term && a.nextOffset === b.nextOffset && a.appendTime === b.appendTime;
}
