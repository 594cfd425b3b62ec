// Converts stored batches into an uncompressed record batch for a Fetch response.
//
// Invariant: the result skips no record, and ends before the first record that cannot be read.
import { recordEnd, UnreadableError, unpack } from '../../replica/records/unpack.ts';
import { appendTime, baseOffset, isCopy } from '../../wire/batch.ts';
import { readU16 } from '../../wire/bytes.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { RecordReader } from '../../wire/record.ts';
import { KafkaCode, KafkaRefusal } from '../protocol/errors.ts';
import { encodeMessage, NO_BYTES } from '../protocol/schema.ts';
import { Bytes } from './copy.ts';
import { crc32c } from './crc32c.ts';
import { AT_ATTRIBUTES, AT_CRC, AT_LEADER_EPOCH, batchHeader, HEADER_SIZE } from './format.ts';
import { encodeRun } from './kernels/records.ts';
import { decodeNullList, timestampOf } from './null-headers.ts';

export interface StoredBatch {
  readonly buffer: Buffer;
  readonly at: number;
}

type HeaderFields = Readonly<
  Record<'baseOffset' | 'lastOffsetDelta' | 'baseTimestamp' | 'maxTimestamp' | 'count', number>
>;

/** A well-formed record from a block, with the offset and the append time of its original. */
export interface Survivor {
  readonly offset: number;
  readonly timeMs: number;
  readonly record: Buffer;
}

/** The header that marks a record which compaction has appended again, in Kafka's encoding. Its value is `1`. */
const COPY_HEADER = new Bytes(Buffer.from('\x18sidelog-copy\x021', 'latin1'));
/** The size of a record's length field, at most. */
const LENGTH_SIZE_MAX = 5;
const SHORT_END = 2 ** 29;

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

function withHeader(batch: Buffer, fields: HeaderFields): Buffer {
  const header = encodeMessage(batchHeader, {
    baseOffset: fields.baseOffset,
    length: batch.length - AT_LEADER_EPOCH,
    crc: 0,
    attributes: 0,
    lastOffsetDelta: fields.lastOffsetDelta,
    baseTimestamp: fields.baseTimestamp,
    maxTimestamp: fields.maxTimestamp,
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
    count: fields.count,
  });
  batch.set(header);
  batch.writeUInt32BE(crc32c(batch, AT_ATTRIBUTES, batch.length), AT_CRC);
  return batch;
}

class RecordEncoder {
  count = 0;
  /** The number of offsets in the gaps so far. */
  #skipped = 0;
  readonly #startOffset: number;
  readonly #reader = new RecordReader();
  /** The indexes of the null headers in the current record, if it has headers and the last one lists them. */
  #nulls: ReadonlySet<number> | null = null;
  #output: Bytes;
  #length = HEADER_SIZE;
  #baseTimestamp = 0;
  #maxTimestamp = 0;

  constructor(startOffset: number, expectedSize: number) {
    this.#startOffset = startOffset;
    this.#output = Bytes.allocate(HEADER_SIZE + LENGTH_SIZE_MAX + expectedSize + (expectedSize >> 5));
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
      this.#skipped = offset - this.#startOffset - this.count;
      this.#writeRecord(source, timestampOf(reader, timeMs), false);
    }
  }

  finish(): Buffer {
    if (this.count === 0) return NO_BYTES;
    return withHeader(this.#output.buffer.subarray(0, this.#length), {
      baseOffset: this.#startOffset,
      lastOffsetDelta: this.#skipped + this.count - 1,
      baseTimestamp: this.#baseTimestamp,
      maxTimestamp: this.#maxTimestamp,
      count: this.count,
    });
  }

  /** Lets the kernel encode the records from `start` on, and returns the position of the first that it leaves. */
  #writeRuns(records: Buffer, start: number, appendedMs: number): number {
    const baseMs = this.#baseTimestamp;
    for (let at = start; ;) {
      const run = encodeRun(records, at, this.count, baseMs, appendedMs);
      if (run === null) return at;
      if (this.#length + run.bytes.length > this.#output.capacity) this.#grow(run.bytes.length);
      this.#output.buffer.set(run.bytes, this.#length);
      this.#length += run.bytes.length;
      this.#maxTimestamp = Math.max(this.#maxTimestamp, baseMs + run.timeDeltaMax);
      this.count = run.nextIndex;
      at += run.storedSize;
    }
  }

  #writeRecord(source: Bytes, timestamp: number, isMarked: boolean): void {
    const { keyStart, keyEnd, valueStart, valueEnd, headersCount } = this.#reader;
    if (this.count === 0) this.#baseTimestamp = timestamp;
    if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp;
    const timeDelta = timestamp - this.#baseTimestamp;
    const keySize = keyStart < 0 ? -1 : keyEnd - keyStart;
    const valueSize = valueStart < 0 ? -1 : valueEnd - valueStart;
    const headersSize =
      (headersCount === 0 ? 0 : this.#measureHeaders()) + (isMarked ? COPY_HEADER.length : 0);
    const ownCount = headersCount > 0 && this.#nulls !== null ? headersCount - 1 : headersCount;
    const headerCount = ownCount + Number(isMarked);
    const numbersSize =
      varintSize(timeDelta) + varintSize(this.#skipped + this.count) + varintSize(headerCount);
    const size = 1 + numbersSize + fieldSize(keySize) + fieldSize(valueSize) + headersSize;
    if (this.#length + LENGTH_SIZE_MAX + size > this.#output.capacity) this.#grow(LENGTH_SIZE_MAX + size);
    this.#writeVarint(size);
    this.#output.view.setUint8(this.#length++, 0);
    this.#writeVarint(timeDelta);
    this.#writeVarint(this.#skipped + this.count++);
    this.#writeField(source, keyStart, keySize);
    this.#writeField(source, valueStart, valueSize);
    this.#writeVarint(headerCount);
    if (ownCount > 0) this.#writeHeaders(source, ownCount);
    if (isMarked) this.#writeBytes(COPY_HEADER, 0, COPY_HEADER.length);
  }

  /** Sets `#nulls`, and returns the size of the other headers. A null value has the size of an empty one. */
  #measureHeaders(): number {
    const { buffer, headersStart, headersEnd } = this.#reader;
    let size = 0;
    for (let at = headersStart; at < headersEnd;) {
      const nameSize = readU16(buffer, at);
      const valueSize = readU16(buffer, at + 2 + nameSize);
      const end = at + 4 + nameSize + valueSize;
      this.#nulls = end === headersEnd ? decodeNullList(buffer, at) : null;
      if (this.#nulls === null) size += fieldSize(nameSize) + fieldSize(valueSize);
      at = end;
    }
    return size;
  }

  #writeHeaders(source: Bytes, count: number): void {
    const { buffer, headersStart } = this.#reader;
    for (let i = 0, at = headersStart; i < count; i++) {
      const nameSize = readU16(buffer, at);
      const valueSize = readU16(buffer, at + 2 + nameSize);
      this.#writeField(source, at + 2, nameSize);
      this.#writeField(source, at + 4 + nameSize, valueSize === 0 && this.#nulls?.has(i) ? -1 : valueSize);
      at += 4 + nameSize + valueSize;
    }
  }

  #writeField(source: Bytes, from: number, size: number): void {
    this.#writeVarint(size);
    if (size > 0) this.#writeBytes(source, from, size);
  }

  #writeBytes(source: Bytes, from: number, size: number): void {
    source.copyTo(from, size, this.#output, this.#length);
    this.#length += size;
  }

  /** Writes the zigzag encoding. Only a difference of times can be too large for 32-bit arithmetic. */
  #writeVarint(value: number): void {
    const { view } = this.#output;
    let at = this.#length;
    if (isShort(value)) {
      let zigzag = (value << 1) ^ (value >> 31);
      for (; zigzag >= 128; zigzag >>= 7) view.setUint8(at++, zigzag | 128);
      view.setUint8(at++, zigzag);
    } else {
      // Doubling the value would round it.
      const half = value < 0 ? -value - 1 : value;
      let byte = ((half & 63) << 1) | (value < 0 ? 1 : 0);
      for (let rest = Math.floor(half / 64); rest > 0; rest = Math.floor(rest / 128)) {
        view.setUint8(at++, byte | 128);
        byte = rest & 127;
      }
      view.setUint8(at++, byte);
    }
    this.#length = at;
  }

  #grow(size: number): void {
    this.#output = Bytes.allocate(this.#length + size + (this.#length >> 2), this.#output, this.#length);
  }
}

const isShort = (value: number): boolean => value > -SHORT_END && value < SHORT_END;

function varintSize(value: number): number {
  const half = value < 0 ? -value - 1 : value;
  if (half < 64) return 1;
  let size = 2;
  for (let end = 64 * 128; half >= end; end *= 128) size++;
  return size;
}

/** The size of a field with its length. A negative size stands for null. */
function fieldSize(size: number): number {
  return varintSize(size) + Math.max(0, size);
}
