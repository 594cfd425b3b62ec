// Helpers for stored records: hashing the key, and rebuilding a record with different headers.
import { NO_KEY, type Row } from '../../replica/modules/groups/group-rows.ts';
import type { StoredRecord } from '../../replica/records/chunk.ts';
import { Writer } from '../../wire/bytes.ts';
import { CLAIMED_OVERHEAD_SIZE } from '../../wire/groups/groups.ts';
import { hashOfKey } from '../../wire/groups/key-hash.ts';
import type { RecordBytes } from '../../wire/record.ts';
import { encodeRecord, RecordReader, recordSize } from '../../wire/record.ts';

/** A job that has been picked for a claim. */
export interface Picked {
  readonly row: Row;
  readonly record: StoredRecord;
}

/** A job's record, 'later' if a read is pending, or 'never' if the job was abandoned or postponed. */
export type RecordLookup = StoredRecord | 'later' | 'never';

const reader = new RecordReader();

/** Returns the size of a record in the response to a claim. */
export function claimedSizeOf({ start, end }: StoredRecord): number {
  return CLAIMED_OVERHEAD_SIZE + end - start;
}

/** Returns a view of the key, or null if the record has none. */
export function keyOf({ body, start, end }: StoredRecord): Buffer | null {
  if (!reader.reset(body, start, end).next() || reader.keyStart < 0) return null;
  return body.subarray(reader.keyStart, reader.keyEnd);
}

/** Returns NO_KEY if the record has no key. */
export function keyHashOf({ body, start, end }: StoredRecord): number {
  if (!reader.reset(body, start, end).next() || reader.keyStart < 0) return NO_KEY;
  return hashOfKey(body, reader.keyStart, reader.keyEnd);
}

/** Builds a record from `content` and `headers`, with the given append time and term. */
export function withContent(
  { appendTime, term }: Pick<StoredRecord, 'appendTime' | 'term'>,
  content: RecordBytes,
  headers: NonNullable<RecordBytes['headers']>,
): StoredRecord {
  const record = { ...content, headers: headers.length === 0 ? undefined : headers };
  const w = new Writer(recordSize(record));
  encodeRecord(w, record);
  return { appendTime, term, body: w.view(), start: 0, end: w.length, fault: '' };
}
