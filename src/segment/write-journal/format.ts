// The bytes of the write journal (docs/storage-format.md §12). A file has a 4 KiB header and then frames, each of
// which begins at a multiple of 4 KiB, so that writing one never touches the page of an earlier one.
//
//   header slot   0 u32 magic "SLJH"   4 u32 crc (bytes 8..511)   8 u64 journal id   16 u64 settled frame
//                24 u64 file size   32..511 zero                  in sectors 0 and 1
//   frame         0 u32 magic "SLJF"   4 u32 crc (from byte 8 to its size)   8 u64 journal id   16 u64 number
//                24 u32 size   28 copies
//   copy          0 u64 member   8 u64 commit index   16 u32 position in the segment   20 u32 size   24 batches
//
// Invariant: the decoders accept any bytes. The journal id is random and never leaves the disk, so a record cannot
// imitate a frame.
import { BatchFault, batchSize, checkHeader } from '../../wire/batch.ts';
import { readU32, readU64, writeU32, writeU64 } from '../../wire/bytes.ts';
import { crc32 } from '../../wire/checksum.ts';
import { U64_MAX } from '../../wire/limits.ts';
import { SEGMENT_HEAD_SIZE } from '../head.ts';

export const WRITE_JOURNAL_PATHS: readonly string[] = ['write-journal.a', 'write-journal.b'];
export const FILE_BYTES_MAX = 16 * 1024 * 1024;
export const PAGE_SIZE = 4096;
export const HEADER_SIZE = PAGE_SIZE;
export const FRAME_HEAD_SIZE = 28;
export const COPY_HEAD_SIZE = 24;

const HEADER_MAGIC = 0x534c_4a48;
const FRAME_MAGIC = 0x534c_4a46;
const SLOT_SIZE = 512;
const AT_CRC = 4;
const AT_JOURNAL_ID = 8;
const AT_NUMBER = 16;
const AT_SIZE = 24;
const COPY_AT_COMMIT_INDEX = 8;
const COPY_AT_POSITION = 16;
const COPY_AT_SIZE = 20;

export interface Header {
  readonly journalId: number;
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

/** Returns both slots. They are equal, so that damage to one loses nothing. */
export function encodeHeader({ journalId, settledFrame, fileBytes }: Header): Buffer {
  const slot = Buffer.alloc(SLOT_SIZE);
  writeU32(slot, 0, HEADER_MAGIC);
  writeU64(slot, AT_JOURNAL_ID, journalId);
  writeU64(slot, AT_NUMBER, settledFrame);
  writeU64(slot, AT_SIZE, fileBytes);
  writeU32(slot, AT_CRC, crc32(slot, AT_JOURNAL_ID, SLOT_SIZE));
  return Buffer.concat([slot, slot]);
}

/** Returns the newer valid slot, or null if there is none. */
export function decodeHeader(bytes: Buffer): Header | null {
  const [a, b] = [decodeSlot(bytes, 0), decodeSlot(bytes, SLOT_SIZE)];
  if (a === null || b === null) return a ?? b;
  return a.settledFrame > b.settledFrame ? a : b;
}

function decodeSlot(bytes: Buffer, at: number): Header | null {
  if (at + SLOT_SIZE > bytes.length || readU32(bytes, at) !== HEADER_MAGIC) return null;
  if (readU32(bytes, at + AT_CRC) !== crc32(bytes, at + AT_JOURNAL_ID, at + SLOT_SIZE)) return null;
  const journalId = readU64(bytes, at + AT_JOURNAL_ID);
  const settledFrame = readU64(bytes, at + AT_NUMBER);
  const fileBytes = readU64(bytes, at + AT_SIZE);
  const isValid = journalId > 0 && [journalId, settledFrame, fileBytes].every(isInRange);
  return isValid ? { journalId, settledFrame, fileBytes } : null;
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
export function sealFrame(frame: Buffer, size: number, journalId: number, number: number): number {
  writeU32(frame, 0, FRAME_MAGIC);
  writeU64(frame, AT_JOURNAL_ID, journalId);
  writeU64(frame, AT_NUMBER, number);
  writeU32(frame, AT_SIZE, size);
  writeU32(frame, AT_CRC, crc32(frame, AT_JOURNAL_ID, size));
  const paddedSize = roundUpToPage(size);
  frame.fill(0, size, paddedSize);
  return paddedSize;
}

/** Returns the frame at `at`, or null unless it is a valid frame of that journal. */
export function decodeFrame(bytes: Buffer, at: number, journalId: number): Frame | null {
  if (at + FRAME_HEAD_SIZE > bytes.length || readU32(bytes, at) !== FRAME_MAGIC) return null;
  if (readU64(bytes, at + AT_JOURNAL_ID) !== journalId) return null;
  const size = readU32(bytes, at + AT_SIZE);
  const number = readU64(bytes, at + AT_NUMBER);
  if (size < FRAME_HEAD_SIZE || at + size > bytes.length || !isInRange(number)) return null;
  if (readU32(bytes, at + AT_CRC) !== crc32(bytes, at + AT_JOURNAL_ID, at + size)) return null;
  return hasValidCopies(bytes.subarray(at, at + size)) ? { number, size } : null;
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
