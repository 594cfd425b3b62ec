// Reads the write journal and a segment's mark as a power cut would leave them. It follows docs/storage-format.md, and
// shares no code with the server's parser.
import { crc32 } from 'node:zlib';
import type { SimFileNode, SimMedia } from '../../support/sim-media.ts';

export const JOURNAL_FILES = ['write-journal.a', 'write-journal.b'];
export const PAGE = 4096;

export interface DurableFrame {
  readonly path: string;
  readonly at: number;
  readonly number: number;
  readonly journalId: bigint;
  readonly bytes: Buffer;
}

export function durableBytes(file: SimFileNode, size = file.durableSize): Buffer {
  const bytes = Buffer.alloc(size);
  file.readDurable(bytes, 0, size, 0);
  return bytes;
}

/** The sectors at these positions that have the magic and a valid checksum. */
function validSlots(bytes: Buffer, positions: readonly number[], magic: string): Buffer[] {
  return positions
    .map((at) => bytes.subarray(at, at + 512))
    .filter((slot) => slot.length === 512 && slot.toString('latin1', 0, 4) === magic)
    .filter((slot) => slot.readUInt32BE(4) === crc32(slot.subarray(8)));
}

/** The frames that a replay would use: those after the settled one, up to the first that is missing. */
export function durableFrames(media: SimMedia): DurableFrame[] {
  const frames: DurableFrame[] = [];
  let settled = 0;
  for (const path of JOURNAL_FILES) {
    const file = media.file(path);
    if (file === null) return [];
    const bytes = durableBytes(file);
    const patterned = validSlots(bytes, [0, PAGE], 'SLJP');
    const headers = patterned.length > 0 ? patterned : validSlots(bytes, [0, 512], 'SLJH');
    if (headers.length === 0) return [];
    settled = Math.max(settled, ...headers.map((slot) => Number(slot.readBigUInt64BE(16))));
    for (let at = PAGE; at + PAGE <= bytes.length; at += PAGE) {
      const hasHead =
        patterned.length > 0
          ? bytes.readUInt32BE(at) === crc32(bytes.subarray(at + 8, at + 28))
          : bytes.toString('latin1', at, at + 4) === 'SLJF';
      if (!hasHead) continue;
      const frame = bytes.subarray(at, at + Math.max(28, bytes.readUInt32BE(at + 24)));
      if (frame.readUInt32BE(4) !== crc32(frame.subarray(8))) continue;
      const number = Number(frame.readBigUInt64BE(16));
      frames.push({ path, at, number, journalId: frame.readBigUInt64BE(8), bytes: frame });
    }
  }
  return frames
    .filter(({ number }) => number > settled)
    .sort((a, b) => a.number - b.number)
    .filter(({ number }, i) => number === settled + 1 + i);
}

export interface DurableCopy {
  readonly position: number;
  readonly bytes: Buffer;
}

/** The newer valid slot of a segment's mark. */
function markOf(segment: SimFileNode): Buffer | undefined {
  const slots = validSlots(durableBytes(segment, 1536), [512, 1024], 'SLMK');
  return slots.sort((a, b) => Number(b.readBigUInt64BE(8) - a.readBigUInt64BE(8)))[0];
}

/** The position up to which the mark says that a segment is synced. */
export function markedEnd(segment: SimFileNode): number {
  return Number(markOf(segment)?.readBigUInt64BE(16) ?? 0);
}

/** The copies in `frames` that the segment's mark claims. */
export function copiesOf(segment: SimFileNode, frames: readonly DurableFrame[]): DurableCopy[] {
  const mark = markOf(segment);
  const copies: DurableCopy[] = [];
  for (const { journalId, bytes } of frames) {
    if (journalId !== mark?.readBigUInt64BE(72)) continue;
    for (let at = 28, end = 0; at < bytes.length; at = end) {
      end = at + 24 + bytes.readUInt32BE(at + 20);
      if (bytes.readBigUInt64BE(at) !== mark.readBigUInt64BE(80)) continue;
      copies.push({ position: bytes.readUInt32BE(at + 16), bytes: bytes.subarray(at + 24, end) });
    }
  }
  return copies;
}

/** The bytes from `at` in a segment to the end of the copy that has them, or null if no durable copy does. */
export function journaledAt(media: SimMedia, segment: SimFileNode, at: number): Buffer | null {
  const frames = durableFrames(media);
  if (frames.length === 0) return null;
  const copy = copiesOf(segment, frames).find(
    ({ position, bytes }) => position <= at && at < position + bytes.length,
  );
  return copy?.bytes.subarray(at - copy.position) ?? null;
}
