// The header of Kafka's record batch, in the format with the magic value 2.
import { crc32c } from './crc32c.ts';
import { encodeMessage, int8, int16, int32, int64, leaderEpoch, preset, struct } from './schema.ts';

export const HEADER_SIZE = 61;
/** `length` counts the bytes from here to the end of the batch. */
export const AT_LEADER_EPOCH = 12;
export const AT_MAGIC = 16;
export const AT_CRC = 17;
/** `crc` covers the bytes from here to the end of the batch. */
export const AT_ATTRIBUTES = 21;
const AT_LAST_OFFSET_DELTA = 23;
const AT_PRODUCER_ID = 43;
export const MAGIC = 2;

export const Attribute = { CODEC: 0x07, LOG_APPEND_TIME: 0x08, TRANSACTIONAL: 0x10, CONTROL: 0x20 } as const;

export const batchHeader = struct({
  baseOffset: int64,
  length: int32,
  leaderEpoch,
  magic: preset(int8, MAGIC),
  crc: int32,
  attributes: int16,
  lastOffsetDelta: int32,
  baseTimestamp: int64,
  maxTimestamp: int64,
  producerId: int64,
  producerEpoch: int16,
  baseSequence: int32,
  count: int32,
});

export function offsetAfterBatch(batch: Buffer): number {
  return Number(batch.readBigInt64BE(0)) + batch.readInt32BE(AT_LAST_OFFSET_DELTA) + 1;
}

export interface BatchFields {
  readonly baseOffset: number;
  readonly lastOffsetDelta: number;
  readonly baseTimestamp: number;
  readonly maxTimestamp: number;
  readonly count: number;
  readonly attributes?: number;
  /** The id is in hex, because a number cannot hold all 64 bits. */
  readonly producer?: { readonly id: string; readonly epoch: number; readonly sequence: number } | null;
}

/** Writes the header and the checksum into the start of `batch`. */
export function withHeader(batch: Buffer, fields: BatchFields): Buffer {
  const { producer } = fields;
  const header = encodeMessage(batchHeader, {
    baseOffset: fields.baseOffset,
    length: batch.length - AT_LEADER_EPOCH,
    crc: 0,
    attributes: fields.attributes ?? 0,
    lastOffsetDelta: fields.lastOffsetDelta,
    baseTimestamp: fields.baseTimestamp,
    maxTimestamp: fields.maxTimestamp,
    producerId: -1,
    producerEpoch: producer?.epoch ?? -1,
    baseSequence: producer?.sequence ?? -1,
    count: fields.count,
  });
  batch.set(header);
  if (producer) batch.write(producer.id, AT_PRODUCER_ID, 'hex');
  batch.writeUInt32BE(crc32c(batch, AT_ATTRIBUTES, batch.length), AT_CRC);
  return batch;
}
