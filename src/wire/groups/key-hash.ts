// The hash by which groups tell the keys of their jobs apart. It is stored in rows and sent between nodes.
import { crc32 } from '../checksum.ts';

/** Returns a 52-bit hash of a key, which is never 0. A collision only makes the two keys wait for each other. */
export function hashOfKey(bytes: Buffer, start: number, end: number): number {
  let mixed = 0x811c9dc5;
  for (let at = start; at < end; at++) mixed = Math.imul(mixed ^ bytes[at]!, 0x01000193);
  return 1 + (mixed >>> 12) * 0x1_0000_0000 + crc32(bytes, start, end);
}
