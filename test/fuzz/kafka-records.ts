// The record batches of Kafka's producers, and the snappy and LZ4 data inside them.
import { KafkaError, MalformedError } from '../../src/kafka-wire/errors.ts';
import { convertBatch } from '../../src/kafka/records/decode.ts';
import { decompress } from '../../src/kafka/records/decompress.ts';
import { checkClientBatch } from '../../src/wire/batch.ts';
import { compressible, fetched, randomRecord, stored } from '../kafka/records/support.ts';
import { encodeBatch, HEADER_SIZE, seal } from '../kafka/support/batches.ts';
import {
  CODEC_NAMES,
  CODECS,
  littleEndian,
  lz4Block,
  lz4Frame,
  snappyBlock,
  snappyFramed,
} from '../kafka/support/codecs.ts';
import type { Target } from './fuzzer.ts';
import type { Mutator } from './mutator.ts';

const LIMITS = { partSizeMax: 1_500, rawSizeMax: 20_000 };

/** Returns null if the input is refused with one of these errors. */
function unlessRefused<T>(work: () => T, ...kinds: (new (...args: never[]) => Error)[]): T | null {
  try {
    return work();
  } catch (error) {
    if (kinds.some((kind) => error instanceof kind)) return null;
    throw error;
  }
}

export const kafkaBatches: Target = {
  name: 'kafka-batches',
  make(mutator) {
    const records = Array.from({ length: 1 + mutator.prng.next(6) }, () => randomRecord(mutator.prng));
    if (mutator.chance(0.3))
      records.push({
        value: '',
        headers: [
          ['sidelog-null-headers', '0'],
          ['a', null],
        ],
      });
    const codec = mutator.chance(0.6) ? 'none' : mutator.pick(CODEC_NAMES);
    const batch = mutator.spoil(encodeBatch(records, { codec, producerId: mutator.pick([-1, 7]) }));
    // With a valid length and checksum, the records are read.
    return batch.length < HEADER_SIZE || mutator.chance(0.1) ? batch : seal(batch);
  },
  take(input) {
    const converted = unlessRefused(() => convertBatch(input, LIMITS), KafkaError);
    if (converted === null) return;
    for (const part of converted.parts) {
      if (checkClientBatch(part, 0, part.length, { maxBatch: LIMITS.partSizeMax, compressions: 1 }) !== 0)
        throw new Error('a converted batch is invalid');
    }
    const count = fetched(stored(converted.parts)).length;
    if (count !== input.readInt32BE(HEADER_SIZE - 4)) throw new Error(`${count} records are read back`);
  },
};

/** A plain decoder for comparison. It checks nothing, so it is used only for blocks that the product accepts. */
class PlainDecoder {
  readonly output: number[] = [];
  readonly #block: Buffer;
  #at = 0;

  constructor(block: Buffer) {
    this.#block = block;
  }

  snappy(): void {
    while (this.#number(1) >= 128);
    while (this.#at < this.#block.length) {
      const tag = this.#number(1);
      const upper = tag >> 2;
      if (tag % 4 === 0) this.#literal(1 + (upper < 60 ? upper : this.#number(upper - 59)));
      else if (tag % 4 === 1) this.#match((tag >> 5) * 256 + this.#number(1), 4 + (upper % 8));
      else this.#match(this.#number(tag % 4 === 2 ? 2 : 4), upper + 1);
    }
  }

  lz4(): void {
    while (this.#at < this.#block.length) {
      const token = this.#number(1);
      this.#literal(this.#lz4Length(token >> 4));
      if (this.#at < this.#block.length) this.#match(this.#number(2), 4 + this.#lz4Length(token % 16));
    }
  }

  #lz4Length(nibble: number): number {
    let length = nibble;
    for (let byte = nibble === 15 ? 255 : 0; byte === 255; length += byte) byte = this.#number(1);
    return length;
  }

  #number(size: number): number {
    this.#at += size;
    return this.#block.readUIntLE(this.#at - size, size);
  }

  #literal(size: number): void {
    for (let i = 0; i < size; i++) this.output.push(this.#number(1));
  }

  #match(distance: number, size: number): void {
    if (distance < 1 || distance > this.output.length)
      throw new Error(`the distance ${distance} was accepted`);
    for (let i = 0; i < size; i++) this.output.push(this.output.at(-distance)!);
  }
}

interface Format {
  readonly name: 'snappy' | 'lz4';
  block(raw: Buffer): Buffer;
  framed(raw: Buffer, mutator: Mutator): Buffer;
  /** Returns what a producer sends for one block. */
  wrap(block: Buffer): Buffer;
}

/** The first byte of an input says whether a single block follows, whose output is then compared. */
function codecTarget({ name, block, framed, wrap }: Format): Target {
  return {
    name,
    make(mutator) {
      const raw = compressible(mutator.prng, mutator.prng.next(mutator.pick([30, 300, 3_000])));
      const isBlock = mutator.chance(0.7);
      return Buffer.concat([
        Buffer.of(Number(isBlock)),
        mutator.spoil(isBlock ? block(raw) : framed(raw, mutator)),
      ]);
    },
    take(input) {
      const [isBlock, bytes] = [input[0] === 1, input.subarray(1)];
      const decode = (): Buffer =>
        decompress(CODECS[name].id, isBlock ? wrap(bytes) : bytes, LIMITS.rawSizeMax);
      const output = unlessRefused(decode, KafkaError, MalformedError);
      if (output === null) return;
      if (output.length > LIMITS.rawSizeMax) throw new Error(`the output has ${output.length} bytes`);
      if (!isBlock) return;
      const plain = new PlainDecoder(bytes);
      plain[name]();
      if (!output.equals(Buffer.from(plain.output))) throw new Error('the output is wrong');
    },
  };
}

export const snappy = codecTarget({
  name: 'snappy',
  block: snappyBlock,
  framed: (raw) => snappyFramed(raw, 200),
  wrap: (block) => block,
});

const EMPTY_FRAME = lz4Frame(Buffer.alloc(0));

export const lz4 = codecTarget({
  name: 'lz4',
  block: lz4Block,
  framed: (raw, mutator) =>
    lz4Frame(raw, { blockSize: 200, hasContentSize: mutator.chance(0.5), hasChecksums: mutator.chance(0.5) }),
  wrap: (block) =>
    Buffer.concat([EMPTY_FRAME.subarray(0, -4), littleEndian(block.length, 4), block, Buffer.alloc(4)]),
});
