// A header of sidelog cannot have a null value. Such a header is stored with an empty value, and the record gets a
// last header that lists their indexes, such as `0,2`. A Fetch removes that header and restores the nulls.
import { readU16 } from '../../wire/bytes.ts';

export const NULL_LIST_NAME: Buffer = Buffer.from('sidelog-null-headers');
/** A list of this many indexes always fits a header's value. */
export const NULL_HEADERS_MAX = 10_000;
const LIST_PATTERN = /^(\d{1,5}(,\d{1,5})*)?$/;

export function isNullListName(buffer: Buffer, at: number, size: number): boolean {
  return size === NULL_LIST_NAME.length && NULL_LIST_NAME.compare(buffer, at, at + size) === 0;
}

/** Returns the list as a stored header: the name and the value, each after its u16 size. */
export function encodeNullList(indexes: readonly number[]): Buffer {
  const value = indexes.join(',');
  const header = Buffer.alloc(4 + NULL_LIST_NAME.length + value.length);
  const valueAt = header.writeUInt16BE(NULL_LIST_NAME.length) + NULL_LIST_NAME.copy(header, 2);
  header.write(value, header.writeUInt16BE(value.length, valueAt), 'latin1');
  return header;
}

/** Returns the indexes that the stored header at `at` lists, or null if it is an ordinary header. */
export function decodeNullList(buffer: Buffer, at: number): Set<number> | null {
  if (!isNullListName(buffer, at + 2, readU16(buffer, at))) return null;
  const valueAt = at + 4 + NULL_LIST_NAME.length;
  const value = buffer.toString('latin1', valueAt, valueAt + readU16(buffer, valueAt - 2));
  return LIST_PATTERN.test(value) ? new Set(value.match(/\d+/g)?.map(Number)) : null;
}
