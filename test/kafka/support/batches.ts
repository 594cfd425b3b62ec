// Encodes and decodes Kafka's record batches (magic 2). It shares no code with src/kafka/records/, so that a mistake
// there cannot cancel itself out in a round trip.
import { CODECS, type CodecName, unsignedVarint } from './codecs.ts';

type Bytes = Buffer | string | null;

export interface RecordInput {
  readonly value: Bytes;
  readonly key?: Bytes;
  readonly headers?: readonly (readonly [name: Bytes, value: Bytes])[];
  /** Unix milliseconds. The default is USUAL_TIME. */
  readonly timestamp?: number | bigint;
}

export interface DecodedRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: [name: string, value: Buffer | null][];
}

export interface BatchOptions {
  readonly codec?: CodecName;
  readonly producerId?: number | bigint;
  readonly epoch?: number;
  readonly sequence?: number;
  /** The following options replace the correct values. */
  readonly magic?: number;
  readonly attributes?: number;
  readonly count?: number;
  readonly lastOffsetDelta?: number;
  /** The bytes after the header. They are not compressed again. */
  readonly body?: Buffer;
}

export const USUAL_TIME = 1_700_000_000_000;
export const HEADER_SIZE = 61;

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f6_3b78 : 0);
  return crc;
});

export function referenceCrc32c(bytes: Buffer): number {
  let crc = -1;
  for (let i = 0; i < bytes.length; i++) crc = CRC_TABLE[(crc ^ bytes[i]!) & 255]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

export function varint(value: number | bigint): Buffer {
  const wide = BigInt(value);
  return unsignedVarint(wide < 0n ? -2n * wide - 1n : 2n * wide);
}

function sized(bytes: Bytes): Buffer[] {
  return bytes === null ? [varint(-1)] : [varint(Buffer.byteLength(bytes)), Buffer.from(bytes)];
}

const timeOf = (record: RecordInput | undefined): bigint => BigInt(record?.timestamp ?? USUAL_TIME);

/** The uncompressed body of a batch. */
export function encodeRecords(records: readonly (RecordInput | string)[]): Buffer {
  const inputs = records.map(asInput);
  return Buffer.concat(
    inputs.flatMap((record, index) => {
      const { key = null, value, headers = [] } = record;
      const fields = Buffer.concat([
        Buffer.of(0),
        varint(timeOf(record) - timeOf(inputs[0])),
        varint(index),
        ...sized(key),
        ...sized(value),
        varint(headers.length),
        ...headers.flatMap((header) => header.flatMap(sized)),
      ]);
      return sized(fields);
    }),
  );
}

const asInput = (record: RecordInput | string): RecordInput =>
  typeof record === 'string' ? { value: record } : record;

/** A string stands for a record that has only a value. */
export function encodeBatch(records: readonly (RecordInput | string)[], options: BatchOptions = {}): Buffer {
  const { codec = 'none', producerId = -1, count = records.length } = options;
  const { epoch = producerId < 0 ? -1 : 0, sequence = producerId < 0 ? -1 : 0 } = options;
  const times = records.map((record) => timeOf(asInput(record)));
  const baseTime = times[0] ?? timeOf(undefined);
  const header = Buffer.alloc(HEADER_SIZE);
  header.writeInt32BE(-1, 12);
  header.writeInt8(options.magic ?? 2, 16);
  header.writeInt16BE(options.attributes ?? CODECS[codec].id, 21);
  header.writeInt32BE(options.lastOffsetDelta ?? count - 1, 23);
  header.writeBigInt64BE(baseTime, 27);
  header.writeBigInt64BE(times.toSorted((a, b) => Number(b - a))[0] ?? baseTime, 35);
  header.writeBigInt64BE(BigInt(producerId), 43);
  header.writeInt16BE(epoch, 51);
  header.writeInt32BE(sequence, 53);
  header.writeInt32BE(count, 57);
  return seal(Buffer.concat([header, options.body ?? CODECS[codec].pack(encodeRecords(records))]));
}

/** Writes the length and the checksum of a batch, in place. */
export function seal(batch: Buffer): Buffer {
  batch.writeInt32BE(batch.length - 12, 8);
  batch.writeUInt32BE(referenceCrc32c(batch.subarray(21)), 17);
  return batch;
}

function check(holds: boolean, what: string): void {
  if (!holds) throw new Error(`invalid batch: ${what}`);
}

/** Decodes the uncompressed batches of a Fetch response, and throws unless every field is consistent. */
export function decodeBatches(bytes: Buffer): DecodedRecord[] {
  return decodeCompacted(bytes, false).records;
}

/** Like `decodeBatches`, but accepts gaps and empty batches. `nextOffset` is absent if there is no batch. */
export function decodeCompacted(
  bytes: Buffer,
  allowsGaps = true,
): { records: DecodedRecord[]; nextOffset?: number } {
  if (bytes.length === 0) return { records: [] };
  const size = 12 + bytes.readInt32BE(8);
  check(size >= HEADER_SIZE && size <= bytes.length, 'length');
  const batch = bytes.subarray(0, size);
  check(batch[16] === 2, 'magic');
  check(batch.readUInt32BE(17) === referenceCrc32c(batch.subarray(21)), 'checksum');
  check(batch.readInt16BE(21) === 0, 'attributes');
  const cursor = new Cursor(batch, HEADER_SIZE);
  const records = Array.from({ length: batch.readInt32BE(57) }, () => decodeRecord(cursor));
  const baseOffset = Number(batch.readBigInt64BE(0));
  const nextOffset = baseOffset + batch.readInt32BE(23) + 1;
  check(allowsGaps || records.every(({ offset }, index) => offset === baseOffset + index), 'offset delta');
  check(cursor.at === size, 'bytes after the last record');
  const isEmpty = allowsGaps && records.length === 0;
  check(isEmpty || nextOffset - 1 === records.at(-1)?.offset, 'last offset delta');
  const latest = records.reduce((time, { timestamp }) => Math.max(time, timestamp), -1);
  check(batch.readBigInt64BE(35) === BigInt(latest), 'maximum timestamp');
  const rest = decodeCompacted(bytes.subarray(size), allowsGaps);
  return { nextOffset, ...rest, records: records.concat(rest.records) };
}

function decodeRecord(cursor: Cursor): DecodedRecord {
  const { batch } = cursor;
  const size = Number(cursor.varint());
  const start = cursor.at;
  check(batch[cursor.at++] === 0, 'record attributes');
  const timestamp = Number(batch.readBigInt64BE(27) + cursor.varint());
  const offset = Number(batch.readBigInt64BE(0) + cursor.varint());
  const [key, value] = [cursor.sized(), cursor.sized()];
  const headers: DecodedRecord['headers'] = [];
  for (let left = cursor.varint(); left > 0n; left--) headers.push([String(cursor.sized()), cursor.sized()]);
  check(cursor.at - start === size, 'record length');
  return { offset, timestamp, key, value, headers };
}

class Cursor {
  readonly batch: Buffer;
  at: number;

  constructor(batch: Buffer, at: number) {
    this.batch = batch;
    this.at = at;
  }

  varint(): bigint {
    let zigzag = 0n;
    for (let shift = 0n, byte = 128; byte >= 128; shift += 7n) {
      byte = this.batch.readUInt8(this.at++);
      zigzag |= BigInt(byte & 127) << shift;
    }
    return zigzag % 2n === 0n ? zigzag / 2n : -(zigzag + 1n) / 2n;
  }

  sized(): Buffer | null {
    const size = Number(this.varint());
    check(size >= -1 && this.at + size <= this.batch.length, 'field length');
    if (size < 0) return null;
    this.at += size;
    return this.batch.subarray(this.at - size, this.at);
  }
}

/** The records that a consumer must get for `records`, if the first one is stored at `offset`. */
export function expectedRecords(records: readonly (RecordInput | string)[], offset = 0): DecodedRecord[] {
  const toBuffer = (bytes: Bytes = null): Buffer | null => (bytes === null ? null : Buffer.from(bytes));
  return records.map(asInput).map((record, index) => ({
    offset: offset + index,
    timestamp: Number(timeOf(record)),
    key: toBuffer(record.key),
    value: toBuffer(record.value),
    headers: (record.headers ?? []).map(([name, value]) => [String(name), toBuffer(value)]),
  }));
}
