// Decides which partition of which topic gets a record. Pure.
import { crc32 } from 'node:zlib';
import { NO_UUID } from '../../../kafka-wire/schema.ts';
import {
  type Destination,
  Partitioner,
  type Placement,
} from '../../../replica/modules/forwards/kafka-rounds.ts';
import type { RecordReader } from '../../../wire/record.ts';

const MURMUR_SEED = 0x9747_b28c;
const MURMUR_FACTOR = 0x5bd1_e995;

/** A broker before Kafka 2.8 reports no topic id, so a missing id matches any other. */
export function isSameDestination(a: Destination, b: Destination): boolean {
  const isSameId = a.topicId === b.topicId || a.topicId === NO_UUID || b.topicId === NO_UUID;
  return a.clusterId === b.clusterId && a.topic === b.topic && isSameId;
}

/** The records without a key go to one partition, which has a leader if any does. */
export function placementAt(
  offset: number,
  partitioner: Partitioner,
  hasLeader: readonly boolean[],
): Placement {
  const partitionCount = hasLeader.length;
  const led = hasLeader.flatMap((isLed, partition) => (isLed ? partition : []));
  // Rounds often have equal sizes, so the plain offset would favor some partitions.
  const hash = crc32(String(offset));
  return { partitionCount, partitioner, keylessPartition: led[hash % led.length] ?? hash % partitionCount };
}

/** Returns the partition of the reader's current record. */
export function partitionOf({ buffer, keyStart, keyEnd }: RecordReader, placement: Placement): number {
  if (keyStart < 0) return placement.keylessPartition;
  const hash =
    placement.partitioner === Partitioner.murmur2
      ? murmur2(buffer, keyStart, keyEnd) & 0x7fff_ffff
      : crc32(buffer.subarray(keyStart, keyEnd));
  return hash % placement.partitionCount;
}

/** The 32-bit MurmurHash2 with the seed of Kafka's Java client, as a signed number. */
export function murmur2(buffer: Buffer, start: number, end: number): number {
  let hash = MURMUR_SEED ^ (end - start);
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = buffer[at]! | (buffer[at + 1]! << 8) | (buffer[at + 2]! << 16) | (buffer[at + 3]! << 24);
    const mixed = Math.imul(word, MURMUR_FACTOR);
    hash = Math.imul(hash, MURMUR_FACTOR) ^ Math.imul(mixed ^ (mixed >>> 24), MURMUR_FACTOR);
  }
  if (at < end) hash = Math.imul(hash ^ buffer.readUIntLE(at, end - at), MURMUR_FACTOR);
  hash = Math.imul(hash ^ (hash >>> 13), MURMUR_FACTOR);
  return hash ^ (hash >>> 15);
}
