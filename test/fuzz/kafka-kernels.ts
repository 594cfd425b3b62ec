// Compares each WebAssembly kernel with the TypeScript code: both must give the same bytes, or the same error.
// The first byte of an input says whether it is plainly valid. The kernel must then do the work.
import { isDeepStrictEqual } from 'node:util';
import { KafkaError, MalformedError } from '../../src/kafka-wire/errors.ts';
import { crc32c } from '../../src/kafka-wire/crc32c.ts';
import { Codec, decompress } from '../../src/kafka/records/decompress.ts';
import { encodeBatches } from '../../src/kafka/records/encode.ts';
import { CRC_KERNEL } from '../../src/kafka-wire/kernels/crc32c.ts';
import { Kernel } from '../../src/kafka-wire/kernels/kernel.ts';
import { RECORDS_KERNEL } from '../../src/kafka/records/kernels/records.ts';
import { SNAPPY_KERNEL } from '../../src/kafka/records/kernels/snappy.ts';
import { buildBatch, fillHeader } from '../../src/wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../src/wire/limits.ts';
import type { RecordInput } from '../../src/wire/record.ts';
import { compressible, stored } from '../kafka/records/support.ts';
import { littleEndian, snappyBlock, snappyFramed, unsignedVarint } from '../kafka/support/codecs.ts';
import type { Prng } from '../support/prng.ts';
import type { Target } from './fuzzer.ts';
import type { Mutator } from './mutator.ts';

interface Comparison {
  readonly name: string;
  readonly kernel: Kernel;
  /** Returns an input that the kernel must handle if `isPlain` is set, and otherwise any input. */
  make(mutator: Mutator, isPlain: boolean): Buffer;
  run(input: Buffer): unknown;
  /** Whether the results of the kernel's calls show that it has handled the input. */
  isHandled(results: readonly number[], input: Buffer): boolean;
}

/** Returns the result of `work` or its refusal, while `load` replaces the loading of every kernel. */
function outcomeWith(load: Kernel['load'], work: () => unknown): unknown {
  const original = Kernel.prototype.load;
  Kernel.prototype.load = load;
  try {
    return work();
  } catch (error) {
    if (error instanceof KafkaError) return `error ${error.code}: ${error.message}`;
    if (error instanceof MalformedError) return `malformed: ${error.message}`;
    throw error;
  } finally {
    Kernel.prototype.load = original;
  }
}

function targetOf({ name, kernel, make, run, isHandled }: Comparison): Target {
  const { load } = Kernel.prototype;
  return {
    name,
    make(mutator) {
      const isPlain = mutator.chance(0.25);
      return Buffer.concat([Buffer.of(Number(isPlain)), make(mutator, isPlain)]);
    },
    take(marked) {
      const input = marked.subarray(1);
      const results: number[] = [];
      function loadAndRecord(this: Kernel): ReturnType<Kernel['load']> {
        const instance = load.call(this);
        if (instance === null) throw new Error('a kernel could not be instantiated');
        // Half of the inputs meet zeros beyond their end, and the others meet what earlier inputs have left.
        if (input.length % 2 === 0) instance.memory.fill(0, 0, Math.min(instance.memory.length, 64 * 1024));
        const record = (...parameters: number[]): number => {
          results.push(instance.run(...parameters));
          return results.at(-1)!;
        };
        return this === kernel ? { ...instance, run: record } : instance;
      }
      const work = (): unknown => run(input);
      if (
        !isDeepStrictEqual(
          outcomeWith(loadAndRecord, work),
          outcomeWith(() => null, work),
        )
      )
        throw new Error('the kernel and the TypeScript code disagree');
      if (marked[0] === 1 && !isHandled(results, input)) throw new Error('the kernel has left a plain input');
    },
  };
}

/** The remainder of the kernel's division, and the chunk that it divides at a time. */
const REMAINDER_SIZE = 3_344;
const CRC_CHUNK_SIZE = 32 * 1024;

export const crcKernel = targetOf({
  name: 'kernel-crc',
  kernel: CRC_KERNEL,
  make({ prng }, isPlain) {
    const borders = [
      2 * REMAINDER_SIZE,
      REMAINDER_SIZE + CRC_CHUNK_SIZE,
      REMAINDER_SIZE + 2 * CRC_CHUNK_SIZE,
    ];
    return prng.bytes(isPlain ? prng.between(8_000, 100_000) : prng.pick(borders) + prng.between(-20, 40));
  },
  run: (input) => crc32c(input, input[0]! % 8, input.length - (input[1]! % 8)),
  isHandled: (results) => results.length >= 2,
});

/** Elements that yield one byte if a check is missing: a distance of 0, a truncated distance, and a wrong length. */
const FLAWED_ELEMENTS = ['020000', '03010000', '0201', 'fc0100000078'].map((hex) => Buffer.from(hex, 'hex'));

/** A block with every form of element, including those that the usual encoders never write. */
function arbitrarySnappyBlock(prng: Prng, isValid: boolean): Buffer {
  const elements: Buffer[] = [];
  let rawSize = 0;
  while (rawSize < 600 || prng.chance(0.98)) {
    const kind = rawSize === 0 ? 0 : prng.next(4);
    const size = kind === 1 ? 4 + prng.next(8) : 1 + prng.next(kind === 0 ? prng.pick([20, 256]) : 64);
    const distance = 1 + prng.next(Math.min(Math.max(1, rawSize), prng.pick([20, 2_047])));
    if (kind === 0) {
      const lengthSize = size <= 60 && prng.chance(0.7) ? 0 : prng.pick([1, 1, 2, 2, 3, 3, 3]);
      const length = lengthSize === 0 ? [] : [littleEndian(size - 1, lengthSize)];
      elements.push(
        Buffer.of((lengthSize === 0 ? size - 1 : 59 + lengthSize) << 2),
        ...length,
        prng.bytes(size),
      );
    } else if (kind === 1) {
      elements.push(Buffer.of(((distance >> 8) << 5) | ((size - 4) << 2) | 1, distance & 255));
    } else {
      elements.push(Buffer.of(((size - 1) << 2) | kind), littleEndian(distance, kind === 2 ? 2 : 4));
    }
    rawSize += size;
  }
  if (!isValid) elements.push(prng.pick(FLAWED_ELEMENTS));
  return Buffer.concat([unsignedVarint(BigInt(rawSize + Number(!isValid))), ...elements]);
}

export const snappyKernel = targetOf({
  name: 'kernel-snappy',
  kernel: SNAPPY_KERNEL,
  make(mutator, isPlain) {
    const { prng } = mutator;
    if (!isPlain && prng.chance(0.2)) return arbitrarySnappyBlock(prng, false);
    const raw = (): Buffer => compressible(prng, 1_000 * prng.between(1, 6));
    const make = prng.pick([
      () => arbitrarySnappyBlock(prng, true),
      () => snappyBlock(raw()),
      () => snappyFramed(raw(), 1_000),
    ]);
    return isPlain ? make() : mutator.spoil(make());
  },
  run: (input) => decompress(Codec.SNAPPY, input, 4 * 1024 * 1024),
  isHandled: (results) => results.length > 0 && results.every((result) => result === 1),
});

/** The lower half of this time is about to overflow. It is five days from the time at which `stored` appends. */
const CARRY_TIME = 419 * 2 ** 32 - 5;
const ODD_TIMES = [1, 2 ** 32, Number.MAX_SAFE_INTEGER, ...[-1, 0, 1].map((ms) => CARRY_TIME + 2 ** 31 + ms)];
const AT_TIME = 5;
const PLAIN_NAMES = ['', 'a', 'traceparent', 'a-name-with-20-bytes', 'n'.repeat(70)];
const ODD_HEADERS: readonly (readonly [string, string])[] = [
  ['größe', 'x'],
  ['sidelog-null-headers', '0'],
  ['sidelog-null-headers', 'no list'],
];

/** `oddChance` is the chance of each feature that the kernel leaves to the TypeScript code. */
function randomStoredRecord(prng: Prng, oddChance: number): RecordInput {
  const bytes = (): Buffer => prng.bytes(prng.next(prng.pick([1, 20, 70, 300])));
  const count = prng.chance(0.01) ? 70 : prng.pick([0, 1, 3]);
  const headers = Array.from({ length: count }, () => [prng.pick(PLAIN_NAMES), bytes()] as const);
  const nearTime = prng.chance(0.2) ? 0 : CARRY_TIME + prng.pick([-1, 1]) * prng.next(2 ** prng.next(30));
  const large = prng.chance(oddChance) ? 70_000 : 9_000;
  return {
    key: prng.chance(0.5) ? null : bytes(),
    value: prng.chance(0.1) ? null : prng.chance(0.03) ? Buffer.alloc(large, prng.next(256)) : bytes(),
    headers: prng.chance(0.5)
      ? undefined
      : [...headers, ...(prng.chance(oddChance) ? [prng.pick(ODD_HEADERS)] : [])],
    clientTime: prng.chance(oddChance) ? prng.pick(ODD_TIMES) : nearTime,
  };
}

/** Returns the position of each record, if the lengths of the records add up. */
function recordStarts(body: Buffer): number[] {
  const starts: number[] = [];
  for (let at = 0; at + 4 <= body.length; at += 4 + body.readUInt32BE(at)) starts.push(at);
  return starts;
}

/** Changes a few bytes among the flags, times and inner sizes. The records' lengths stay valid. */
function spoilFields(prng: Prng, body: Buffer): Buffer {
  const starts = recordStarts(body);
  const nameAt = body.indexOf('größe');
  if (nameAt >= 0 && prng.chance(0.5)) body[nameAt] = 0xff;
  for (let changes = prng.next(3); changes > 0; changes--) {
    const start = prng.pick(starts);
    const at = start + 4 + prng.next(Math.min(body.readUInt32BE(start), prng.pick([1, 3, 16, 40])));
    body[at] = prng.pick([prng.next(8), prng.next(256), 0x20, 0xff, (body[at]! + 1) & 255]);
  }
  return body;
}

/** Gives the records times near the largest valid one, and a few of them a time just above it. */
function withLatestTimes(prng: Prng, body: Buffer): Buffer {
  for (const start of recordStarts(body))
    body.writeBigUInt64BE(2n ** 53n - BigInt(prng.next(30)), start + AT_TIME);
  return body;
}

/** The kernel is not called for a smaller rest of a batch, so the last record has this size. */
const REST_SIZE_MAX = 1024;

export const recordsKernel = targetOf({
  name: 'kernel-records',
  kernel: RECORDS_KERNEL,
  make(mutator, isPlain) {
    const { prng } = mutator;
    const oddChance = isPlain ? 0 : prng.pick([0, 0.01, 0.05]);
    const length = prng.chance(0.05) ? 400 : prng.between(20, 80);
    const records = Array.from({ length }, () => randomStoredRecord(prng, oddChance));
    const body = buildBatch([...records, { value: 'x'.repeat(REST_SIZE_MAX) }]).subarray(BATCH_HEADER_SIZE);
    if (isPlain) return body;
    if (prng.chance(0.1)) return withLatestTimes(prng, body);
    return prng.chance(0.1) ? mutator.spoil(body) : spoilFields(prng, body);
  },
  /** Reads two batches with these records, from the first record and from a later one. */
  run(body) {
    const batch = Buffer.concat([Buffer.alloc(BATCH_HEADER_SIZE), body]);
    const count = Math.max(1, recordStarts(body).length);
    fillHeader(batch, 0, count, {});
    const batches = stored([batch, batch]);
    return [0, body.length % count].map((offset) =>
      encodeBatches(batches, offset, offset === 0 ? 0 : body.length),
    );
  },
  // The first read alone has all records twice, and the second has them at least once.
  isHandled: (sizes, body) =>
    sizes.reduce((sum, size) => sum + size, 0) >= 3 * body.length - 4 - body.readUInt32BE(0),
});
