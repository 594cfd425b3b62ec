// Converts stored batches into an uncompressed record batch for a Fetch response.
//
// Invariant: the result skips no record, and ends before the first record that cannot be read.
import { recordEnd, UnreadableError, unpack } from '../../replica/records/unpack.ts';
import { appendTime, baseOffset, isCopy } from '../../wire/batch.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { RecordReader } from '../../wire/record.ts';
import { KafkaCode, KafkaRefusal } from '../../kafka-wire/errors.ts';
import { NO_BYTES } from '../../kafka-wire/schema.ts';
import { Bytes } from '../../kafka-wire/copy.ts';
import { HEADER_SIZE, withHeader } from '../../kafka-wire/format.ts';
import { encodeHeaders, RecordWriter } from '../../kafka-wire/record-writer.ts';
import { encodeRun } from './kernels/records.ts';
import { timestampOf } from '../../kafka-wire/null-headers.ts';

export interface StoredBatch {
  readonly buffer: Buffer;
  readonly at: number;
}

/** A well-formed record from a block, with the offset and the append time of its original. */
export interface Survivor {
  readonly offset: number;
  readonly timeMs: number;
  readonly record: Buffer;
}

/** The header that marks a record which compaction has appended again, in Kafka's encoding. Its value is `1`. */
const COPY_HEADER = encodeHeaders([['sidelog-copy', '1']]);

/**
 * Encodes the records from `startOffset` on. `expectedSize` is the size of the unpacked batches.
 * @throws KafkaError or ProtocolError if the first record cannot be read
 */
export function encodeBatches(
  batches: readonly StoredBatch[],
  startOffset: number,
  expectedSize: number,
): Buffer {
  if (batches.length === 0) return NO_BYTES;
  const encoder = new RecordEncoder(startOffset, expectedSize);
  try {
    for (const batch of batches) encoder.add(batch);
  } catch (error) {
    if (!(error instanceof UnreadableError || error instanceof ProtocolError)) throw error;
    // The next Fetch begins at the unreadable record, and gets the error.
    if (encoder.count > 0) return encoder.finish();
    if (error instanceof ProtocolError) throw error;
    const message = `offset ${startOffset} cannot be read (${error.message}): move the consumer to ${error.next}`;
    throw new KafkaRefusal(KafkaCode.CORRUPT_MESSAGE, message);
  }
  return encoder.finish();
}

export function encodeSurvivors(survivors: readonly Survivor[]): Buffer {
  const records = Buffer.concat(survivors.map(({ record }) => record));
  const encoder = new RecordEncoder(survivors[0]!.offset, records.length);
  encoder.addSurvivors(records, survivors);
  return encoder.finish();
}

/** Returns a batch without records, such as Kafka's cleaner leaves. Clients move past its offset. */
export function encodeEmptyBatch(offset: number): Buffer {
  const fields = { baseOffset: offset, lastOffsetDelta: 0, baseTimestamp: -1, maxTimestamp: -1, count: 0 };
  return withHeader(Buffer.alloc(HEADER_SIZE), fields);
}

class RecordEncoder extends RecordWriter {
  readonly #startOffset: number;
  readonly #reader = new RecordReader();

  constructor(startOffset: number, expectedSize: number) {
    super(expectedSize);
    this.#startOffset = startOffset;
  }

  add({ buffer, at }: StoredBatch): void {
    const records = unpack(buffer, at);
    const source = new Bytes(records);
    const appendedMs = appendTime(buffer, at);
    const isMarked = isCopy(buffer, at);
    let offset = baseOffset(buffer, at);
    let start = 0;
    // Earlier records are passed over by their lengths, so that a consumer can be moved past a malformed one.
    for (; offset < this.#startOffset && start < records.length; offset++)
      start += 4 + source.view.getUint32(start);
    const countBefore = this.count;
    const reader = this.#reader.reset(records, start, records.length);
    // The response's first record sets the time to which the kernel refers.
    if (this.count === 0 && reader.next()) {
      this.#writeRecord(source, timestampOf(reader, appendedMs), isMarked);
      start = recordEnd(records, start);
    }
    if (!isMarked && !reader.corrupt)
      reader.reset(records, this.#writeRuns(records, start, appendedMs), records.length);
    while (reader.next()) this.#writeRecord(source, timestampOf(reader, appendedMs), isMarked);
    if (reader.corrupt)
      throw new UnreadableError(offset + this.count - countBefore + 1, 'the record is malformed');
  }

  addSurvivors(records: Buffer, survivors: readonly Survivor[]): void {
    const source = new Bytes(records);
    const reader = this.#reader.reset(records, 0, records.length);
    for (const { offset, timeMs } of survivors) {
      if (!reader.next()) throw new UnreadableError(offset + 1, 'the record is malformed');
      this.skipped = offset - this.#startOffset - this.count;
      this.#writeRecord(source, timestampOf(reader, timeMs), false);
    }
  }

  finish(): Buffer {
    if (this.count === 0) return NO_BYTES;
    return withHeader(this.batch, {
      baseOffset: this.#startOffset,
      lastOffsetDelta: this.skipped + this.count - 1,
      baseTimestamp: this.baseTimestamp,
      maxTimestamp: this.maxTimestamp,
      count: this.count,
    });
  }

  /** Lets the kernel encode the records from `start` on, and returns the position of the first that it leaves. */
  #writeRuns(records: Buffer, start: number, appendedMs: number): number {
    const baseMs = this.baseTimestamp;
    for (let at = start; ;) {
      const run = encodeRun(records, at, this.count, baseMs, appendedMs);
      if (run === null) return at;
      if (this.length + run.bytes.length > this.output.capacity) this.grow(run.bytes.length);
      this.output.buffer.set(run.bytes, this.length);
      this.length += run.bytes.length;
      this.maxTimestamp = Math.max(this.maxTimestamp, baseMs + run.timeDeltaMax);
      this.count = run.nextIndex;
      at += run.storedSize;
    }
  }

  #writeRecord(source: Bytes, timestamp: number, isMarked: boolean): void {
    this.write(this.#reader, source, timestamp, isMarked ? COPY_HEADER : null);
  }
}
