// Recognizes the records that streams under a key store (docs/internals/keys.md), for code that must not
// expose them as plain records.
import { RecordReader } from '../record.ts';

/** The first header of every record that a stream under a key stores. */
export const STREAM_HEADER = 'sidelog-stream';

/** The prefix of the keys that store producers. It is not valid UTF-8, so no stream can have such a key. */
export const RESERVED_KEY_PREFIX: Buffer = Buffer.from('\xffsidelog/', 'latin1');

export function isReservedKey(key: Buffer): boolean {
  return key.subarray(0, RESERVED_KEY_PREFIX.length).equals(RESERVED_KEY_PREFIX);
}

/**
 * Whether an encoded record, including its length, is marked as part of a stream. Any producer can write that
 * mark, so use the result only to hide a record.
 */
export function isStreamRecord(record: Buffer): boolean {
  const reader = new RecordReader().reset(record, 0, record.length);
  return reader.next() && reader.headers()[0]?.[0] === STREAM_HEADER;
}
