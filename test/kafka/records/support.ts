// What the tests of src/kafka/records/ share.
import { isDeepStrictEqual } from 'node:util';
import * as assert from 'uvu/assert';
import { KafkaError, MalformedError } from '../../../src/kafka-wire/errors.ts';
import type { BatchLimits } from '../../../src/kafka/records/decode.ts';
import { encodeBatches, type StoredBatch } from '../../../src/kafka/records/encode.ts';
import { unpackedSize } from '../../../src/replica/records/unpack.ts';
import { batchCount, stampBatch } from '../../../src/wire/batch.ts';
import type { Prng } from '../../support/prng.ts';
import { type DecodedRecord, decodeBatches, type RecordInput, USUAL_TIME } from '../support/batches.ts';

export const LIMITS: BatchLimits = { partSizeMax: 1024 * 1024, rawSizeMax: 8 * 1024 * 1024 };
export const APPEND_TIME = 1_800_000_000_000;

/** Stamps sidelog's batches as a leader does, and places them in one buffer at an odd position. */
export function stored(batches: readonly Buffer[], firstOffset = 0): StoredBatch[] {
  const buffer = Buffer.concat([Buffer.alloc(3), ...batches]).subarray(1);
  let [at, offset] = [2, firstOffset];
  return batches.map((batch, index) => {
    stampBatch(buffer, at, index + 1, 1, offset, APPEND_TIME);
    offset += batchCount(batch, 0);
    at += batch.length;
    return { buffer, at: at - batch.length };
  });
}

/** The records that a consumer gets from `offset` on. */
export function fetched(batches: readonly StoredBatch[], offset = 0): DecodedRecord[] {
  const size = batches.reduce((sum, { buffer, at }) => sum + unpackedSize(buffer, at), 0);
  return decodeBatches(encodeBatches(batches, offset, size));
}

/** Like `assert.equal`, which is too slow for large buffers. */
export function assertSame(actual: unknown, expected: unknown, message?: string): void {
  assert.ok(isDeepStrictEqual(actual, expected), message);
}

/** Asserts that `work` throws Kafka's error `code`, or a MalformedError. */
export function assertRefused(work: () => unknown, code: number | 'malformed', text = /./): void {
  try {
    work();
  } catch (error) {
    if (!(error instanceof KafkaError || error instanceof MalformedError)) throw error;
    assert.is(error instanceof KafkaError ? error.code : 'malformed', code, `${error.message}: ${work}`);
    assert.match(error.message, text);
    return;
  }
  assert.unreachable(`it was accepted: ${work}`);
}

/** Bytes with repetitions at all distances, so that they compress into literals and matches. */
export function compressible(prng: Prng, size: number): Buffer {
  const bytes = Buffer.alloc(size);
  for (let at = 0; at < size;) {
    const end = Math.min(size, at + 1 + prng.next(prng.pick([4, 20, 300])));
    const distance = at > 0 && prng.chance(0.6) ? 1 + prng.next(Math.min(at, prng.pick([8, 70_000]))) : 0;
    for (; at < end; at++) bytes[at] = distance > 0 ? bytes[at - distance]! : prng.next(256);
  }
  return bytes;
}

export function randomRecord(prng: Prng): RecordInput {
  const bytes = (): Buffer => compressible(prng, prng.next(prng.pick([1, 10, 70, 300])));
  return {
    key: prng.chance(0.4) ? null : bytes(),
    value: prng.chance(0.1) ? null : bytes(),
    headers: Array.from({ length: prng.pick([0, 0, 1, 4]) }, () => [prng.pick(['', 'a', 'größe']), bytes()]),
    timestamp: USUAL_TIME + prng.pick([-1, 1]) * prng.next(2 ** prng.next(33)),
  };
}
