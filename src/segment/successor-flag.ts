// The mark of a sealed segment has a flag that says that another segment follows. If the newest file of a log has this
// flag, later files are missing, and the log's end is unknown.
//
// Invariant: the flag is set only after the successor's name is durable, and is cleared durably before the successor is
// removed. A crash can therefore lose the flag, but cannot leave a false one.
import { type Disk, DiskError, type DiskFile, withOpen } from '../index/disk.ts';
import { assert } from '../wire/assert.ts';
import { ignoreError } from '../wire/errors.ts';
import { encodeMark, MARK_POSITIONS, MARK_SLOT_SIZE } from './head.ts';
import type { LogOptions } from './log-options.ts';
import { type Segment, SegmentState } from './segment.ts';
import { readSegmentStart, type SegmentStart } from './write-journal/replay.ts';

type Ports = Pick<LogOptions, 'disk' | 'syncGate'>;

/** Returns the newest segment that lacks the flag although its successor has a file. */
export function lastUnflagged(segments: readonly Segment[]): Segment | null {
  const hasFile = (i: number): boolean => i < segments.length && segments[i]!.state !== SegmentState.PLANNED;
  return segments.findLast((segment, i) => !segment.hasSuccessor && hasFile(i + 1)) ?? null;
}

/**
 * Must not overlap a truncation. A disk error endangers no record, so it only delays the flag until the next
 * opening.
 */
export async function setSuccessorFlag({ disk, syncGate }: Ports, segment: Segment): Promise<void> {
  assert(segment.state === SegmentState.SEALED, 'only a sealed segment has a successor');
  segment.hasSuccessor = true;
  await withOpen(disk.open(segment.path, 'write'), async (file) => {
    const start = await readSegmentStart(file);
    if (start.mark?.end.equals(segment.end) !== true) return;
    writeFlag(file, start, 1, true);
    segment.markSequence++;
    await syncGate.run(() => file.sync());
  }).catch(ignoreError(DiskError, undefined));
}

/**
 * Also writes a mark that seems to lack the flag, because an earlier process may have cleared it without a sync.
 * Rejects with DiskError.
 */
export async function clearSuccessorFlag({ disk, syncGate }: Ports, segment: Segment): Promise<void> {
  assert(segment.state === SegmentState.SEALED, 'only a sealed segment has a successor');
  segment.hasSuccessor = false;
  try {
    await withOpen(disk.open(segment.path, 'write'), async (file) => {
      const start = await readSegmentStart(file);
      // The first slot is durable before the second is written, so that a torn write cannot destroy both.
      for (const step of [1, 2]) {
        writeFlag(file, start, step, false);
        segment.markSequence++;
        await syncGate.run(() => file.sync());
      }
    });
  } catch (error) {
    // A trim, or an earlier attempt of this truncation, has removed the file.
    if (!(error instanceof DiskError) || error.code !== 'ENOENT') throw error;
  }
}

/**
 * Clears the flag in the newest segment of a copy if the source has rolled since its files were listed. If the source
 * lacks the successor too, the copy keeps the unknown end. Rejects with DiskError.
 */
export function clearCopiedFlag(disk: Disk, path: string, hasRolled: () => Promise<boolean>): Promise<void> {
  return withOpen(disk.open(path, 'write'), async (file) => {
    const start = await readSegmentStart(file);
    if (start.mark?.hasSuccessor !== true || !(await hasRolled())) return;
    for (const step of [1, 2]) writeFlag(file, start, step, false);
    await file.sync();
  });
}

/** Writes the stored mark again, with a sequence that is higher by `step`. A damaged mark stays as it is. */
function writeFlag(
  file: DiskFile,
  { firstIndex, mark }: SegmentStart,
  step: number,
  hasSuccessor: boolean,
): void {
  if (mark === null) return;
  const sequence = mark.sequence + step;
  const slot = Buffer.alloc(MARK_SLOT_SIZE);
  encodeMark(slot, 0, sequence, mark.end, mark.commitIndex, firstIndex, mark.tag, hasSuccessor);
  file.writeNow(slot, 0, MARK_SLOT_SIZE, MARK_POSITIONS[sequence % 2]!);
}
