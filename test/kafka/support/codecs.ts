// Small encoders for the compression types of Kafka's producers. They favor clarity over speed and ratio.
import * as zlib from 'node:zlib';

export const HAS_ZSTD = zlib.zstdCompressSync !== undefined;

/** Literal bytes, followed by a copy of `size` earlier bytes. The last sequence has the size 0. */
interface Sequence {
  readonly literal: Buffer;
  readonly distance: number;
  readonly size: number;
}

const MATCH_SIZE_MIN = 4;
const DISTANCE_MAX = 65_535;
/** LZ4 requires a block to end with literals. */
const LAST_LITERALS = 12;

function findSequences(raw: Buffer): Sequence[] {
  const sequences: Sequence[] = [];
  const seen = new Map<number, number>();
  const end = raw.length - LAST_LITERALS;
  let literalStart = 0;
  for (let at = 0; at + MATCH_SIZE_MIN <= end;) {
    const word = raw.readInt32LE(at);
    const distance = at - (seen.get(word) ?? -Infinity);
    seen.set(word, at);
    if (distance > DISTANCE_MAX) {
      at++;
      continue;
    }
    let size = MATCH_SIZE_MIN;
    while (at + size < end && raw[at + size] === raw[at + size - distance]) size++;
    sequences.push({ literal: raw.subarray(literalStart, at), distance, size });
    at += size;
    literalStart = at;
  }
  return [...sequences, { literal: raw.subarray(literalStart), distance: 0, size: 0 }];
}

export function littleEndian(value: number, size: number): Buffer {
  const bytes = Buffer.alloc(size);
  bytes.writeUIntLE(value, 0, size);
  return bytes;
}

export function unsignedVarint(value: bigint): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return Buffer.from([...bytes, Number(rest)]);
}

function blocksOf(raw: Buffer, size: number): Buffer[] {
  return Array.from({ length: Math.ceil(raw.length / size) }, (_, i) =>
    raw.subarray(i * size, (i + 1) * size),
  );
}

/** One raw snappy block, as librdkafka sends it. */
export function snappyBlock(raw: Buffer): Buffer {
  const chunks = [unsignedVarint(BigInt(raw.length))];
  for (const { literal, distance, size } of findSequences(raw)) {
    const last = literal.length - 1;
    const lengthSize = Math.ceil(last.toString(16).length / 2);
    if (last >= 60) chunks.push(Buffer.of((59 + lengthSize) << 2), littleEndian(last, lengthSize), literal);
    else if (last >= 0) chunks.push(Buffer.of(last << 2), literal);
    const matches: number[] = [];
    for (let left = size; left > 0; left -= 64) {
      const step = Math.min(left, 64);
      if (step >= 4 && step < 12 && distance < 2048)
        matches.push(((distance >> 8) << 5) | ((step - 4) << 2) | 1, distance & 255);
      else matches.push(((step - 1) << 2) | 2, distance & 255, distance >> 8);
    }
    chunks.push(Buffer.from(matches));
  }
  return Buffer.concat(chunks);
}

export const SNAPPY_JAVA_HEADER = Buffer.from('82534e41505059000000000100000001', 'hex');

/** The framing of snappy-java. */
export function snappyFramed(raw: Buffer, blockSize = 32 * 1024): Buffer {
  const blocks = blocksOf(raw, blockSize).map(snappyBlock);
  return Buffer.concat([
    SNAPPY_JAVA_HEADER,
    ...blocks.flatMap((block) => [littleEndian(block.length, 4).reverse(), block]),
  ]);
}

export function lz4Block(raw: Buffer): Buffer {
  const rest = (length: number): Buffer[] =>
    length < 15 ? [] : [Buffer.alloc(Math.floor((length - 15) / 255), 255), Buffer.of((length - 15) % 255)];
  return Buffer.concat(
    findSequences(raw).flatMap(({ literal, distance, size }) => {
      const extra = Math.max(0, size - MATCH_SIZE_MIN);
      const token = Buffer.of((Math.min(15, literal.length) << 4) | Math.min(15, extra));
      const match = size === 0 ? [] : [littleEndian(distance, 2), ...rest(extra)];
      return [token, ...rest(literal.length), literal, ...match];
    }),
  );
}

export interface Lz4Options {
  readonly blockSize?: number;
  readonly hasContentSize?: boolean;
  /** Adds the fields for the checksums of the blocks and of the content. Their values are 0. */
  readonly hasChecksums?: boolean;
}

/** An LZ4 frame. A block that does not shrink is stored. The descriptor's checksum is valid only by default. */
export function lz4Frame(raw: Buffer, options: Lz4Options = {}): Buffer {
  const { blockSize = 64 * 1024, hasContentSize = false, hasChecksums = false } = options;
  const checksum = Buffer.alloc(hasChecksums ? 4 : 0);
  const flags = 0x60 | (hasContentSize ? 0x08 : 0) | (hasChecksums ? 0x14 : 0);
  const blocks = blocksOf(raw, blockSize).flatMap((block) => {
    const packed = lz4Block(block);
    return packed.length < block.length
      ? [littleEndian(packed.length, 4), packed, checksum]
      : [littleEndian(2 ** 31 + block.length, 4), block, checksum];
  });
  return Buffer.concat([
    Buffer.of(0x04, 0x22, 0x4d, 0x18, flags, 0x40),
    ...(hasContentSize ? [littleEndian(raw.length, 4), Buffer.alloc(4)] : []),
    Buffer.of(0x82),
    ...blocks,
    Buffer.alloc(4),
    checksum,
  ]);
}

/** `id` is the compression type in a batch's attributes. */
export const CODECS = {
  none: { id: 0, pack: (raw: Buffer): Buffer => raw },
  gzip: { id: 1, pack: (raw: Buffer): Buffer => zlib.gzipSync(raw) },
  snappy: { id: 2, pack: snappyBlock },
  'snappy-java': { id: 2, pack: (raw: Buffer): Buffer => snappyFramed(raw) },
  lz4: { id: 3, pack: (raw: Buffer): Buffer => lz4Frame(raw) },
  zstd: { id: 4, pack: (raw: Buffer): Buffer => zlib.zstdCompressSync(raw) },
} as const;
export type CodecName = keyof typeof CODECS;

/** The codecs that this version of Node.js can encode. */
export const CODEC_NAMES = (Object.keys(CODECS) as CodecName[]).filter((name) => name !== 'zstd' || HAS_ZSTD);
