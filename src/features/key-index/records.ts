// Finds the keys in a batch. A malformed record has no key, and neither has any record of a batch that cannot be
// decompressed.
import { recordEnd, UnreadableError, unpackInBackground } from '../../replica/records/unpack.ts';
import { appendTime, baseOffset, batchCount, batchTerm, isCopy } from '../../wire/batch.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { KeyedRecord } from '../../wire/keys.ts';
import { RecordReader } from '../../wire/record.ts';

const reader = new RecordReader();

/** Returns a reader that is positioned on the record at `start`, or null if the record has no key. */
export function keyedRecordAt(records: Buffer, start: number): RecordReader | null {
  return reader.reset(records, start, recordEnd(records, start)).next() && reader.keyStart >= 0
    ? reader
    : null;
}

export function hasKey(records: Buffer, start: number, key: Buffer): boolean {
  const found = keyedRecordAt(records, start);
  if (found === null || found.keyEnd - found.keyStart !== key.length) return false;
  // For keys of the usual length, a loop is faster than a call of Buffer.compare.
  for (let i = 0; i < key.length; i++) if (records[found.keyStart + i] !== key[i]) return false;
  return true;
}

/** Returns the records of a verified batch. Rejects with ProtocolError if its compression is not supported. */
export function recordsOf(batch: Buffer): Promise<Buffer> {
  return unpackInBackground(batch, 0).catch(ignoreError(UnreadableError, Buffer.alloc(0)));
}

/** A verified batch whose records are looked up by offset. Lookups in ascending order take linear time in total. */
export class OpenBatch {
  readonly batch: Buffer;
  readonly #records: Buffer;
  #offset: number;
  #at = 0;

  constructor(batch: Buffer, records: Buffer) {
    this.batch = batch;
    this.#records = records;
    this.#offset = baseOffset(batch, 0);
  }

  contains(offset: number): boolean {
    const first = baseOffset(this.batch, 0);
    return offset >= first && offset < first + batchCount(this.batch, 0);
  }

  /** Returns a copy of the record at `offset` if it has this key, else null. */
  recordWithKey(offset: number, key: Buffer): KeyedRecord | null {
    const records = this.#records;
    if (offset < this.#offset) {
      this.#offset = baseOffset(this.batch, 0);
      this.#at = 0;
    }
    for (; this.#offset < offset && this.#at < records.length; this.#offset++) {
      this.#at = recordEnd(records, this.#at);
    }
    if (this.#at >= records.length || !hasKey(records, this.#at, key)) return null;
    const record = Buffer.from(records.subarray(this.#at, recordEnd(records, this.#at)));
    const { batch } = this;
    return {
      offset,
      appendTime: appendTime(batch, 0),
      term: batchTerm(batch, 0),
      record,
      isCopy: isCopy(batch, 0),
    };
  }
}
