// CRC-32 (IEEE 802.3, as in zlib) of a range. Short ranges are computed here, 16 bytes per step
// with tables ("slicing by 16"): a call into zlib needs a view of the range and costs 200–280 ns
// however short it is, against 50–90 ns for the 64 bytes under a header_crc (measured, Node 20 and
// 26). From 256 bytes on zlib is as fast, from 1 KiB twice as fast, and then it is used.
import { crc32 as zlibCrc32 } from 'node:zlib';
import { viewOf } from './bytes.ts';

/** Bytes from which the native implementation wins (measured: about equal at 256). */
const NATIVE_SIZE_MIN = 288;
/** Up to here a range often has a buffer of its own, as a token has, whose view costs more than the sum. */
const VIEWLESS_SIZE_MAX = 48;
const POLYNOMIAL = 0xedb8_8320;

const TABLE = /* @__PURE__ */ makeTables();

/** CRC-32 of buffer[start, end), as a u32. */
export function crc32(buffer: Buffer, start: number, end: number): number {
  const isShort = end - start < NATIVE_SIZE_MIN && end <= buffer.length;
  if (!isShort) return zlibCrc32(buffer.subarray(start, end));
  // A short buffer holds a single batch, so its view would not be used again.
  if (end - start <= VIEWLESS_SIZE_MAX || buffer.length < NATIVE_SIZE_MIN) return crc32Tiny(buffer, start, end);
  return crc32Short(viewOf(buffer), start, end);
}

function crc32Tiny(bytes: Buffer, at: number, end: number): number {
  let crc = -1;
  for (; at + 4 <= end; at += 4) {
    const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    crc = advance(word ^ crc, 0);
  }
  for (; at < end; at++) crc = TABLE[(crc ^ bytes[at]!) & 255]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

function crc32Short(view: DataView, at: number, end: number): number {
  let crc = -1;
  for (; at + 16 <= end; at += 16) {
    // The word that depends on the step before comes last.
    crc =
      advance(view.getInt32(at + 12, true), 0) ^
      advance(view.getInt32(at + 8, true), 1024) ^
      advance(view.getInt32(at + 4, true), 2048) ^
      advance(view.getInt32(at, true) ^ crc, 3072);
  }
  for (; at + 4 <= end; at += 4) crc = advance(view.getInt32(at, true) ^ crc, 0);
  for (; at < end; at++) crc = TABLE[(crc ^ view.getUint8(at)) & 255]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Four bytes, through the four rows of the table that begin at `rows`. On Node 20 `|` makes the checksum a sixth faster than `+`. */
function advance(word: number, rows: number): number {
  return TABLE[rows | 768 | (word & 255)]! ^ TABLE[rows | 512 | ((word >>> 8) & 255)]! ^ TABLE[rows | 256 | ((word >>> 16) & 255)]! ^ TABLE[rows | (word >>> 24)]!;
}

/** Row k of 16 advances a byte over k zero bytes more than the row before. */
function makeTables(): Int32Array {
  const table = new Int32Array(16 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    table[byte] = crc;
  }
  for (let row = 1; row < 16; row++) {
    for (let byte = 0; byte < 256; byte++) {
      const before = table[(row - 1) * 256 + byte]!;
      table[row * 256 + byte] = (before >>> 8) ^ table[before & 255]!;
    }
  }
  return table;
}
