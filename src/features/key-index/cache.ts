// A cache of small immutable values, used for index blocks and for records. Values are copied into large chunks,
// so that an entry costs the garbage collector almost nothing. The oldest chunk is evicted first, and is reused.
//
// Invariant: a view of a value is valid only until the next `add`.
import type { Cache } from '../../node/memory-budget.ts';

const CHUNK_SIZE = 256 * 1024;
/** The value's length, padded so that values are aligned to 8 bytes. */
const HEAD_SIZE = 8;
/** The approximate heap memory of one entry. */
const ENTRY_OVERHEAD_SIZE = 64;

/** The entries of one owner: maps its own ids to places in the cache. The owner may clear it at any time. */
export type CacheEntries = Map<number, number>;

interface Chunk {
  readonly slot: number;
  readonly bytes: Buffer;
  readonly owners: CacheEntries[];
  readonly ids: number[];
  length: number;
  wasUsed: boolean;
}

export class ChunkCache implements Cache {
  bytes = 0;
  readonly #limitBytes: number;
  readonly #chunkSize: number;
  readonly #onGrowth: () => void;
  /** Oldest first. */
  readonly #chunks: Chunk[] = [];
  readonly #slots: (Chunk | null)[] = [];

  constructor(limitBytes: number, onGrowth: () => void) {
    this.#limitBytes = limitBytes;
    this.#chunkSize = Math.min(CHUNK_SIZE, Math.floor(limitBytes / 2));
    this.#onGrowth = onGrowth;
  }

  get(entries: CacheEntries, id: number): Buffer | null {
    const place = entries.get(id);
    if (place === undefined) return null;
    const chunk = this.#slots[slotOf(place)]!;
    const at = place % CHUNK_SIZE;
    chunk.wasUsed = true;
    return chunk.bytes.subarray(at + HEAD_SIZE, at + HEAD_SIZE + chunk.bytes.readUInt32LE(at));
  }

  /** Returns the memory that the caller must fill now, or null if the value is cached already or too large. */
  add(entries: CacheEntries, id: number, size: number): Buffer | null {
    const paddedSize = HEAD_SIZE + Math.ceil(size / 8) * 8;
    if (paddedSize > this.#chunkSize || entries.has(id)) return null;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.length + paddedSize > this.#chunkSize) chunk = this.#addChunk();
    chunk.bytes.writeUInt32LE(size, chunk.length);
    entries.set(id, chunk.slot * CHUNK_SIZE + chunk.length);
    chunk.length += paddedSize;
    chunk.owners.push(entries);
    chunk.ids.push(id);
    this.bytes += ENTRY_OVERHEAD_SIZE;
    return this.get(entries, id);
  }

  evictOne(): boolean {
    if (this.#chunks.length === 0) return false;
    this.#evict(0);
    return true;
  }

  sweep(): void {
    for (let i = this.#chunks.length - 1; i >= 0; i--) {
      const chunk = this.#chunks[i]!;
      if (!chunk.wasUsed) this.#evict(i);
      chunk.wasUsed = false;
    }
  }

  #addChunk(): Chunk {
    let bytes: Buffer | null = null;
    while (this.bytes + this.#chunkSize > this.#limitBytes) bytes = this.#evict(0);
    bytes ??= Buffer.allocUnsafeSlow(this.#chunkSize);
    const free = this.#slots.indexOf(null);
    const slot = free < 0 ? this.#slots.length : free;
    const chunk: Chunk = { slot, bytes, owners: [], ids: [], length: 0, wasUsed: true };
    this.#slots[slot] = chunk;
    this.#chunks.push(chunk);
    this.bytes += this.#chunkSize;
    this.#onGrowth();
    return chunk;
  }

  /** Returns the chunk's memory. */
  #evict(number: number): Buffer {
    const { slot, bytes, owners, ids } = this.#chunks.splice(number, 1)[0]!;
    for (let i = 0; i < ids.length; i++) owners[i]!.delete(ids[i]!);
    this.#slots[slot] = null;
    this.bytes -= bytes.length + ids.length * ENTRY_OVERHEAD_SIZE;
    return bytes;
  }
}

function slotOf(place: number): number {
  return Math.floor(place / CHUNK_SIZE);
}
