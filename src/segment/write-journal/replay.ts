// Replays the write journal into one segment. The segment's mark says which copies belong to it, so its path does
// not matter, and a copy never reaches a segment that was truncated or replaced.
//
// Invariant: a mark stops naming the journal only after all copies are synced in the segment. If a frame after
// the last copy may be missing, the mark stays, and the log's end counts as unknown. Copies that are missing before the
// last one leave ordinary damage below the new mark, but those in unreadable blocks only once their loss is accepted.
import { baseName, type Disk, type DiskFile, isIoError } from '../../index/disk.ts';
import {
  type DurableMark,
  decodeHead,
  encodeMark,
  type LogEnd,
  MARK_POSITIONS,
  MARK_SLOT_SIZE,
  SEGMENT_HEAD_SIZE,
  segmentFirstIndex,
} from '../head.ts';
import { advance, Scan } from '../scan.ts';
import { endOf, type Patch, readAroundBadBlocks, writablePart } from '../unreadable.ts';
import { type JournalContents, readWriteJournal } from './contents.ts';
import { type Copy, lastBatchIn } from './format.ts';

export interface ReplayPlan {
  readonly batches: readonly Patch[];
  /** Both slots of the mark after the replay, or null if the segment's end is unknown. */
  readonly marks: Patch | null;
}

export interface ReplayOptions {
  /** Gives up the copies in unreadable blocks. Otherwise a log that needs them waits, because a later read may succeed. */
  readonly acceptsLoss?: boolean;
}

export interface SegmentStart {
  readonly firstIndex: number;
  /** The head, or as much of it as the file has. */
  readonly bytes: Buffer;
  readonly mark: DurableMark | null;
}

/** Rejects with DiskError. */
export async function readSegmentStart(file: DiskFile): Promise<SegmentStart> {
  const firstIndex = segmentFirstIndex(baseName(file.path));
  const head = Buffer.alloc(SEGMENT_HEAD_SIZE);
  const { count: size } = await readAroundBadBlocks(file, head, 0, head.length, 0);
  return { firstIndex, bytes: head.subarray(0, size), mark: decodeHead(head, size, firstIndex).mark };
}

/** Returns null unless the mark names this journal. */
export function planReplay({ firstIndex, mark }: SegmentStart, contents: JournalContents): ReplayPlan | null {
  const { journalId } = contents;
  if (mark === null || journalId === 0 || mark.tag.journalId !== journalId) return null;
  const { member } = mark.tag;
  const copies = member === 0 ? [] : [...contents.copiesOf(member)];
  const missing = copies.filter(({ position }) => position >= mark.end.position);
  const batches = joinAdjacent(missing);
  if (member !== 0 && !contents.showsEndOf(member)) return { batches, marks: null };

  const end = mark.end.copy();
  const last = missing.at(-1);
  if (last !== undefined) {
    const at = lastBatchIn(last.bytes);
    end.position = last.position + at;
    advance(end, last.bytes, at);
  }
  // The copies of a valid journal always lie in their segment.
  if (end.index < firstIndex - 1) return { batches: [], marks: null };
  const commitIndex = Math.max(mark.commitIndex, last?.commitIndex ?? 0);
  const bytes = Buffer.alloc(2 * MARK_SLOT_SIZE);
  for (const sequence of [mark.sequence + 1, mark.sequence + 2]) {
    const at = (sequence % 2) * MARK_SLOT_SIZE;
    encodeMark(
      bytes,
      at,
      sequence,
      end,
      commitIndex,
      firstIndex,
      { journalId, member: 0 },
      mark.hasSuccessor,
    );
  }
  return { batches, marks: { position: MARK_POSITIONS[0], bytes } };
}

function joinAdjacent(copies: readonly Copy[]): Patch[] {
  const patches: Patch[] = [];
  for (let from = 0, to = 1; from < copies.length; from = to++) {
    while (to < copies.length && copies[to]!.position === endOf(copies[to - 1]!)) to++;
    const bytes = Buffer.concat(copies.slice(from, to).map((copy) => copy.bytes));
    patches.push({ position: copies[from]!.position, bytes });
  }
  return patches;
}

/**
 * Resolves with the plan that it has carried out, or with null if the segment does not name this journal. The copies
 * are written even if the file seems to have them, because the kernel does not store pages again after a failed
 * sync. For the same reason, the marks of a segment that has left the journal are written again. Can be repeated.
 * Rejects with DiskError.
 */
export async function replayInto(
  disk: Disk,
  path: string,
  contents: JournalContents,
  { acceptsLoss = false }: ReplayOptions = {},
): Promise<ReplayPlan | null> {
  const start = await withFile(await disk.open(path, 'read'), readSegmentStart);
  const plan = planReplay(start, contents);
  if (plan === null) return null;
  return withFile(await disk.open(path, 'write'), async (file) => {
    const isComplete = await writeAndSync(file, plan.batches);
    const waits = contents.isUnreadable && !acceptsLoss && (await hasGap(file, start.mark!.end, plan));
    const isMarked = isComplete && !waits && plan.marks !== null && (await writeAndSync(file, [plan.marks]));
    return isMarked ? plan : { ...plan, marks: null };
  });
}

/** Whether the segment lacks a batch between its mark and the last copy that was written into it. */
async function hasGap(file: DiskFile, markedEnd: LogEnd, { batches }: ReplayPlan): Promise<boolean> {
  const scan = new Scan(markedEnd.copy(), {
    file,
    limit: batches.at(-1)?.position ?? 0,
    bodiesFrom: 0,
    controlBodies: false,
    visit: null,
    betweenReads: null,
    reportsBadBlocks: true,
  });
  await scan.run();
  return scan.fault !== '';
}

function withFile<T>(file: DiskFile, use: (file: DiskFile) => Promise<T>): Promise<T> {
  return use(file).finally(() => file.close());
}

/** Resolves with false if a bad block has refused a part. */
async function writeAndSync(file: DiskFile, patches: readonly Patch[]): Promise<boolean> {
  const write = ({ position, bytes }: Patch): Promise<void> => file.write(bytes, 0, bytes.length, position);
  let isComplete = true;
  for (const patch of patches) {
    try {
      await write(patch);
    } catch (error) {
      const part = isIoError(error) ? await writablePart(file, patch) : patch;
      if (part.bytes.length === patch.bytes.length) throw error;
      if (part.bytes.length > 0) await write(part);
      isComplete = false;
    }
  }
  if (patches.length > 0) await file.sync();
  return isComplete;
}

/** For a segment that the replay at startup could not write, or whose log has failed since. Rejects with DiskError. */
export async function replayLate(disk: Disk, path: string): Promise<void> {
  const contents = await readWriteJournal(disk);
  if (contents !== null) await replayInto(disk, path, contents);
}
