// A header of sidelog cannot have a null value. Such a header is stored with an empty value, and the record gets a
// last header that lists their indexes, such as `0,2`. A Fetch removes that header and restores the nulls.
//
// A client time of 0 means that a record has none, so the list also marks Kafka's timestamp 0, which is stored as 1.
import { readU16 } from '../wire/bytes.ts';
import type { RecordReader } from '../wire/record.ts';

export const NULL_LIST_NAME: Buffer = Buffer.from('sidelog-null-headers');
/** A list of this many indexes always fits a header's value. */
export const NULL_HEADERS_MAX = 10_000;
/** The index that marks the timestamp 0. No header has it. */
export const ZERO_TIMESTAMP = 65_535;
export const STORED_ZERO_TIMESTAMP = 1;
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

/** Returns the timestamp that Kafka's clients see for the reader's current record. */
export function timestampOf(reader: RecordReader, appendedMs: number): number {
  const { clientTime, buffer, headersCount } = reader;
  if (clientTime !== STORED_ZERO_TIMESTAMP || headersCount === 0) return clientTime || appendedMs;
  let at = reader.headersStart;
  // Names and values have the same layout.
  for (let fields = 2 * (headersCount - 1); fields > 0; fields--) at += 2 + readU16(buffer, at);
  return decodeNullList(buffer, at)?.has(ZERO_TIMESTAMP) ? 0 : clientTime;
}
