// Decides whether the write journal ends after its last valid frame. The next frame would begin after that one, or at
// the start of a file without frames. A frame is written only after the previous one was synced, so that place decides:
//
//   what is there                              with the pattern          with zeros (below active version 8)
//   unused space                               the end                   the end
//   the head of an earlier frame               the end: a partial wipe   the end
//   a new head, and pattern inside its frame   the end: a torn write     –
//   a new head, and no pattern in its frame    damage                    the end, unless it has a bad block
//   anything else                              damage                    the end, unless it is a bad block
//
// Invariant: a torn write leaves each sector with the pattern or with new data, so it never counts as damage.
import { touchesBlock } from '../unreadable.ts';
import { decodeFrameHead, fillerOf, headerSize, type Layout, roundUpToPage } from './format.ts';

const SECTOR_SIZE = 512;

export interface FileImage {
  readonly bytes: Buffer;
  /** The positions of unreadable blocks, whose bytes are zeros. */
  readonly badBlocks: readonly number[];
}

export interface StoredFrame {
  readonly number: number;
  /** Its position in its file. */
  readonly at: number;
  readonly bytes: Buffer;
}

/** Whether the file, whose valid frames are `frames`, may have had a complete frame with the number `nextFrame`. */
export function mayHideFrame(
  { bytes, badBlocks }: FileImage,
  frames: readonly StoredFrame[],
  layout: Layout,
  nextFrame: number,
): boolean {
  const last = frames.at(-1);
  // A file with older frames has not been wiped, so it cannot have become active again.
  if (last !== undefined && last.number !== nextFrame - 1) return false;
  const at = last === undefined ? headerSize(layout) : last.at + roundUpToPage(last.bytes.length);
  if (at >= bytes.length) return false;
  const head = decodeFrameHead(bytes, at, layout);
  if (head !== null && head.number < nextFrame) return false;
  const end = at + (head === null ? SECTOR_SIZE : roundUpToPage(head.size));
  if (!layout.isPatterned) return touchesBlock(badBlocks, at, end);
  return !bytes.subarray(at, end).includes(fillerOf(layout));
}
