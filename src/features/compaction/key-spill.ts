// A temporary file that divides the keys of a scan into partitions, so that each partition can be counted in memory.
//
// Invariants: the file has no name by the time it has a key, so no crash, backup or bucket keeps an erased key. A
// partition is read back complete and in the order in which it was written, or the read fails.
//
// A partition is a chain of chunks of equal size. Its entries are a stream of bytes, and may span chunks:
//
//   chunk:  u32 checksum  u48 position  u48 next_position  payload
//   entry:  u16 key_length  u32 hash  u32 size  u48 bit  u8 yields  key
import { DiskError, type DiskFile, unlinkIfThere } from '../../index/disk.ts';
import { RoomFor } from '../../replica/context.ts';
import { assert } from '../../wire/assert.ts';
import { Writer } from '../../wire/bytes.ts';
import { indexFolderOf } from '../key-index/key-index.ts';
import { checksumOf } from '../key-index/run-format.ts';
import { createFile } from '../key-index/run-writer.ts';
import type { KeyRange } from './key-table.ts';
import type { CompactionRun } from './run.ts';

export const PARTITIONS_MAX = 64;
const CHUNK_SIZE = { min: 256, max: 64 * 1024 };
const CHUNK_HEAD_SIZE = 16;
const ENTRY_HEAD_SIZE = 17;

/** One record with a key. Producers reuse the object, so it is valid only during a visit. */
export interface KeyEntry {
  key: KeyRange;
  hash: number;
  /** The record's distance from the start of the scan. */
  bit: number;
  size: number;
  /** The record counts only if no earlier one has its key. */
  yields: boolean;
}

/** The disk has no room for the file, has failed, or has returned other bytes. The log itself is not affected. */
export class SpillError extends Error {
  override name = 'SpillError';
}

interface Partition {
  /** The chunk that is being filled, and its place in the file. */
  chunk: Buffer;
  used: number;
  position: number;
  /** The size of all entries. */
  bytes: number;
}

export class KeySpill {
  readonly #run: CompactionRun;
  readonly #chunkSize: number;
  readonly #partitions: Partition[];
  readonly #head = Buffer.alloc(ENTRY_HEAD_SIZE);
  #file: DiskFile | null = null;
  #unwritten: Buffer[] = [];
  #free: Buffer[] = [];
  #chunkCount = 0;
  #fileEnd: number;

  /** The chunks that are being filled take at most a quarter of the table's size. */
  constructor(run: CompactionRun, partitionCount: number) {
    const affordable = Math.floor(run.limits.tableBytes / 4 / PARTITIONS_MAX);
    this.#run = run;
    this.#chunkSize = Math.max(CHUNK_SIZE.min, Math.min(CHUNK_SIZE.max, affordable));
    this.#fileEnd = partitionCount * this.#chunkSize;
    this.#partitions = Array.from({ length: partitionCount }, (_, index) => ({
      chunk: this.#freeChunk(),
      used: CHUNK_HEAD_SIZE,
      position: index * this.#chunkSize,
      bytes: 0,
    }));
  }

  get memoryBytes(): number {
    return this.#chunkCount * this.#chunkSize;
  }

  /** A crash can leave an empty file, which the key index deletes when it is opened. Rejects with SpillError. */
  async open(): Promise<void> {
    const { replica } = this.#run;
    const { disk } = replica.context;
    const folder = indexFolderOf(replica);
    const path = `${folder}/spill.tmp`;
    this.#requireRoom();
    this.#file = await createFile({ node: replica.context, folder }, path).catch(asSpillError);
    await unlinkIfThere(disk, path).catch(asSpillError);
    await disk.syncDirectory(folder).catch(asSpillError);
  }

  add(index: number, { key, hash, bit, size, yields }: KeyEntry): void {
    const partition = this.#partitions[index]!;
    const head = this.#head;
    head.writeUInt16BE(key.keyEnd - key.keyStart, 0);
    head.writeUInt32BE(hash, 2);
    head.writeUInt32BE(size, 6);
    head.writeUIntBE(bit, 10, 6);
    head[16] = yields ? 1 : 0;
    this.#append(partition, head, 0, ENTRY_HEAD_SIZE);
    this.#append(partition, key.buffer, key.keyStart, key.keyEnd);
  }

  /** Writes the chunks that are full. Rejects with SpillError. */
  async flush(): Promise<void> {
    for (const chunk of this.#unwritten.splice(0)) {
      this.#requireRoom();
      this.#run.replica.context.space.accepted(chunk.length);
      await this.#file!.write(chunk, 0, chunk.length, chunk.readUIntBE(4, 6)).catch(asSpillError);
      this.#free.push(chunk);
    }
  }

  /** Writes the remaining entries, and releases the chunks' memory. Rejects with SpillError. */
  async finish(): Promise<void> {
    for (const partition of this.#partitions) {
      if (partition.used > CHUNK_HEAD_SIZE) this.#seal(partition, 0);
      partition.chunk = Buffer.alloc(0);
    }
    await this.flush();
    this.#free = [];
    this.#chunkCount = 0;
  }

  /** Visits the entries of a partition, and awaits `pause` after each chunk. Rejects with SpillError. */
  async read(index: number, visit: (entry: KeyEntry) => void, pause: () => Promise<void>): Promise<void> {
    const chunk = Buffer.allocUnsafeSlow(this.#chunkSize);
    const unvisited = new Writer();
    let position = index * chunk.length;
    for (let left = this.#partitions[index]!.bytes; left > 0; left -= chunk.length - CHUNK_HEAD_SIZE) {
      const size = await this.#file!.read(chunk, 0, chunk.length, position).catch(asSpillError);
      const isIntact = size === chunk.length && chunk.readUInt32BE(0) === checksumOf(chunk.subarray(4));
      if (!isIntact || chunk.readUIntBE(4, 6) !== position) throw new SpillError('a chunk is corrupt');
      position = chunk.readUIntBE(10, 6);
      unvisited.raw(chunk.subarray(CHUNK_HEAD_SIZE, CHUNK_HEAD_SIZE + left));
      const visited = visitEntries(unvisited.view(), visit);
      unvisited.buffer.copyWithin(0, visited, unvisited.length);
      unvisited.length -= visited;
      await pause();
    }
    assert(unvisited.length === 0, 'a partition ends with a complete entry');
  }

  /** Frees the file's space. Never rejects, because nothing depends on the file any more. */
  async close(): Promise<void> {
    await this.#file?.close().catch(() => {});
  }

  #append(partition: Partition, source: Buffer, start: number, end: number): void {
    partition.bytes += end - start;
    for (let at = start; at < end;) {
      const { chunk } = partition;
      let { used } = partition;
      while (at < end && used < chunk.length) chunk[used++] = source[at++]!;
      partition.used = used;
      if (used < chunk.length) return;
      this.#seal(partition, this.#fileEnd);
      partition.chunk = this.#freeChunk();
      partition.used = CHUNK_HEAD_SIZE;
      partition.position = this.#fileEnd;
      this.#fileEnd += chunk.length;
    }
  }

  #seal({ chunk, position }: Partition, nextPosition: number): void {
    chunk.writeUIntBE(position, 4, 6);
    chunk.writeUIntBE(nextPosition, 10, 6);
    chunk.writeUInt32BE(checksumOf(chunk.subarray(4)), 0);
    this.#unwritten.push(chunk);
  }

  #freeChunk(): Buffer {
    if (this.#free.length === 0) this.#chunkCount++;
    return this.#free.pop() ?? Buffer.alloc(this.#chunkSize);
  }

  /** The file leaves as much room for records as it takes, so that it does not cause a refusal. */
  #requireRoom(): void {
    const { space } = this.#run.replica.context;
    if (space.full || !space.admits(RoomFor.RECORDS, this.#fileEnd))
      throw new SpillError('the disk has no room');
  }
}

/** Returns the size of the complete entries at the start of `buffer`. */
function visitEntries(buffer: Buffer, visit: (entry: KeyEntry) => void): number {
  const key = { buffer, keyStart: 0, keyEnd: 0 };
  const entry: KeyEntry = { key, hash: 0, bit: 0, size: 0, yields: false };
  let at = 0;
  while (at + ENTRY_HEAD_SIZE <= buffer.length) {
    key.keyStart = at + ENTRY_HEAD_SIZE;
    key.keyEnd = key.keyStart + buffer.readUInt16BE(at);
    if (key.keyEnd > buffer.length) break;
    entry.hash = buffer.readUInt32BE(at + 2);
    entry.size = buffer.readUInt32BE(at + 6);
    entry.bit = buffer.readUIntBE(at + 10, 6);
    entry.yields = buffer[at + 16] === 1;
    visit(entry);
    at = key.keyEnd;
  }
  return at;
}

function asSpillError(cause: unknown): never {
  throw cause instanceof DiskError ? new SpillError(cause.message, { cause }) : cause;
}
