// The 4 KiB head of a segment file, and the names of the files of a log (docs/storage-format.md §2). The fixed part
// describes the log *before* the segment, so that the first batch can be checked like any other. It never changes
// after the file got its name, except when a whole log gets a new log_uid.
//
//   sector 0   0 u32 magic "SLSG"   4 u32 crc (see headCrc)   8 u16 version 1   10 u16 0
//             12 u32 head size 4096   16 id16 log_uid   32 u64 first_index   40 u64 first_offset
//             48 u64 term_before   56 u64 append_time_before   64..511 zero
//   sectors 1, 2   the two slots of the durable mark          sectors 3..7   zero
//
// The durable mark says up to where the file was synced. Each slot has a sector of its own, so that a torn write
// can destroy only one of them.
//
//   slot   0 u32 magic "SLMK"   4 u32 crc (bytes 8..511)   8 u64 sequence   16 u64 durable_end (position)
//         24 u64 index  32 u64 term  40 u64 next_offset  48 u64 append_time   of the batch that ends there
//         56 u64 commit_index   64 u64 first_index of the segment
//         72 u64 journal id   80 u64 member number (see JournalTag)
//         88 u8 1 if a successor exists (successor-flag.ts)   89..511 zero
//
// Invariants: uid and checksum lie in one sector, so a new uid is written whole or not at all; a slot is written
// only after a sync covered `durable_end`; the valid slot with the higher sequence counts; two bad slots are
// damage with an unknown end, never an empty log.
import { assert } from '../wire/assert.ts';
import { readU16, readU32, readU64, writeU16, writeU32, writeU64 } from '../wire/bytes.ts';
import { crc32 } from '../wire/checksum.ts';
import { BATCH_HEADER_SIZE, ID_SIZE, U64_MAX } from '../wire/limits.ts';

/** "SLMK" as a u32. */
const MARK_MAGIC = 0x534c_4d4b;
/** Bytes of a segment's head; batches begin right after it. */
export const SEGMENT_HEAD_SIZE = 4096;
/** Bytes of a slot: the unit that a disk writes whole or not at all. */
export const MARK_SLOT_SIZE = 512;
/** Where the two slots lie in the segment file; slot = sequence modulo 2. */
export const MARK_POSITIONS: readonly [number, number] = [512, 1024];

const MARK_AT_CRC = 4;
const AT_SEQUENCE = 8;
const AT_DURABLE_END = 16;
const AT_INDEX = 24;
const AT_TERM = 32;
const AT_NEXT_OFFSET = 40;
const AT_APPEND_TIME = 48;
const AT_COMMIT_INDEX = 56;
const MARK_AT_FIRST_INDEX = 64;
const AT_JOURNAL_ID = 72;
const AT_MEMBER = 80;
const AT_HAS_SUCCESSOR = 88;

/**
 * The state of a log after one batch: what the next batch must continue. `position` is the byte in the
 * segment file right after it. Mutable, because the hot path reuses one.
 */
export class LogEnd {
  position: number;
  index: number;
  term: number;
  nextOffset: number;
  appendTime: number;

  constructor(position: number, index: number, term: number, nextOffset: number, appendTime: number) {
    this.position = position;
    this.index = index;
    this.term = term;
    this.nextOffset = nextOffset;
    this.appendTime = appendTime;
  }

  set(other: LogEnd): void {
    this.position = other.position;
    this.index = other.index;
    this.term = other.term;
    this.nextOffset = other.nextOffset;
    this.appendTime = other.appendTime;
  }

  copy(): LogEnd {
    return new LogEnd(this.position, this.index, this.term, this.nextOffset, this.appendTime);
  }

  /** Whether both name the same batch at the same place. */
  equals(other: LogEnd): boolean {
    return (
      this.position === other.position && this.index === other.index && this.term === other.term &&
      this.nextOffset === other.nextOffset && this.appendTime === other.appendTime
    );
  }
}

/** What a mark says about the write journal. */
export interface JournalTag {
  /** The last journal that the segment has joined, or 0. */
  readonly journalId: number;
  /** Unless this is 0, the journal may have acknowledged batches that the segment lacks, under this number. */
  readonly member: number;
}

export const NO_JOURNAL: JournalTag = { journalId: 0, member: 0 };

export interface DurableMark {
  readonly sequence: number;
  readonly end: LogEnd;
  /** Known to be committed when the slot was written; never above `end.index`. */
  readonly commitIndex: number;
  readonly tag: JournalTag;
  /** The log continues in another segment file. */
  readonly hasSuccessor: boolean;
}

/** Whether only a replay of the write journal can tell where the segment ends. */
export function needsJournal(mark: DurableMark | null): boolean {
  return mark !== null && mark.tag.member !== 0;
}

/** Whether the mark of a log's newest segment tells how much of it was durable. */
export function showsEnd(mark: DurableMark | null): mark is DurableMark {
  return mark !== null && !needsJournal(mark) && !mark.hasSuccessor;
}

/** Writes a slot's 512 bytes into `target` at `at`. */
export function encodeMark(
  target: Buffer, at: number, sequence: number, end: LogEnd, commitIndex: number, firstIndex: number,
  tag: JournalTag = NO_JOURNAL, hasSuccessor = false,
): void {
  assert(end.index >= firstIndex - 1, 'a mark lies in its segment');
  target.fill(0, at + AT_MEMBER + 8, at + MARK_SLOT_SIZE);
  writeU32(target, at, MARK_MAGIC);
  writeU64(target, at + AT_SEQUENCE, sequence);
  writeU64(target, at + AT_DURABLE_END, end.position);
  writeU64(target, at + AT_INDEX, end.index);
  writeU64(target, at + AT_TERM, end.term);
  writeU64(target, at + AT_NEXT_OFFSET, end.nextOffset);
  writeU64(target, at + AT_APPEND_TIME, end.appendTime);
  writeU64(target, at + AT_COMMIT_INDEX, Math.min(commitIndex, end.index));
  writeU64(target, at + MARK_AT_FIRST_INDEX, firstIndex);
  writeU64(target, at + AT_JOURNAL_ID, tag.journalId);
  writeU64(target, at + AT_MEMBER, tag.member);
  if (hasSuccessor) target[at + AT_HAS_SUCCESSOR] = 1;
  writeU32(target, at + MARK_AT_CRC, crc32(target, at + AT_SEQUENCE, at + MARK_SLOT_SIZE));
}

/** The slot at `at`, or null when it is not valid for this segment. */
export function decodeMark(source: Buffer, at: number, slot: 0 | 1, firstIndex: number): DurableMark | null {
  if (readU32(source, at) !== MARK_MAGIC) return null;
  if (readU32(source, at + MARK_AT_CRC) !== crc32(source, at + AT_SEQUENCE, at + MARK_SLOT_SIZE)) return null;
  for (let field = AT_SEQUENCE; field <= AT_MEMBER; field += 8) {
    const value = readU64(source, at + field);
    if (value < 0 || value > U64_MAX) return null;
  }
  const sequence = readU64(source, at + AT_SEQUENCE);
  if (sequence % 2 !== slot || readU64(source, at + MARK_AT_FIRST_INDEX) !== firstIndex) return null;
  const end = new LogEnd(
    readU64(source, at + AT_DURABLE_END), readU64(source, at + AT_INDEX), readU64(source, at + AT_TERM),
    readU64(source, at + AT_NEXT_OFFSET), readU64(source, at + AT_APPEND_TIME),
  );
  // Impossible values are refused here, because callers size tables by them.
  const count = end.index - (firstIndex - 1);
  if (count < 0 || end.position < SEGMENT_HEAD_SIZE + count * BATCH_HEADER_SIZE) return null;
  const tag = { journalId: readU64(source, at + AT_JOURNAL_ID), member: readU64(source, at + AT_MEMBER) };
  const hasSuccessor = source[at + AT_HAS_SUCCESSOR] === 1;
  return { sequence, end, commitIndex: readU64(source, at + AT_COMMIT_INDEX), tag, hasSuccessor };
}

/** The newer of two slots; null when both are bad. */
function newerMark(a: DurableMark | null, b: DurableMark | null): DurableMark | null {
  if (a === null || b === null) return a ?? b;
  return a.sequence > b.sequence ? a : b;
}

/** "SLSG" as a u32. */
const SEGMENT_MAGIC = 0x534c_5347;
const SEGMENT_VERSION = 1;
const SECTOR_SIZE = 512;
const AT_CRC = 4;
const AT_VERSION = 8;
const AT_HEAD_SIZE = 12;
const AT_LOG_UID = 16;
const AT_FIRST_INDEX = 32;
const AT_FIRST_OFFSET = 40;
const AT_TERM_BEFORE = 48;
const AT_APPEND_TIME_BEFORE = 56;
/** First byte behind the mark's slots. */
const AT_REST = MARK_POSITIONS[1] + MARK_SLOT_SIZE;

/** The fixed part of a head. */
export interface SegmentHead {
  readonly logUid: Buffer;
  readonly firstIndex: number;
  /** Offset of the first record that it holds or will hold. */
  readonly firstOffset: number;
  /** Term of the entry before `firstIndex`; 0 when there is none. */
  readonly termBefore: number;
  /** append_time of the entry before `firstIndex`; no batch in here is older. 0 when there is none. */
  readonly appendTimeBefore: number;
}

/** The first 4 KiB of a segment file, decoded. */
export interface DecodedHead {
  /** Null when the fixed part is damaged; `fault` says how. */
  readonly head: SegmentHead | null;
  readonly fault: string;
  /** Null when both slots are bad. */
  readonly mark: DurableMark | null;
  /** One slot is bad, which is normal after a power cut. */
  readonly slotLost: boolean;
}

/** The end of a log that has nothing but this head: where its first batch continues. */
export function endBefore(head: Omit<SegmentHead, 'logUid'>): LogEnd {
  return new LogEnd(SEGMENT_HEAD_SIZE, head.firstIndex - 1, head.termBefore, head.firstOffset, head.appendTimeBefore);
}

/** A whole head for a new segment, both slots valid and at its empty end. */
export function encodeHead(head: SegmentHead): Buffer {
  assert(head.logUid.length === ID_SIZE, 'a log_uid has 16 bytes');
  assert(head.firstIndex >= 1, 'indexes begin at 1');
  const bytes = Buffer.alloc(SEGMENT_HEAD_SIZE);
  writeU32(bytes, 0, SEGMENT_MAGIC);
  writeU16(bytes, AT_VERSION, SEGMENT_VERSION);
  writeU32(bytes, AT_HEAD_SIZE, SEGMENT_HEAD_SIZE);
  head.logUid.copy(bytes, AT_LOG_UID);
  writeU64(bytes, AT_FIRST_INDEX, head.firstIndex);
  writeU64(bytes, AT_FIRST_OFFSET, head.firstOffset);
  writeU64(bytes, AT_TERM_BEFORE, head.termBefore);
  writeU64(bytes, AT_APPEND_TIME_BEFORE, head.appendTimeBefore);
  writeU32(bytes, AT_CRC, headCrc(bytes));
  const end = endBefore(head);
  // Both slots are valid from the start, so a segment with two bad slots is always damaged.
  encodeMark(bytes, MARK_POSITIONS[0], 0, end, 0, head.firstIndex);
  encodeMark(bytes, MARK_POSITIONS[1], 1, end, 0, head.firstIndex);
  return bytes;
}

/** Writes another log_uid, and the checksum with it, into a valid head: both lie in sector 0. */
export function relabelHead(bytes: Buffer, logUid: Buffer): void {
  assert(logUid.length === ID_SIZE, 'a log_uid has 16 bytes');
  logUid.copy(bytes, AT_LOG_UID);
  writeU32(bytes, AT_CRC, headCrc(bytes));
}

/** Sequence of the newer slot that encodeHead writes. */
export const FIRST_MARK_SEQUENCE = 1;

/**
 * Decodes and checks `size` bytes from the start of a segment file. `firstIndex` comes from the file's name: a head
 * or slot with another one is damaged.
 */
export function decodeHead(bytes: Buffer, size: number, firstIndex: number): DecodedHead {
  if (size < SEGMENT_HEAD_SIZE) return { head: null, fault: 'the head is cut short', mark: null, slotLost: true };
  const a = decodeMark(bytes, MARK_POSITIONS[0], 0, firstIndex);
  const b = decodeMark(bytes, MARK_POSITIONS[1], 1, firstIndex);
  const mark = newerMark(a, b);
  const slotLost = a === null || b === null;
  const fault = headFault(bytes, firstIndex);
  if (fault !== '') return { head: null, fault, mark, slotLost };
  const head: SegmentHead = {
    logUid: Buffer.from(bytes.subarray(AT_LOG_UID, AT_LOG_UID + ID_SIZE)),
    firstIndex,
    firstOffset: readU64(bytes, AT_FIRST_OFFSET),
    termBefore: readU64(bytes, AT_TERM_BEFORE),
    appendTimeBefore: readU64(bytes, AT_APPEND_TIME_BEFORE),
  };
  return { head, fault: '', mark, slotLost };
}

function headFault(bytes: Buffer, firstIndex: number): string {
  if (readU32(bytes, 0) !== SEGMENT_MAGIC) return 'the head has no magic';
  if (readU32(bytes, AT_CRC) !== headCrc(bytes)) return 'the head has a bad checksum';
  if (readU16(bytes, AT_VERSION) !== SEGMENT_VERSION) return `unknown segment version ${readU16(bytes, AT_VERSION)}`;
  if (readU32(bytes, AT_HEAD_SIZE) !== SEGMENT_HEAD_SIZE) return 'the head has another size';
  for (let at = AT_FIRST_INDEX; at <= AT_APPEND_TIME_BEFORE; at += 8) {
    const value = readU64(bytes, at);
    if (value < 0 || value > U64_MAX) return 'a field of the head is out of range';
  }
  if (readU64(bytes, AT_FIRST_INDEX) !== firstIndex) return 'the head names another first index than the file name';
  return '';
}

/** CRC-32 of bytes 8..511 followed by the u32 CRC-32 of bytes 1536..4095: all but the mark's slots. */
function headCrc(bytes: Buffer): number {
  const rest = crc32(bytes, AT_REST, SEGMENT_HEAD_SIZE);
  const scratch = Buffer.allocUnsafe(SECTOR_SIZE - AT_VERSION + 4);
  bytes.copy(scratch, 0, AT_VERSION, SECTOR_SIZE);
  writeU32(scratch, SECTOR_SIZE - AT_VERSION, rest);
  return crc32(scratch, 0, scratch.length);
}

const NAME_DIGITS = 20;
/** A file with this ending was never finished; start-up removes it. */
export const TEMPORARY_SUFFIX = '.tmp';
const SEGMENT_NAME = /^(\d{20})\.seg$/;
const INDEX_NAME = /^(\d{20})\.idx$/;

export function segmentName(firstIndex: number): string {
  return `${String(firstIndex).padStart(NAME_DIGITS, '0')}.seg`;
}

export function indexName(firstIndex: number): string {
  return `${String(firstIndex).padStart(NAME_DIGITS, '0')}.idx`;
}

/** The first index in a segment file's name, or −1 when it is no such name. */
export function segmentFirstIndex(name: string): number {
  return firstIndexIn(SEGMENT_NAME, name);
}

/** The first index in an index file's name, or −1 when it is no such name. */
export function indexFirstIndex(name: string): number {
  return firstIndexIn(INDEX_NAME, name);
}

function firstIndexIn(pattern: RegExp, name: string): number {
  const match = pattern.exec(name);
  if (match === null) return -1;
  const value = Number(match[1]);
  return value >= 1 && value <= U64_MAX ? value : -1;
}
