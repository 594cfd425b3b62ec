// Handles a segment file that was deleted, moved or replaced while the log had it open. Reads through the descriptor
// still succeed, but the entries would be lost when it is closed, so the log copies them back to the segment's path.
//
// Invariant: the path gets an exact and synced copy, and a file that was there instead is kept.
import {
  type Disk,
  DiskError,
  type DiskFile,
  recreateFile,
  TEMPORARY_SUFFIX,
  withOpen,
} from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { LogOptions } from '../log-options.ts';
import { WINDOW_SIZE } from '../scan.ts';
import { type Segment, SegmentState } from '../segment.ts';

/**
 * Copies `source`, the open file of `segment`, to the segment's path. No write or truncation may run meanwhile.
 * Rejects with DiskError.
 */
export async function reattachFile(
  { disk, syncGate }: LogOptions,
  segment: Segment,
  source: DiskFile,
): Promise<void> {
  assert(segment.pinned, 'a trim waits until the copy has its name');
  // A repair may use `<segment>.tmp` at the same time. The next opening removes every `*.seg.tmp`.
  const temporary = `${segment.path}.copy.seg${TEMPORARY_SUFFIX}`;
  try {
    await withOpen(recreateFile(disk, temporary), async (target) => {
      await copyBytes(source, target);
      await syncGate.run(() => target.sync());
    });
    if (await disk.exists(segment.path))
      await disk.rename(segment.path, await unusedName(disk, segment.path));
    await disk.rename(temporary, segment.path);
  } catch (error) {
    await disk.unlink(temporary).catch(ignoreError(DiskError, undefined));
    throw error;
  }
  await disk.syncDirectory(segment.directory);
  if (segment.state === SegmentState.ACTIVE) segment.replaceFile(await disk.open(segment.path, 'write'));
}

async function copyBytes(source: DiskFile, target: DiskFile): Promise<void> {
  const chunk = Buffer.allocUnsafe(WINDOW_SIZE);
  for (let position = 0; ; position += chunk.length) {
    const count = await source.read(chunk, 0, chunk.length, position);
    if (count > 0) await target.write(chunk, 0, count, position);
    if (count < chunk.length) return;
  }
}

async function unusedName(disk: Disk, path: string): Promise<string> {
  let name = `${path}.damaged`;
  for (let number = 2; await disk.exists(name); number++) name = `${path}.${number}.damaged`;
  return name;
}
