// Reads and writes files that may have unreadable blocks. Drives report a bad sector as EIO, and file systems with
// checksums do the same for a flipped bit. Such a block becomes good again only when all of it is overwritten.
//
// Invariant: a block counts as bad only if it fails repeatedly while another block of its file can be read. A volume
// that fails as a whole therefore causes a DiskError, and no report of damage.
import { type DiskFile, isIoError } from '../index/disk.ts';

export const BLOCK_BYTES = 4096;
/** The `reason` of damage that a bad block causes. */
export const UNREADABLE = 'the disk cannot read a block (EIO)';

const NO_BLOCKS: readonly number[] = [];

export interface BlockRead {
  /** The number of bytes, including those of bad blocks. It is less than requested only at the end of the file. */
  readonly count: number;
  /** The positions of the bad blocks, in order. Their bytes in the target are zeros, and must not be trusted. */
  readonly badBlocks: readonly number[];
}

export function blockStart(position: number): number {
  return position - (position % BLOCK_BYTES);
}

export function blockEnd(position: number): number {
  return blockStart(position + BLOCK_BYTES - 1);
}

/** Whether the bytes [from, to) touch one of the blocks. */
export function touchesBlock(blocks: readonly number[], from: number, to: number): boolean {
  return blocks.length > 0 && blocks.some((block) => block < to && from < block + BLOCK_BYTES);
}

/** Like `file.read`, but tries each block twice more after EIO. Rejects with DiskError. */
export async function readAroundBadBlocks(
  file: DiskFile,
  target: Buffer,
  offset: number,
  length: number,
  position: number,
): Promise<BlockRead> {
  try {
    return { count: await file.read(target, offset, length, position), badBlocks: NO_BLOCKS };
  } catch (error) {
    if (!isIoError(error)) throw error;
    const size = await file.size();
    const end = Math.max(position, Math.min(position + length, size));
    const badBlocks: number[] = [];
    for (let from = position, to = 0; from < end; from = to) {
      to = Math.min(end, blockStart(from) + BLOCK_BYTES);
      const part = target.subarray(offset + from - position, offset + to - position);
      if ((await tryRead(file, part, from)) || (await tryRead(file, part, from))) continue;
      if (!(await hasReadableBlock(file, size, blockStart(from)))) throw error;
      part.fill(0);
      badBlocks.push(blockStart(from));
    }
    return { count: end - position, badBlocks };
  }
}

/** Whether the block with the byte at `position` is bad, even if the file ends before that byte. Rejects with DiskError. */
export async function isBadBlock(file: DiskFile, position: number): Promise<boolean> {
  return (await readAroundBadBlocks(file, Buffer.alloc(1), 0, 1, blockStart(position))).badBlocks.length > 0;
}

async function tryRead(file: DiskFile, target: Buffer, position: number): Promise<boolean> {
  try {
    target.fill(0, await file.read(target, 0, target.length, position));
    return true;
  } catch (error) {
    if (!isIoError(error)) throw error;
    return false;
  }
}

/** Tries the ends and the middle of the file, and the neighbors of the block that has failed. */
async function hasReadableBlock(file: DiskFile, size: number, failed: number): Promise<boolean> {
  const places = [0, size - 1, Math.floor(size / 2), failed - BLOCK_BYTES, failed + BLOCK_BYTES];
  for (const block of new Set(places.filter((place) => place >= 0 && place < size).map(blockStart))) {
    if (block !== failed && (await tryRead(file, Buffer.alloc(1), block))) return true;
  }
  return false;
}

/** Bytes that belong at a position of a file. */
export interface Patch {
  readonly position: number;
  readonly bytes: Buffer;
}

export function endOf({ position, bytes }: Patch): number {
  return position + bytes.length;
}

/** Returns the patch without the bad blocks that it covers only in part, and cannot write. Rejects with DiskError. */
export async function writablePart(file: DiskFile, patch: Patch): Promise<Patch> {
  let from = patch.position;
  let to = endOf(patch);
  if (from !== blockStart(from) && (await isBadBlock(file, from))) from = blockEnd(from);
  if (to !== blockStart(to) && (await isBadBlock(file, to - 1))) to = blockStart(to);
  const size = Math.max(0, to - from);
  return { position: from, bytes: patch.bytes.subarray(from - patch.position).subarray(0, size) };
}
