// The file format of a run (docs/internals/keys.md):
//
//   blocks      4 KiB each: up to 170 rows, padding, u32 row count, u32 block number, u32 run id, u32 checksum
//   directory   f64 hash_high and f64 offset of each block's first row
//   filter
//   footer      FOOTER below, then its checksum
//
// Rows are sorted by the high half of the hash and then by offset. Blocks and the directory are in the host's
// byte order. On a host with another byte order their checksums fail, and the run is rebuilt.
import { Reader, Writer } from '../../wire/bytes.ts';
import { crc32 } from '../../wire/checksum.ts';
import { struct, u8, u32, u64, u64OrNone, type Values } from '../../wire/layout.ts';
import { ROW_SIZE, type Rows } from './rows.ts';

export const BLOCK_SIZE = 4096;
export const BLOCK_ROWS = Math.floor((BLOCK_SIZE - 16) / ROW_SIZE);
export const FOOTER_SIZE = 93;

const COUNT_WORD = BLOCK_SIZE / 4 - 4;
/** "SLK1" */
const MAGIC = 0x534c_4b31;

const FOOTER = struct({
  magic: u32,
  /** Random. Every block repeats it, so a block of another file is never accepted. */
  runId: u32,
  saltHigh: u32,
  saltLow: u32,
  firstIndex: u64,
  firstOffset: u64,
  lastIndex: u64,
  endOffset: u64,
  lastPosition: u64OrNone,
  endPosition: u64OrNone,
  lastChecksum: u32,
  /** 1 if some records were unreadable. Such a run is rebuilt when its log is opened again. */
  hasGaps: u8,
  rowCount: u64,
  filterSize: u32,
  filterChecksum: u32,
  directoryChecksum: u32,
});
export type Footer = Omit<Values<typeof FOOTER>, 'magic'>;

/** A run's file is missing, damaged or unreadable. The index discards the run and rebuilds it. */
export class BadRunError extends Error {
  override name = 'BadRunError';
}

export function checksumOf(bytes: Buffer): number {
  return crc32(bytes, 0, bytes.length);
}

export function blockCountOf(rowCount: number): number {
  return Math.ceil(rowCount / BLOCK_ROWS);
}

export function sealBlock(block: Rows, rowCount: number, blockNumber: number, runId: number): void {
  block.words.set([rowCount, blockNumber, runId], COUNT_WORD);
  block.words[COUNT_WORD + 3] = crc32(block.bytes, 0, BLOCK_SIZE - 4);
}

/** Returns the number of rows in a block, or 0 if the block is not the expected one or is damaged. */
export function checkBlock({ words, bytes }: Rows, blockNumber: number, runId: number): number {
  const isExpected = words[COUNT_WORD + 1] === blockNumber && words[COUNT_WORD + 2] === runId;
  return isExpected && words[COUNT_WORD + 3] === crc32(bytes, 0, BLOCK_SIZE - 4) ? words[COUNT_WORD]! : 0;
}

/** The block must have passed `checkBlock`. */
export function rowCountOf({ words }: Rows): number {
  return words[COUNT_WORD]!;
}

export function encodeFooter(footer: Footer): Buffer {
  const w = new Writer(FOOTER_SIZE);
  FOOTER.write(w, { ...footer, magic: MAGIC });
  w.u32(checksumOf(w.view()));
  return w.view();
}

/** Returns null if the bytes are not a valid footer. */
export function decodeFooter(bytes: Buffer): Footer | null {
  const fields = bytes.subarray(0, FOOTER_SIZE - 4);
  const isValid = bytes.readUInt32BE(0) === MAGIC && bytes.readUInt32BE(fields.length) === checksumOf(fields);
  return isValid ? FOOTER.read(new Reader(fields)) : null;
}

export function runName({ firstIndex, lastIndex }: Pick<Footer, 'firstIndex' | 'lastIndex'>): string {
  return `${firstIndex}-${lastIndex}.run`;
}

export function parseRunName(name: string): Pick<Footer, 'firstIndex' | 'lastIndex'> | null {
  const match = /^(\d+)-(\d+)\.run$/.exec(name);
  return match === null ? null : { firstIndex: Number(match[1]), lastIndex: Number(match[2]) };
}
