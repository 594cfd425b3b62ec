// Rewrites the damaged head of a segment, with one write of the whole block, which also replaces an unreadable block.
//
// Invariant: a head is written only if all its fields and its mark are known exactly. A torn write leaves each sector
// as it was or correct, so it cannot add damage.
import { type Disk, isUnreadable } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import type { DamageRange } from '../damage.ts';
import {
  encodeHead,
  encodeMark,
  endBefore,
  MARK_POSITIONS,
  relabelHead,
  SEGMENT_HEAD_SIZE,
  showsEnd,
} from '../head.ts';
import type { LogOptions } from '../log-options.ts';
import { Scan } from '../scan.ts';
import type { Segment } from '../segment.ts';
import { listSegments, type ReadSegment, readHeads } from './heads-read.ts';

type LogFolder = Pick<LogOptions, 'disk' | 'directory' | 'logUid' | 'yieldTurn'>;

const MAGIC_SIZE = 4;
const LOG_UID_RANGE = [16, 32] as const;

/** Whether the range is in the head of a segment file, which includes the mark. */
export function isHeadDamage({ position }: DamageRange): boolean {
  return position < SEGMENT_HEAD_SIZE;
}

/** Encodes the head of `segment`, with `synced` as the next two marks. The caller must write it in the same turn. */
export function nextHead(segment: Segment, logUid: Buffer, commitIndex: number): Buffer {
  const { firstIndex, firstOffset, termBefore, appendTimeBefore, synced, tag, hasSuccessor } = segment;
  assert(synced.index <= segment.end.index, 'a mark never names what is not written');
  const bytes = encodeHead({ logUid, firstIndex, firstOffset, termBefore, appendTimeBefore });
  for (const sequence of [segment.markSequence + 1, segment.markSequence + 2]) {
    encodeMark(
      bytes,
      MARK_POSITIONS[sequence % 2]!,
      sequence,
      synced,
      commitIndex,
      firstIndex,
      tag,
      hasSuccessor,
    );
  }
  return bytes;
}

/**
 * Rewrites the damaged heads of a closed log that its other heads and its batches determine. Calls `onRewritten` for
 * each of them. Rejects with DiskError and DamageError.
 */
export async function rewriteKnownHeads(
  folder: LogFolder,
  onRewritten: (damage: DamageRange) => void,
): Promise<void> {
  const { disk, directory, logUid } = folder;
  const firstIndexes = listSegments(await disk.list(directory));
  const rewritten = new Set<string>();
  // A rewritten mark determines the next head, so the heads are read again until nothing changes.
  for (let count = -1; count < rewritten.size;) {
    count = rewritten.size;
    const damage: DamageRange[] = [];
    const heads = await readHeads(disk, directory, logUid, firstIndexes, (range) => damage.push(range));
    for (const [i, head] of heads.entries()) {
      const range = damage.find((one) => one.file === head.segment.path && isHeadDamage(one));
      if (range === undefined || rewritten.has(range.file)) continue;
      if (!(await rewriteIfKnown(folder, head, heads[i + 1]?.segment.firstIndex ?? null))) continue;
      rewritten.add(range.file);
      onRewritten(range);
    }
  }
}

/** `nextIndex` is the first index of the next segment, or null for the newest segment. */
async function rewriteIfKnown(
  folder: LogFolder,
  { segment, decoded: { head, mark }, headKnown }: ReadSegment,
  nextIndex: number | null,
): Promise<boolean> {
  if (head === null && (!headKnown || (await hasOtherFormat(folder.disk, segment.path)))) return false;
  const isMarkExact = nextIndex === null ? showsEnd(mark) : mark?.end.index === nextIndex - 1;
  if (!isMarkExact && nextIndex === null) return false;
  const file = await folder.disk.open(segment.path, 'write');
  try {
    if (!isMarkExact) {
      // The next head alone is no proof, because a segment file between the two may be missing.
      const limit = await file.size();
      const options = { file, limit, bodiesFrom: Infinity, controlBodies: false, visit: null };
      const betweenReads = folder.yieldTurn ?? null;
      const scan = new Scan(endBefore(segment), { ...options, betweenReads, reportsBadBlocks: true });
      await scan.run();
      if (scan.end.position !== limit || scan.end.index + 1 !== nextIndex) return false;
      segment.end.set(scan.end);
      segment.synced.set(scan.end);
      segment.leaveJournal();
    }
    await file.write(nextHead(segment, folder.logUid, mark?.commitIndex ?? 0), 0, SEGMENT_HEAD_SIZE, 0);
    await file.sync();
    return true;
  } finally {
    await file.close();
  }
}

/** Reads a head. An unreadable one is returned as an empty buffer. Rejects with other errors of the disk. */
export async function readHeadBlock(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = Buffer.alloc(SEGMENT_HEAD_SIZE);
    return bytes.subarray(0, await file.read(bytes, 0, SEGMENT_HEAD_SIZE, 0));
  } catch (error) {
    if (isUnreadable(error)) return Buffer.alloc(0);
    throw error;
  } finally {
    await file.close();
  }
}

/** Whether an invalid head has the right magic and checksum. It was then written that way, as by a newer release. */
async function hasOtherFormat(disk: Disk, path: string): Promise<boolean> {
  const stored = await readHeadBlock(disk, path);
  if (stored.length < SEGMENT_HEAD_SIZE) return false;
  const expected = Buffer.from(stored);
  relabelHead(expected, stored.subarray(...LOG_UID_RANGE));
  return stored.toString('latin1', 0, MAGIC_SIZE) === 'SLSG' && expected.equals(stored);
}
