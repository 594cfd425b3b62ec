// Finds where a disk stores the entries of a log: in its segments, and in the frames of the write journal. It follows
// docs/storage-format.md, and does not use the server's recovery.
import { crc32 } from 'node:zlib';
import { isConfigBatch } from '../../../src/replica/group/log-port.ts';
import * as batch from '../../../src/wire/batch.ts';
import { BLOCK_SIZE, type SimFileNode, type SimMedia } from '../../support/sim-media.ts';
import { copiesOf, type DurableFrame, durableBytes } from '../journal/parser.ts';

export const HEAD_SIZE = BLOCK_SIZE;
export const SLOT_SIZE = 512;
const SLOT_POSITIONS = [512, 1024];

export interface Entry {
  readonly index: number;
  readonly term: number;
  /** The checksum of its header, which covers that of its body. */
  readonly checksum: number;
  readonly firstOffset: number;
  readonly count: number;
  readonly isConfiguration: boolean;
  /** Its segment, and its range there. */
  readonly path: string;
  readonly start: number;
  readonly end: number;
  /** The frame of the write journal that has a copy of it. */
  readonly frame: DurableFrame | undefined;
}

/** A valid slot of a durable mark. */
export interface Slot {
  readonly position: number;
  readonly markedEnd: number;
  readonly isMember: boolean;
}

export interface Segment {
  readonly path: string;
  readonly firstIndex: number;
  readonly size: number;
  readonly hasValidHead: boolean;
  readonly slots: readonly Slot[];
  /** Up to the first one that is invalid. */
  readonly entries: readonly Entry[];
}

export interface Layout {
  readonly folder: string;
  readonly generations: number;
  /** Of the newest generation, oldest first. */
  readonly segments: readonly Segment[];
  readonly snapshots: readonly string[];
}

/** The layout that a power cut would leave, with the copies in `frames`. */
export function durableLayout(media: SimMedia, uid: string, frames: readonly DurableFrame[]): Layout {
  return layoutOf(media, uid, (path, file) => {
    const copies = frames.flatMap((frame) => copiesOf(file, [frame]).map((copy) => ({ ...copy, frame })));
    const size = Math.max(file.durableSize, ...copies.map(({ position, bytes }) => position + bytes.length));
    const bytes = durableBytes(file, size);
    for (const copy of copies) copy.bytes.copy(bytes, copy.position);
    const frameAt = (at: number) => copies.findLast(({ position }) => position <= at)?.frame;
    const isCopied = (at: number) => copies.some((one) => one.position <= at && at < endOf(one));
    return parseSegment(path, bytes, (at) => (isCopied(at) ? frameAt(at) : undefined));
  });
}

/** The layout that reads find now. An unreadable block counts as zeros. */
export function readableLayout(media: SimMedia, uid: string): Layout {
  return layoutOf(media, uid, (path, file) => {
    const bytes = Buffer.alloc(file.size);
    file.read(bytes, 0, bytes.length, 0);
    for (const block of file.unreadable) bytes.subarray(block * BLOCK_SIZE, (block + 1) * BLOCK_SIZE).fill(0);
    return parseSegment(path, bytes, () => undefined);
  });
}

/** The valid slots of the segment's mark, whether they are synced or not. */
export function writtenSlots(segment: SimFileNode): Slot[] {
  const head = Buffer.alloc(HEAD_SIZE);
  segment.read(head, 0, HEAD_SIZE, 0);
  return slotsOf(head);
}

/** The highest position that those slots have. */
export function writtenMarkEnd(segment: SimFileNode): number {
  return Math.max(0, ...writtenSlots(segment).map(({ markedEnd }) => markedEnd));
}

export function entriesOf({ segments }: Layout): Entry[] {
  return segments.flatMap(({ entries }) => entries);
}

function endOf({ position, bytes }: { position: number; bytes: Buffer }): number {
  return position + bytes.length;
}

function layoutOf(media: SimMedia, uid: string, parse: (path: string, file: SimFileNode) => Segment): Layout {
  const folder = `logs/${uid}`;
  const node = media.find(folder);
  const names = node?.kind === 'folder' ? [...node.entries.keys()] : [];
  const generations = names.filter((name) => /^\d{8}$/.test(name)).sort();
  const files = media.files().filter(([path]) => path.startsWith(`${folder}/${generations.at(-1)}/`));
  return {
    folder,
    generations: generations.length,
    segments: files.filter(([path]) => path.endsWith('.seg')).map(([path, file]) => parse(path, file)),
    snapshots: files.map(([path]) => path).filter((path) => /\/snapshot-\d{20}$/.test(path)),
  };
}

function parseSegment(
  path: string,
  bytes: Buffer,
  frameAt: (at: number) => DurableFrame | undefined,
): Segment {
  const firstIndex = Number(path.slice(-24, -4));
  const uid = Buffer.from(path.split('/')[1]!, 'hex');
  const entries: Entry[] = [];
  for (let start = HEAD_SIZE; start < bytes.length;) {
    const end = batch.batchEnd(bytes, start, bytes.length);
    if (end < 0 || batch.checkBatch(bytes, start, end) !== 0) break;
    const index = batch.batchIndex(bytes, start);
    if (index !== firstIndex + entries.length) break;
    entries.push({
      index,
      term: batch.batchTerm(bytes, start),
      checksum: bytes.readUInt32BE(start + batch.AT_HEADER_CRC),
      firstOffset: batch.baseOffset(bytes, start),
      count: batch.batchCount(bytes, start),
      isConfiguration: isConfigBatch(bytes, start, uid),
      path,
      start,
      end,
      frame: frameAt(start),
    });
    start = end;
  }
  return {
    path,
    firstIndex,
    size: bytes.length,
    hasValidHead: hasValidHead(bytes),
    slots: slotsOf(bytes),
    entries,
  };
}

function hasValidHead(bytes: Buffer): boolean {
  if (bytes.length < HEAD_SIZE || bytes.toString('latin1', 0, 4) !== 'SLSG') return false;
  const rest = Buffer.alloc(4);
  rest.writeUInt32BE(crc32(bytes.subarray(1536, HEAD_SIZE)));
  return bytes.readUInt32BE(4) === crc32(rest, crc32(bytes.subarray(8, 512)));
}

function slotsOf(bytes: Buffer): Slot[] {
  return SLOT_POSITIONS.flatMap((position) => {
    const slot = bytes.subarray(position, position + SLOT_SIZE);
    if (slot.length < SLOT_SIZE || slot.toString('latin1', 0, 4) !== 'SLMK') return [];
    if (slot.readUInt32BE(4) !== crc32(slot.subarray(8))) return [];
    return {
      position,
      markedEnd: Number(slot.readBigUInt64BE(16)),
      isMember: slot.readBigUInt64BE(80) !== 0n,
    };
  });
}
