// The bytes of the write journal (docs/storage-format.md §12). A file has a header and then frames, each of
// which begins at a multiple of 4 KiB, so that writing one never touches the page of an earlier one.
//
//   header slot   0 u32 magic "SLJP"   4 u32 crc (bytes 8..511)   8 u64 journal id   16 u64 settled frame
//                24 u64 file size   32..511 zero                  at the start of pages 0 and 1
//   frame         0 u32 crc (bytes 8..27)   4 u32 crc (from byte 8 to its size)   8 u64 journal id   16 u64 number
//                24 u32 size   28 copies
//   copy          0 u64 member   8 u64 commit index   16 u32 position in the segment   20 u32 size   24 batches
//
// Unused space holds a pattern that depends on the journal id. Below active version 8 it holds zeros, the slots have the
// magic "SLJH" and are in sectors 0 and 1 of a single page, and a frame begins with the magic "SLJF".
//
// Invariant: the decoders accept any bytes. The journal id is random and never leaves the disk, so a record cannot
// imitate a frame or the pattern.
import { BatchFault, batchSize, checkHeader } from '../../wire/batch.ts';
import { readU32, readU64, writeU32, writeU64 } from '../../wire/bytes.ts';
import { crc32 } from '../../wire/checksum.ts';
import { U64_MAX } from '../../wire/limits.ts';
import { SEGMENT_HEAD_SIZE } from '../head.ts';

export const WRITE_JOURNAL_PATHS: readonly string[] = ['write-journal.a', 'write-journal.b'];
export const FILE_BYTES_MAX = 16 * 1024 * 1024;
export const PAGE_SIZE = 4096;
export const HEADER_SIZE_MAX = 2 * PAGE_SIZE;
export const FRAME_HEAD_SIZE = 28;
export const COPY_HEAD_SIZE = 24;

const HEADER_MAGIC = 0x534c_4a50;
const ZEROED_HEADER_MAGIC = 0x534c_4a48;
const ZEROED_FRAME_MAGIC = 0x534c_4a46;
const SLOT_SIZE = 512;
const AT_CRC = 4;
const AT_JOURNAL_ID = 8;
const AT_NUMBER = 16;
const AT_SIZE = 24;
const COPY_AT_COMMIT_INDEX = 8;
const COPY_AT_POSITION = 16;
const COPY_AT_SIZE = 20;

/** What both files of one journal have in common. */
export interface Layout {
  readonly journalId: number;
  /** Whether unused space holds the pattern, and not zeros. */
  readonly isPatterned: boolean;
}

export interface Header extends Layout {
  /** The segments have synced the copies of all frames up to this number. */
  readonly settledFrame: number;
  readonly fileBytes: number;
}

export interface Frame {
  readonly number: number;
  readonly size: number;
}

/** The copy of one write group. */
export interface Copy {
  readonly member: number;
  readonly commitIndex: number;
  readonly position: number;
  readonly bytes: Buffer;
}

export function roundUpToPage(size: number): number {
  return Math.ceil(size / PAGE_SIZE) * PAGE_SIZE;
}

/** Where the first frame begins. */
export function headerSize({ isPatterned }: Layout): number {
  return isPatterned ? HEADER_SIZE_MAX : PAGE_SIZE;
}

/** The 8 bytes that repeat in unused space. No byte of the pattern is zero. */
export function fillerOf({ journalId, isPatterned }: Layout): Buffer {
  const filler = Buffer.alloc(8);
  if (!isPatterned) return filler;
  writeU64(filler, 0, journalId);
  return Buffer.from(filler.map((byte) => byte ^ 0xa5 || 0x5a));
}

/** Returns both slots. They are equal, so that damage to one loses nothing. */
export function encodeHeader({ journalId, isPatterned, settledFrame, fileBytes }: Header): Buffer {
  const slot = Buffer.alloc(isPatterned ? PAGE_SIZE : SLOT_SIZE);
  writeU32(slot, 0, isPatterned ? HEADER_MAGIC : ZEROED_HEADER_MAGIC);
  writeU64(slot, AT_JOURNAL_ID, journalId);
  writeU64(slot, AT_NUMBER, settledFrame);
  writeU64(slot, AT_SIZE, fileBytes);
  writeU32(slot, AT_CRC, crc32(slot, AT_JOURNAL_ID, SLOT_SIZE));
  return Buffer.concat([slot, slot]);
}

/** Returns the newer valid slot, or null if there is none. */
export function decodeHeader(bytes: Buffer): Header | null {
  const [a, b] = [decodeSlot(bytes, 0), decodeSlot(bytes, SLOT_SIZE) ?? decodeSlot(bytes, PAGE_SIZE)];
  if (a === null || b === null) return a ?? b;
  return a.settledFrame > b.settledFrame ? a : b;
}

function decodeSlot(bytes: Buffer, at: number): Header | null {
  if (at + SLOT_SIZE > bytes.length) return null;
  const isPatterned = readU32(bytes, at) === HEADER_MAGIC;
  if (!isPatterned && readU32(bytes, at) !== ZEROED_HEADER_MAGIC) return null;
  if (readU32(bytes, at + AT_CRC) !== crc32(bytes, at + AT_JOURNAL_ID, at + SLOT_SIZE)) return null;
  const journalId = readU64(bytes, at + AT_JOURNAL_ID);
  const settledFrame = readU64(bytes, at + AT_NUMBER);
  const fileBytes = readU64(bytes, at + AT_SIZE);
  const isValid = journalId > 0 && [journalId, settledFrame, fileBytes].every(isInRange);
  return isValid ? { journalId, isPatterned, settledFrame, fileBytes } : null;
}

/** Writes the head of a copy. The caller puts `size` bytes of batches after it. */
export function encodeCopyHead(
  frame: Buffer,
  at: number,
  member: number,
  commitIndex: number,
  position: number,
  size: number,
): void {
  writeU64(frame, at, member);
  writeU64(frame, at + COPY_AT_COMMIT_INDEX, commitIndex);
  writeU32(frame, at + COPY_AT_POSITION, position);
  writeU32(frame, at + COPY_AT_SIZE, size);
}

/** Completes a frame whose copies end at `size`, and pads it with zeros. Returns the padded size. */
export function sealFrame(frame: Buffer, size: number, layout: Layout, number: number): number {
  writeU64(frame, AT_JOURNAL_ID, layout.journalId);
  writeU64(frame, AT_NUMBER, number);
  writeU32(frame, AT_SIZE, size);
  writeU32(frame, 0, frameCheck(frame, 0, layout));
  writeU32(frame, AT_CRC, crc32(frame, AT_JOURNAL_ID, size));
  const paddedSize = roundUpToPage(size);
  frame.fill(0, size, paddedSize);
  return paddedSize;
}

/** The first 4 bytes of a frame. With a corrupt size, a complete frame could otherwise pass for a torn one. */
function frameCheck(bytes: Buffer, at: number, { isPatterned }: Layout): number {
  return isPatterned ? crc32(bytes, at + AT_JOURNAL_ID, at + FRAME_HEAD_SIZE) : ZEROED_FRAME_MAGIC;
}

/** Returns what the head at `at` declares, or null unless it is the head of a frame of that journal. */
export function decodeFrameHead(bytes: Buffer, at: number, layout: Layout): Frame | null {
  if (at + FRAME_HEAD_SIZE > bytes.length || readU64(bytes, at + AT_JOURNAL_ID) !== layout.journalId)
    return null;
  if (readU32(bytes, at) !== frameCheck(bytes, at, layout)) return null;
  const size = readU32(bytes, at + AT_SIZE);
  const number = readU64(bytes, at + AT_NUMBER);
  return size >= FRAME_HEAD_SIZE && at + size <= bytes.length && isInRange(number) ? { number, size } : null;
}

/** Returns the frame at `at`, or null unless it is a valid frame of that journal. */
export function decodeFrame(bytes: Buffer, at: number, layout: Layout): Frame | null {
  const frame = decodeFrameHead(bytes, at, layout);
  if (frame === null) return null;
  if (readU32(bytes, at + AT_CRC) !== crc32(bytes, at + AT_JOURNAL_ID, at + frame.size)) return null;
  return hasValidCopies(bytes.subarray(at, at + frame.size)) ? frame : null;
}

function hasValidCopies(frame: Buffer): boolean {
  for (let at = FRAME_HEAD_SIZE; at < frame.length; at = endOfCopy(frame, at)) {
    if (at + COPY_HEAD_SIZE > frame.length || endOfCopy(frame, at) > frame.length) return false;
    const { member, commitIndex, position, bytes } = decodeCopy(frame, at);
    if (!isInRange(member) || !isInRange(commitIndex) || position < SEGMENT_HEAD_SIZE) return false;
    if (lastBatchIn(bytes) < 0) return false;
  }
  return true;
}

/** For a copy of a valid frame. */
export function decodeCopy(frame: Buffer, at: number): Copy {
  return {
    member: readU64(frame, at),
    commitIndex: readU64(frame, at + COPY_AT_COMMIT_INDEX),
    position: readU32(frame, at + COPY_AT_POSITION),
    bytes: frame.subarray(at + COPY_HEAD_SIZE, endOfCopy(frame, at)),
  };
}

export function endOfCopy(frame: Buffer, at: number): number {
  return at + COPY_HEAD_SIZE + readU32(frame, at + COPY_AT_SIZE);
}

/** Returns where the last batch begins, or -1 unless `bytes` consists of whole batches. */
export function lastBatchIn(bytes: Buffer): number {
  for (let at = 0; checkHeader(bytes, at, bytes.length) === BatchFault.OK; at += batchSize(bytes, at)) {
    const end = at + batchSize(bytes, at);
    if (end >= bytes.length) return end === bytes.length ? at : -1;
  }
  return -1;
}

function isInRange(value: number): boolean {
  return value >= 0 && value <= U64_MAX;
}
