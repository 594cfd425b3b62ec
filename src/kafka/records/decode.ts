// Converts a producer's record batch into one or more uncompressed batches of sidelog.
//
// Invariant: a batch is converted completely or refused. Every converted record reads back with the same key, value,
// headers and time.
import { crc32 } from 'node:zlib';
import { fillHeader, LINKED_PRODUCER } from '../../wire/batch.ts';
import { isUtf8Range, setU64 } from '../../wire/bytes.ts';
import { BATCH_HEADER_SIZE, BATCH_RECORDS_MAX, NONE, RECORD_FIXED_SIZE, U16_MAX } from '../../wire/limits.ts';
import { RECORD_HEADERS, RECORD_KEY, RECORD_NULL_VALUE } from '../../wire/record.ts';
import type { ConvertedBatch } from '../leader/operations.ts';
import { KafkaCode, KafkaError, KafkaRefusal, MalformedError } from '../../kafka-wire/errors.ts';
import { MessageReader, type ValueOf } from '../../kafka-wire/schema.ts';
import { Bytes } from '../../kafka-wire/copy.ts';
import { crc32c } from '../../kafka-wire/crc32c.ts';
import { Codec, decompress } from './decompress.ts';
import {
  AT_ATTRIBUTES,
  AT_LEADER_EPOCH,
  AT_MAGIC,
  Attribute,
  batchHeader,
  HEADER_SIZE,
  MAGIC,
} from '../../kafka-wire/format.ts';
import {
  encodeNullList,
  isNullListName,
  NULL_HEADERS_MAX,
  STORED_ZERO_TIMESTAMP,
  ZERO_TIMESTAMP,
} from '../../kafka-wire/null-headers.ts';
import { batchTooLarge } from './window.ts';

export interface BatchLimits {
  /** The size of one of sidelog's batches. */
  readonly partSizeMax: number;
  /** The size of the uncompressed records, both before and after the conversion. */
  readonly rawSizeMax: number;
}

/** A record of sidelog begins with its length, flags and client time. */
const RECORD_HEAD_SIZE = 4 + RECORD_FIXED_SIZE;
const AT_CLIENT_TIME = 5;
const KAFKA_RECORD_SIZE_MIN = 7;
const NO_TIMESTAMP = -1;
const TOO_MANY_HEADERS = 'a record must have at most 65,535 headers, and at most 10,000 with a null value';

export const NO_TRANSACTIONS = 'sidelog has no transactions: remove transactional.id from the producer';

const invalid = (message: string): KafkaError => new KafkaRefusal(KafkaCode.INVALID_RECORD, message);

export function isCompressed(batch: Buffer): boolean {
  return batch.length >= HEADER_SIZE && (batch[AT_ATTRIBUTES + 1]! & Attribute.CODEC) !== Codec.NONE;
}

/** Returns the producer's id, epoch and sequence number from a batch that may be invalid. */
export function sequenceOf(batch: Buffer): Pick<ConvertedBatch, 'producerId' | 'epoch' | 'sequence'> {
  const header = batch.length < HEADER_SIZE ? null : batchHeader.read(new MessageReader(batch));
  if (header === null || header.producerId < 0) return { producerId: NONE, epoch: 0, sequence: 0 };
  return { producerId: header.producerId, epoch: header.producerEpoch, sequence: header.baseSequence };
}

/** @throws KafkaError */
export function convertBatch(batch: Buffer, limits: BatchLimits): ConvertedBatch {
  try {
    const header = readHeader(batch);
    const records = decompress(
      header.attributes & Attribute.CODEC,
      batch.subarray(HEADER_SIZE),
      limits.rawSizeMax,
    );
    const converter = new RecordConverter(records, header.count, limits);
    for (let i = 0; i < header.count; i++) converter.convert(i, header.baseTimestamp);
    if (header.producerId < 0) return { producerId: NONE, epoch: 0, sequence: 0, ...converter.finish(false) };
    const { producerId, producerEpoch: epoch, baseSequence: sequence } = header;
    return { producerId, epoch, sequence, ...converter.finish(true) };
  } catch (error) {
    throw error instanceof MalformedError ? invalid(`the batch is malformed: ${error.message}`) : error;
  }
}

function readHeader(batch: Buffer): ValueOf<typeof batchHeader> {
  if (batch.length > AT_MAGIC && batch[AT_MAGIC] !== MAGIC)
    throw invalid('records must have the format of Kafka 0.11 or newer (magic 2)');
  const header = batchHeader.read(new MessageReader(batch));
  const size = AT_LEADER_EPOCH + header.length;
  if (size !== batch.length) throw invalid('a partition must have exactly one complete batch');
  if (header.crc >>> 0 !== crc32c(batch, AT_ATTRIBUTES, size))
    throw new KafkaError(KafkaCode.CORRUPT_MESSAGE, 'the checksum of the batch is wrong');
  if (header.attributes & (Attribute.TRANSACTIONAL | Attribute.CONTROL)) throw invalid(NO_TRANSACTIONS);
  if (header.attributes & Attribute.LOG_APPEND_TIME)
    throw new KafkaRefusal(
      KafkaCode.INVALID_TIMESTAMP,
      'a producer must not set the timestamp type LogAppendTime',
    );
  if (header.count < 1 || header.lastOffsetDelta !== header.count - 1)
    throw new MalformedError('its number of records is invalid');
  const { producerId, producerEpoch, baseSequence } = header;
  if (producerId >= 0 && (!Number.isSafeInteger(producerId) || producerEpoch < 0 || baseSequence < 0))
    throw new MalformedError('its producer id, epoch or sequence number is invalid');
  return header;
}

/** Writes all parts into one buffer, each behind the room for its header. */
class RecordConverter {
  readonly #input: Bytes;
  readonly #limits: BatchLimits;
  /** The times are stored last, because the checksum omits them. Some clients renew them in a retry. */
  readonly #times: Float64Array;
  readonly #parts: { readonly start: number; end: number; count: number }[] = [];
  #at = 0;
  /** The end of the record that is being read. */
  #end = 0;
  /** The header to add to that record, if it has headers. */
  #nullList: Buffer | null = null;
  #output: Bytes;
  #length = 0;

  constructor(input: Buffer, count: number, limits: BatchLimits) {
    if (count * KAFKA_RECORD_SIZE_MIN > input.length)
      throw new MalformedError('its number of records is invalid');
    this.#input = new Bytes(input);
    this.#times = new Float64Array(count);
    this.#limits = limits;
    // A record without headers grows by at most 8 bytes.
    this.#output = Bytes.allocate(Math.min(BATCH_HEADER_SIZE + input.length + 8 * count, limits.rawSizeMax));
  }

  convert(index: number, baseTimestamp: number): void {
    this.#end = this.#input.length;
    const length = this.#varint();
    if (length < 0) throw new MalformedError('a record has a negative length');
    if (length > this.#end - this.#at) throw new MalformedError('a record is truncated');
    this.#end = this.#at + length;
    // The first byte holds the record's attributes, which Kafka does not use.
    this.#skip(1);
    const timestamp = baseTimestamp + this.#varint();
    this.#times[index] = checkedTime(timestamp);
    if (this.#varint() !== index) throw new MalformedError('the offsets of its records are not consecutive');
    const keySize = this.#varint();
    const keyAt = this.#skip(keySize);
    const valueSize = this.#varint();
    const valueAt = this.#skip(valueSize);
    const headerCount = this.#varint();
    const headersAt = this.#at;
    const hasHeaders = headerCount !== 0 || timestamp === 0;
    const headersSize = hasHeaders ? this.#measureHeaders(headerCount, timestamp === 0) : 0;
    if (this.#at !== this.#end) throw new MalformedError('a record does not have its declared length');
    if (keySize > U16_MAX) throw invalid('a key must have at most 65,535 bytes');

    const size = RECORD_HEAD_SIZE + (keySize < 0 ? 0 : 2 + keySize) + headersSize + Math.max(0, valueSize);
    const start = this.#place(size);
    const target = this.#output.view;
    const flags =
      (keySize < 0 ? 0 : RECORD_KEY) |
      (hasHeaders ? RECORD_HEADERS : 0) |
      (valueSize < 0 ? RECORD_NULL_VALUE : 0);
    target.setUint32(start, size - 4);
    target.setUint8(start + 4, flags);
    target.setUint32(start + AT_CLIENT_TIME, 0);
    target.setUint32(start + AT_CLIENT_TIME + 4, 0);
    let to = start + RECORD_HEAD_SIZE;
    if (keySize >= 0) to = this.#writeSized(keyAt, keySize, to);
    if (hasHeaders) to = this.#writeHeaders(headersAt, headerCount, to);
    if (valueSize > 0) this.#input.copyTo(valueAt, valueSize, this.#output, to);
  }

  /** The parts of an idempotent producer are marked as linked, because each follows the entry of its cursor. */
  finish(isIdempotent: boolean): Pick<ConvertedBatch, 'checksum' | 'parts'> {
    if (this.#at !== this.#input.length) throw new MalformedError('it has more records than it declares');
    const target = this.#output.view;
    let checksum = 0;
    let index = 0;
    const parts = this.#parts.map(({ start, end, count }) => {
      const part = this.#output.buffer.subarray(start, end);
      if (isIdempotent) checksum = crc32(part.subarray(BATCH_HEADER_SIZE), checksum);
      for (let at = start + BATCH_HEADER_SIZE; at < end; at += 4 + target.getUint32(at))
        setU64(target, at + AT_CLIENT_TIME, this.#times[index++]!);
      fillHeader(part, 0, count, isIdempotent ? { producerId: LINKED_PRODUCER } : {});
      return part;
    });
    return { checksum, parts };
  }

  /** Validates the headers, sets `#nullList`, and returns their converted size. */
  #measureHeaders(count: number, hasZeroTimestamp: boolean): number {
    if (count < 0) throw new MalformedError('a record has a negative number of headers');
    if (count > U16_MAX) throw invalid(TOO_MANY_HEADERS);
    const { buffer } = this.#input;
    let nulls: number[] | null = null;
    let size = 2;
    for (let i = 0; i < count; i++) {
      const nameSize = this.#varint();
      if (nameSize < 0 || !isUtf8Range(buffer, this.#skip(nameSize), this.#at))
        throw invalid('the name of a header must be UTF-8');
      // Without a list after it, a Fetch would take the producer's own header for the list.
      if (i === count - 1 && isNullListName(buffer, this.#at - nameSize, nameSize)) nulls ??= [];
      const valueSize = this.#varint();
      if (valueSize < 0) {
        nulls ??= [];
        nulls.push(i);
      }
      this.#skip(valueSize);
      if (Math.max(nameSize, valueSize) > U16_MAX)
        throw invalid('the name and the value of a header must each have at most 65,535 bytes');
      size += 4 + nameSize + Math.max(0, valueSize);
    }
    if (hasZeroTimestamp) nulls = [...(nulls ?? []), ZERO_TIMESTAMP];
    if (nulls !== null && (nulls.length > NULL_HEADERS_MAX || count === U16_MAX))
      throw invalid(TOO_MANY_HEADERS);
    this.#nullList = nulls === null ? null : encodeNullList(nulls);
    return size + (this.#nullList?.length ?? 0);
  }

  #writeHeaders(from: number, count: number, start: number): number {
    const nullList = this.#nullList;
    this.#at = from;
    this.#output.view.setUint16(start, nullList === null ? count : count + 1);
    let to = start + 2;
    // Names and values have the same layout.
    for (let i = 0; i < 2 * count; i++) {
      const size = Math.max(0, this.#varint());
      to = this.#writeSized(this.#skip(size), size, to);
    }
    return nullList === null ? to : to + nullList.copy(this.#output.buffer, to);
  }

  #writeSized(from: number, size: number, to: number): number {
    this.#output.view.setUint16(to, size);
    this.#input.copyTo(from, size, this.#output, to + 2);
    return to + 2 + size;
  }

  /** Returns the position for a record of `size` bytes, in a new part if the current one is full. */
  #place(size: number): number {
    const { partSizeMax } = this.#limits;
    let part = this.#parts[this.#parts.length - 1];
    if (
      part === undefined ||
      part.end - part.start + size > partSizeMax ||
      part.count === BATCH_RECORDS_MAX
    ) {
      if (BATCH_HEADER_SIZE + size > partSizeMax) {
        const message = `a record must have at most ${partSizeMax - BATCH_HEADER_SIZE} bytes: raise --max-batch`;
        throw new KafkaRefusal(KafkaCode.MESSAGE_TOO_LARGE, message);
      }
      part = { start: this.#length, end: 0, count: 0 };
      this.#parts.push(part);
      this.#length += BATCH_HEADER_SIZE;
    }
    this.#length += size;
    if (this.#length > this.#output.capacity) this.#grow();
    part.end = this.#length;
    part.count++;
    return this.#length - size;
  }

  #grow(): void {
    const { rawSizeMax } = this.#limits;
    if (this.#length > rawSizeMax) throw batchTooLarge(rawSizeMax);
    const size = Math.min(rawSizeMax, this.#length + (this.#length >> 2));
    this.#output = Bytes.allocate(size, this.#output, this.#output.capacity);
  }

  /** Passes over a field, and returns its position. A negative size stands for null. */
  #skip(size: number): number {
    const at = this.#at;
    if (size > this.#end - at) throw new MalformedError('a record is truncated');
    if (size > 0) this.#at = at + size;
    return at;
  }

  /** Reads a zigzag-encoded integer. Nearly all have at most three bytes, which need no floating point. */
  #varint(): number {
    const { view } = this.#input;
    let zigzag = 0;
    for (let at = this.#at, shift = 0; shift < 21 && at < this.#end; shift += 7) {
      const byte = view.getUint8(at++);
      zigzag |= (byte & 127) << shift;
      if (byte >= 128) continue;
      this.#at = at;
      return (zigzag >> 1) ^ ((zigzag << 31) >> 31);
    }
    return this.#longVarint();
  }

  /** The result is exact up to ±2^53. */
  #longVarint(): number {
    const { view } = this.#input;
    let byte = view.getUint8(this.#skip(1));
    const isNegative = (byte & 1) === 1;
    let half = (byte & 127) >> 1;
    for (let unit = 64; byte >= 128; unit *= 128) {
      if (unit > 2 ** 62) throw new MalformedError('a number has too many bytes');
      byte = view.getUint8(this.#skip(1));
      half += (byte & 127) * unit;
    }
    return isNegative ? -half - 1 : half;
  }
}

/** Returns the client time for a Kafka timestamp. The value 0 means that it is unset. */
function checkedTime(timestamp: number): number {
  if (timestamp === 0) return STORED_ZERO_TIMESTAMP;
  if (timestamp >= NO_TIMESTAMP && timestamp <= Number.MAX_SAFE_INTEGER) return Math.max(0, timestamp);
  throw new KafkaRefusal(
    KafkaCode.INVALID_TIMESTAMP,
    'a timestamp must be -1, or from 0 to 2^53 - 1 milliseconds',
  );
}
