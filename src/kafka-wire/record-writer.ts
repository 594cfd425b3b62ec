// Converts stored records into the records of an uncompressed batch of Kafka.
import { readU16 } from '../wire/bytes.ts';
import type { RecordReader } from '../wire/record.ts';
import { Bytes } from './copy.ts';
import { HEADER_SIZE } from './format.ts';
import { decodeNullList } from './null-headers.ts';
import { MessageWriter } from './schema.ts';

/** The size of a record's length field, at most. */
const LENGTH_SIZE_MAX = 5;
const SHORT_END = 2 ** 29;

/** Headers in Kafka's encoding, which follow a record's own. */
export interface EncodedHeaders {
  readonly bytes: Bytes;
  readonly count: number;
}

export function encodeHeaders(headers: readonly (readonly [name: string, value: string])[]): EncodedHeaders {
  const w = new MessageWriter(0);
  for (const field of headers.flat().map((text) => Buffer.from(text))) {
    // The zigzag encoding of a positive number is twice that number.
    w.unsignedVarint(2 * field.length);
    w.raw(field);
  }
  return { bytes: new Bytes(w.view()), count: headers.length };
}

export class RecordWriter {
  count = 0;
  baseTimestamp = 0;
  maxTimestamp = 0;
  /** The number of offsets in the gaps so far. */
  protected skipped = 0;
  protected output: Bytes;
  protected length = HEADER_SIZE;
  /** The indexes of the null headers in the current record, if it has headers and the last one lists them. */
  #nulls: ReadonlySet<number> | null = null;

  /** `expectedSize` is the stored size of the records. */
  constructor(expectedSize: number) {
    this.output = Bytes.allocate(HEADER_SIZE + LENGTH_SIZE_MAX + expectedSize + (expectedSize >> 5));
  }

  /** The records so far, behind the uninitialized room for the batch's header. */
  get batch(): Buffer {
    return this.output.buffer.subarray(0, this.length);
  }

  /** Appends the reader's current record, whose bytes are in `source`. */
  write(reader: RecordReader, source: Bytes, timestamp: number, added: EncodedHeaders | null): void {
    const { keyStart, keyEnd, valueStart, valueEnd, headersCount } = reader;
    if (this.count === 0) this.baseTimestamp = timestamp;
    if (timestamp > this.maxTimestamp) this.maxTimestamp = timestamp;
    const timeDelta = timestamp - this.baseTimestamp;
    const keySize = keyStart < 0 ? -1 : keyEnd - keyStart;
    const valueSize = valueStart < 0 ? -1 : valueEnd - valueStart;
    const headersSize =
      (headersCount === 0 ? 0 : this.#measureHeaders(reader)) + (added === null ? 0 : added.bytes.length);
    const ownCount = headersCount > 0 && this.#nulls !== null ? headersCount - 1 : headersCount;
    const headerCount = ownCount + (added === null ? 0 : added.count);
    const numbersSize =
      varintSize(timeDelta) + varintSize(this.skipped + this.count) + varintSize(headerCount);
    const size = 1 + numbersSize + fieldSize(keySize) + fieldSize(valueSize) + headersSize;
    if (this.length + LENGTH_SIZE_MAX + size > this.output.capacity) this.grow(LENGTH_SIZE_MAX + size);
    this.#writeVarint(size);
    this.output.view.setUint8(this.length++, 0);
    this.#writeVarint(timeDelta);
    this.#writeVarint(this.skipped + this.count++);
    this.#writeField(source, keyStart, keySize);
    this.#writeField(source, valueStart, valueSize);
    this.#writeVarint(headerCount);
    if (ownCount > 0) this.#writeHeaders(reader, source, ownCount);
    if (added !== null) this.#writeBytes(added.bytes, 0, added.bytes.length);
  }

  /** Sets `#nulls`, and returns the size of the other headers. A null value has the size of an empty one. */
  #measureHeaders(reader: RecordReader): number {
    const { buffer, headersStart, headersEnd } = reader;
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

  #writeHeaders(reader: RecordReader, source: Bytes, count: number): void {
    const { buffer, headersStart } = reader;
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
    source.copyTo(from, size, this.output, this.length);
    this.length += size;
  }

  /** Writes the zigzag encoding. Only a difference of times can be too large for 32-bit arithmetic. */
  #writeVarint(value: number): void {
    const { view } = this.output;
    let at = this.length;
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
    this.length = at;
  }

  protected grow(size: number): void {
    this.output = Bytes.allocate(this.length + size + (this.length >> 2), this.output, this.length);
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
