// Finds the last valid batch of a segment whose end is unknown, so that accepting the loss discards no intact record.
// Without a mark, nothing proves that a batch after a gap belongs to the log. Only an operator's command relies on it,
// and a replica that lends such a batch, which must then fit exactly between the borrower's entries.
import type { Disk, DiskFile } from '../../index/disk.ts';
import { LogEnd, SEGMENT_HEAD_SIZE } from '../head.ts';
import { FileWindow, Scan, WINDOW_SIZE } from '../scan.ts';
import { BLOCK_BYTES, blockStart, isBadBlock, readAroundBadBlocks, UNREADABLE } from '../unreadable.ts';
import { nextPlausible } from '../walk.ts';

const NO_LIMIT = new LogEnd(Infinity, Infinity, Infinity, Infinity, Infinity);

/** Returns the state after the last valid batch, or `start` if none follows it. Rejects with DiskError. */
export async function lastValidEnd(
  file: DiskFile,
  start: LogEnd,
  yieldTurn: () => Promise<void>,
): Promise<LogEnd> {
  const scan = await scanFrom(file, start, yieldTurn);
  const window = new FileWindow(file, await file.size(), yieldTurn);
  let last = start.copy();
  // Headers are compared with the state before the first gap, so that a false one cannot hide the true ones.
  let beforeGap: LogEnd | null = null;
  for (;;) {
    const { position } = scan.end;
    await scan.run();
    if (scan.end.position > position) last = scan.end.copy();
    if (scan.fault === '') return last;
    if (scan.bodyOnly) {
      scan.skipBody();
      continue;
    }
    beforeGap ??= scan.end.copy();
    const next = await nextPlausible(window, scan.end.position + 1, beforeGap, NO_LIMIT);
    if (next === null) return last;
    scan.end.set(next);
  }
}

/** Returns the state before the first valid header after a segment's first one, or null. Rejects with DiskError. */
export async function firstLaterBatch(file: DiskFile, firstIndex: number): Promise<LogEnd | null> {
  const start = new LogEnd(SEGMENT_HEAD_SIZE, firstIndex - 1, 0, 0, 0);
  return nextPlausible(new FileWindow(file, await file.size(), null), SEGMENT_HEAD_SIZE + 1, start, NO_LIMIT);
}

/** Whether the valid batches after `start` end at a bad block, which may hide more. Rejects with DiskError. */
export async function endsAtBadBlock(
  file: DiskFile,
  start: LogEnd,
  yieldTurn: () => Promise<void>,
): Promise<boolean> {
  const scan = await scanFrom(file, start, yieldTurn);
  await scan.run();
  return scan.fault === UNREADABLE;
}

async function scanFrom(file: DiskFile, start: LogEnd, yieldTurn: () => Promise<void>): Promise<Scan> {
  const limit = Math.max(await file.size(), start.position);
  const checks = { bodiesFrom: 0, controlBodies: true, reportsBadBlocks: true };
  return new Scan(start.copy(), { ...checks, file, limit, visit: null, betweenReads: yieldTurn });
}

/** Overwrites the bad blocks from `position` on with zeros, and returns whether there were any. Rejects with DiskError. */
export async function clearBadBlocks(file: DiskFile, position: number): Promise<boolean> {
  const size = await file.size();
  const scratch = Buffer.allocUnsafe(WINDOW_SIZE);
  let hasCleared = false;
  for (let at = blockStart(position); at < size; at += scratch.length) {
    for (const block of (await readAroundBadBlocks(file, scratch, 0, scratch.length, at)).badBlocks) {
      await file.write(Buffer.alloc(BLOCK_BYTES), 0, BLOCK_BYTES, block);
      hasCleared = true;
    }
  }
  return hasCleared;
}

/** Overwrites the head of a segment with zeros if it is a bad block. Rejects with DiskError. */
export async function clearBadHead(disk: Disk, path: string): Promise<void> {
  const file = await disk.open(path, 'write');
  try {
    if (!(await isBadBlock(file, 0))) return;
    await file.write(Buffer.alloc(BLOCK_BYTES), 0, BLOCK_BYTES, 0);
    await file.sync();
  } finally {
    await file.close();
  }
}
