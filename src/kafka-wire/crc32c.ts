// CRC-32C (Castagnoli), the checksum of Kafka's record batches. Node has only the IEEE polynomial, so this file
// computes it with tables, 16 bytes per step. A kernel shortens a long input first.
import { viewOf } from '../wire/bytes.ts';
import { foldForCrc } from './kernels/crc32c.ts';

const POLYNOMIAL = 0x82f6_3b78;

/** Row k of 16 advances a byte over k more zero bytes than row 0. */
const TABLE = new Int32Array(16 * 256);
for (let i = 0; i < TABLE.length; i++) {
  let crc = i < 256 ? i : TABLE[i - 256]!;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
  TABLE[i] = crc;
}

/** Advances four bytes through the four rows that begin at `rows`. */
function advance(word: number, rows: number): number {
  return (
    TABLE[rows | 768 | (word & 255)]! ^
    TABLE[rows | 512 | ((word >>> 8) & 255)]! ^
    TABLE[rows | 256 | ((word >>> 16) & 255)]! ^
    TABLE[rows | (word >>> 24)]!
  );
}

/** Returns the checksum of buffer[start, end) as a u32. */
export function crc32c(buffer: Buffer, start: number, end: number): number {
  const remainder = foldForCrc(buffer, start, end);
  const crc = remainder === null ? update(-1, buffer, start, end) : update(0, remainder, 0, remainder.length);
  return ~crc >>> 0;
}

function update(initial: number, buffer: Buffer, start: number, end: number): number {
  const view = viewOf(buffer);
  let crc = initial;
  let at = start;
  for (; at + 16 <= end; at += 16) {
    crc =
      advance(view.getInt32(at + 12, true), 0) ^
      advance(view.getInt32(at + 8, true), 1024) ^
      advance(view.getInt32(at + 4, true), 2048) ^
      advance(view.getInt32(at, true) ^ crc, 3072);
  }
  for (; at < end; at++) crc = TABLE[(crc ^ view.getUint8(at)) & 255]! ^ (crc >>> 8);
  return crc;
}
