// The four codecs of Kafka's producers. Fetch responses are uncompressed, so nothing is encoded.
import * as zlib from 'node:zlib';
import { KafkaCode, KafkaRefusal, MalformedError } from '../../kafka-wire/errors.ts';
import { decodeLz4 } from './lz4.ts';
import { decodeSnappy } from './snappy.ts';
import { batchTooLarge, OutputWindow } from './window.ts';

export const Codec = { NONE: 0, GZIP: 1, SNAPPY: 2, LZ4: 3, ZSTD: 4 } as const;

/** @throws MalformedError, or KafkaError if the result exceeds `sizeMax` or the codec is unavailable */
export function decompress(codec: number, packed: Buffer, sizeMax: number): Buffer {
  switch (codec) {
    case Codec.NONE:
      if (packed.length > sizeMax) throw batchTooLarge(sizeMax);
      return packed;
    case Codec.GZIP:
      return withZlib(zlib.gunzipSync, packed, sizeMax);
    case Codec.SNAPPY:
    case Codec.LZ4: {
      const out = new OutputWindow(sizeMax);
      (codec === Codec.SNAPPY ? decodeSnappy : decodeLz4)(packed, out);
      return out.bytes;
    }
    case Codec.ZSTD: {
      if (zlib.zstdDecompressSync !== undefined) return withZlib(zlib.zstdDecompressSync, packed, sizeMax);
      const message = 'zstd needs Node.js 22.15 or newer: upgrade the runtime, or choose lz4, snappy or gzip';
      throw new KafkaRefusal(KafkaCode.UNSUPPORTED_COMPRESSION_TYPE, message);
    }
    default:
      throw new KafkaRefusal(KafkaCode.UNSUPPORTED_COMPRESSION_TYPE, `compression type ${codec} is unknown`);
  }
}

type Decompress = (packed: Buffer, options: { maxOutputLength: number }) => Buffer;

function withZlib(run: Decompress, packed: Buffer, sizeMax: number): Buffer {
  try {
    return run(packed, { maxOutputLength: sizeMax });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw batchTooLarge(sizeMax);
    throw new MalformedError('the records cannot be decompressed', { cause: error });
  }
}
