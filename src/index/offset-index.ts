// Where each batch of a segment begins: entry i belongs to the batch with Raft index firstIndex + i. A lookup by
// index is one access, by offset or time a binary search in mapped memory. The index can always be built again
// from its segment, and is when it is missing or damaged. The caller, never the file, tells the number of
// entries.
//
//   block of 65,536 bytes, big-endian           entry of 12 bytes
//    0 u32 magic "SLIX"                           0 u32 position in the segment
//    4 u32 sealed_count (0 = not sealed)          4 u32 offset − first
//    8 u32 crc32 of the sealed entries            8 u32 ms − first
//   12 u16 version 1   14 u16 0
//   16 5,460 entries
//
// Invariants: positions rise, offsets and times never fall (asserted on append). A block that is loaded from the
// file is checked against its seal before the first lookup in it.
// Entries guessed for a damaged stretch are never
// sealed: they would remain after the repair, and lookups would miss the repaired batches.
import { assert } from '../wire/assert.ts';
import { crc32 } from '../wire/checksum.ts';
import type { BlockCache, CachedBlock } from './block-cache.ts';
import { isIoError } from './disk.ts';
import type { Disk } from './disk.ts';
import { BLOCK_SIZE, MappedFile } from './mapped-file.ts';

export const INDEX_MAGIC = 0x534c_4958; // "SLIX"
const INDEX_VERSION = 1;
const HEAD_SIZE = 16;
const ENTRY_SIZE = 12;
export const ENTRIES_PER_BLOCK = 5460;
const DELTA_MAX = 0xffff_ffff;

/** A block does not match its seal; the index must be built again from the segment. */
export class IndexDamageError extends Error {
  override name = 'IndexDamageError';
  readonly path: string;
  readonly block: number;

  constructor(path: string, block: number) {
    super(`${path}: block ${block} does not match its checksum`);
    this.path = path;
    this.block = block;
  }
}

export class OffsetIndex {
  readonly firstIndex: number;
  readonly firstOffset: number;
  readonly firstMs: number;
  count: number;
  /** May unload sealed blocks. Without a cache, they stay loaded until the index is closed. Set it before any use. */
  cache: BlockCache | null = null;
  readonly #cached = new Map<number, CachedBlock>();
  readonly #file: MappedFile;
  /** Blocks [0, sealedBlocks) carry a seal in memory and in the page cache. */
  #sealedBlocks: number;
  /** Blocks whose seal was checked, or which this process wrote. */
  readonly #trusted: boolean[] = [];
  #lastPosition = -1;
  #lastOffset = 0;
  #lastMs = 0;
  #growing: Promise<void> | null = null;
  /** Entries [from, to) that are guesses, in order. */
  readonly #guesses: { from: number; to: number }[] = [];

  private constructor(file: MappedFile, firstIndex: number, firstOffset: number, firstMs: number, count: number) {
    this.#file = file;
    this.firstIndex = firstIndex;
    this.firstOffset = firstOffset;
    this.firstMs = firstMs;
    this.count = count;
    this.#sealedBlocks = blocksFor(count);
    this.#lastOffset = firstOffset;
    this.#lastMs = firstMs;
  }

  get path(): string {
    return this.#file.path;
  }

  /** Makes an empty index, and replaces an existing one. Throws DiskError. */
  static async create(disk: Disk, path: string, firstIndex: number, firstOffset: number, firstMs: number): Promise<OffsetIndex> {
    return new OffsetIndex(await MappedFile.create(disk, path), firstIndex, firstOffset, firstMs, 0);
  }

  /** An empty index for an active segment. While it is short it has no file, until `store`. */
  static deferred(disk: Disk, path: string, firstIndex: number, firstOffset: number, firstMs: number): OffsetIndex {
    return new OffsetIndex(MappedFile.deferred(disk, path), firstIndex, firstOffset, firstMs, 0);
  }

  /**
   * Opens an index that was sealed with `count` entries; null when the file is missing or too short.
   * Blocks are mapped and verified at the first lookup in them. Throws DiskError.
   */
  static async open(
    disk: Disk,
    path: string,
    firstIndex: number,
    firstOffset: number,
    firstMs: number,
    count: number,
  ): Promise<OffsetIndex | null> {
    const file = await MappedFile.open(disk, path, blocksFor(count));
    return file === null ? null : new OffsetIndex(file, firstIndex, firstOffset, firstMs, count);
  }

  /** Whether an entry with these values can be stored; if not, the segment must roll. */
  fits(position: number, offset: number, ms: number): boolean {
    return position <= DELTA_MAX && offset - this.firstOffset <= DELTA_MAX && ms - this.firstMs <= DELTA_MAX;
  }

  /** Null when there is room for `entryCount` more entries, else a promise of it. Throws DiskError. */
  ensureRoom(entryCount: number): Promise<void> | null {
    if (this.count + entryCount <= this.#file.blockCount * ENTRIES_PER_BLOCK) return null;
    const before = this.#growing;
    const growing = (async () => {
      if (before !== null) await before.catch(() => {});
      while (this.count + entryCount > this.#file.blockCount * ENTRIES_PER_BLOCK) {
        await this.#file.grow();
        // Full blocks are sealed now, so that the end of the segment has to seal only the last one.
        this.#sealFullBlocks();
      }
    })();
    const settled = growing.finally(() => {
      if (this.#growing === settled) this.#growing = null;
    });
    this.#growing = settled;
    return settled;
  }

  /** Adds the entry of the next batch: its position, base offset and append time (absolute). */
  append(position: number, offset: number, ms: number): void {
    const number = this.count;
    const block = (number / ENTRIES_PER_BLOCK) | 0;
    assert(block < this.#file.blockCount, 'no room in the index: call ensureRoom first');
    if (this.#lastPosition < 0 && number > 0) this.#loadLast();
    if (block < this.#sealedBlocks) this.#unsealFrom(block);
    assert(position > this.#lastPosition, 'index positions must rise');
    assert(offset >= this.#lastOffset, 'index offsets must not fall');
    assert(ms >= this.#lastMs, 'index times must not fall');
    assert(this.fits(position, offset, ms), 'index entry does not fit: roll the segment first');
    const at = HEAD_SIZE + (number - block * ENTRIES_PER_BLOCK) * ENTRY_SIZE;
    const view = this.#file.writableView(block, at + ENTRY_SIZE);
    if (at === HEAD_SIZE) this.#startBlock(block, view);
    view.setUint32(at, position);
    view.setUint32(at + 4, offset - this.firstOffset);
    view.setUint32(at + 8, ms - this.firstMs);
    this.#lastPosition = position;
    this.#lastOffset = offset;
    this.#lastMs = ms;
    this.count = number + 1;
  }

  /** Adds entries for lost batches, which point into the damaged stretch at `position`. There must be room. */
  appendGuesses(entryCount: number, position: number, offset: number, ms: number): void {
    this.#guesses.push({ from: this.count, to: this.count + entryCount });
    // Positions must rise: a lost stretch of n batches has at least 72 n bytes to point into.
    for (let i = 0; i < entryCount; i++) this.append(position + i, offset, ms);
  }

  /** Whether position and offset of entry i are guesses. Those of the first entry of a lost stretch are exact. */
  isGuessed(i: number): boolean {
    return this.#guesses.some(({ from, to }) => from < i && i < to);
  }

  /** Whether batch i can have this append time. The entry of a lost batch has only a lower bound. */
  mayHaveMs(i: number, ms: number): boolean {
    const stored = this.#word(i, 8);
    const delta = Math.min(Math.max(0, ms - this.firstMs), DELTA_MAX);
    return delta === stored || (delta > stored && this.#guesses.some(({ from, to }) => from <= i && i < to));
  }

  /**
   * Throws IndexDamageError unless the positions around entry i rise. A seal is verified only once, and the mapped file
   * can be damaged later. A rebuilt index always passes, because `append` asserts the same order.
   */
  checkOrderAround(i: number): void {
    for (let next = Math.max(1, i); next <= i + 2 && next < this.count; next++) {
      if (this.positionAt(next) <= this.positionAt(next - 1)) throw new IndexDamageError(this.path, (next / ENTRIES_PER_BLOCK) | 0);
    }
  }

  /** Keeps the first `count` entries; the file keeps its length. */
  truncate(count: number): void {
    assert(count >= 0 && count <= this.count, 'an index is only cut shorter');
    if (count === this.count) return;
    if (count > 0) this.#word(count - 1, 0); // verifies the block that is kept in part
    this.#unsealFrom((count / ENTRIES_PER_BLOCK) | 0);
    this.count = count;
    while (this.#guesses.length > 0 && this.#guesses.at(-1)!.from >= count) this.#guesses.pop();
    const last = this.#guesses.at(-1);
    if (last !== undefined) last.to = Math.min(last.to, count);
    this.#lastPosition = -1;
    this.#lastOffset = this.firstOffset;
    this.#lastMs = this.firstMs;
  }

  /** Byte position in the segment of entry i, 0 ≤ i < count. Throws IndexDamageError, as all lookups. */
  positionAt(i: number): number {
    return this.#word(i, 0);
  }

  /** Base offset of batch i. A control batch has that of the next record. */
  offsetAt(i: number): number {
    return this.firstOffset + this.#word(i, 4);
  }

  /** Append time of batch i, in ms since 1970. */
  msAt(i: number): number {
    return this.firstMs + this.#word(i, 8);
  }

  /** The last entry whose offset is ≤ `offset`; −1 if none. Control batches have the offset of the next data batch. */
  findOffset(offset: number): number {
    const target = offset - this.firstOffset;
    let low = -1;
    let high = this.count - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#word(middle, 4) <= target) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** The first entry whose time is ≥ `ms`, or may be, if its batch is lost; count if none. */
  findTime(ms: number): number {
    const target = ms - this.firstMs;
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#word(middle, 8) >= target) high = middle;
      else low = middle + 1;
    }
    // The time of a lost batch is anywhere between those of its neighbours, so a search between them finds the lost ones first.
    return this.#guesses.find(({ to }) => to === low)?.from ?? low;
  }

  /** Makes sure that it has its own file, unsynced: before its segment ends, and before `seal`. Throws DiskError. */
  store(): Promise<void> {
    return this.#file.store();
  }

  /**
   * Writes the checksum of every block and syncs the file. From the first guessed entry on, blocks stay unsealed, and
   * the next opening builds the index again. Throws DiskError.
   */
  async seal(): Promise<void> {
    this.#sealBlocks(blocksFor(this.count));
    await this.#file.sync();
  }

  /** The block was never sealed: the process ended between the end of the segment and the seal. */
  isUnsealed(block: number): boolean {
    const view = this.#readableView(block);
    if (view === null) return false;
    const magic = view.getUint32(0);
    return (magic === INDEX_MAGIC || magic === 0) && view.getUint32(4) === 0 && view.getUint32(8) === 0;
  }

  retain(): void {
    this.#file.retain();
  }

  release(): void {
    this.#file.release();
    this.#leaveCacheIfClosed();
  }

  /** Releases the first holder; resolves when all others have released too and the file is closed. */
  close(): Promise<void> {
    const closed = this.#file.close();
    this.#leaveCacheIfClosed();
    return closed;
  }

  #leaveCacheIfClosed(): void {
    if (!this.#file.isOpen) for (const block of this.#cached.keys()) this.#removeFromCache(block);
  }

  #addToCache(block: number): void {
    if (this.cache === null || !this.#file.isOpen) return;
    const cached = { unload: () => this.#unload(block) };
    this.#cached.set(block, cached);
    this.cache.add(cached);
  }

  #removeFromCache(block: number): void {
    const cached = this.#cached.get(block);
    if (cached !== undefined) this.cache!.remove(cached);
    this.#cached.delete(block);
  }

  #unload(block: number): void {
    assert(block < this.#sealedBlocks, 'only sealed blocks are unloaded');
    this.#cached.delete(block);
    this.#trusted[block] = false;
    // An append to this block must load and verify it first.
    if (this.#entriesIn(block) < ENTRIES_PER_BLOCK) this.#lastPosition = -1;
    this.#file.unload(block);
  }

  #word(i: number, field: number): number {
    assert(i >= 0 && i < this.count, 'no such index entry');
    const block = (i / ENTRIES_PER_BLOCK) | 0;
    if (this.#trusted[block] !== true) this.#verifyBlock(block);
    return this.#file.view(block).getUint32(HEAD_SIZE + (i - block * ENTRIES_PER_BLOCK) * ENTRY_SIZE + field);
  }

  #startBlock(block: number, view: DataView): void {
    view.setUint32(0, INDEX_MAGIC);
    view.setUint32(4, 0);
    view.setUint32(8, 0);
    view.setUint16(12, INDEX_VERSION);
    view.setUint16(14, 0);
    this.#trusted[block] = true;
  }

  #loadLast(): void {
    const last = this.count - 1;
    this.#lastPosition = this.positionAt(last);
    this.#lastOffset = this.offsetAt(last);
    this.#lastMs = this.msAt(last);
  }

  #sealFullBlocks(): void {
    this.#sealBlocks(Math.floor(this.count / ENTRIES_PER_BLOCK));
  }

  #sealBlocks(end: number): void {
    const known = Math.min(end, Math.floor((this.#guesses[0]?.from ?? Infinity) / ENTRIES_PER_BLOCK));
    for (let block = this.#sealedBlocks; block < known; block++) this.#sealBlock(block);
  }

  #sealBlock(block: number): void {
    assert(block === this.#sealedBlocks, 'blocks are sealed in order');
    assert(this.#trusted[block] === true, 'only verified blocks are sealed');
    const entryCount = this.#entriesIn(block);
    const view = this.#file.view(block);
    view.setUint32(8, crc32(this.#file.bytes(block), HEAD_SIZE, HEAD_SIZE + entryCount * ENTRY_SIZE));
    view.setUint32(4, entryCount);
    this.#file.flush(block);
    this.#sealedBlocks = block + 1;
    this.#addToCache(block);
  }

  /** Removes seals before entries change, because an old seal must not fit new entries. */
  #unsealFrom(block: number): void {
    for (let sealed = block; sealed < this.#sealedBlocks; sealed++) {
      this.#removeFromCache(sealed);
      const view = this.#file.view(sealed);
      view.setUint32(4, 0);
      view.setUint32(8, 0);
      this.#file.flush(sealed, 0, HEAD_SIZE);
    }
    this.#sealedBlocks = Math.min(this.#sealedBlocks, block);
  }

  #verifyBlock(block: number): void {
    if (!this.#matchesSeal(block)) throw new IndexDamageError(this.path, block);
    this.#trusted[block] = true;
    this.#addToCache(block);
  }

  /** Null if the disk cannot read the block. The index is then rebuilt, like a corrupt one. */
  #readableView(block: number): DataView | null {
    try {
      return this.#file.view(block);
    } catch (error) {
      if (isIoError(error)) return null;
      throw error;
    }
  }

  #matchesSeal(block: number): boolean {
    const view = this.#readableView(block);
    if (view === null) return false;
    const entryCount = this.#entriesIn(block);
    if (view.getUint32(0) !== INDEX_MAGIC) return false;
    if (view.getUint16(12) !== INDEX_VERSION) return false;
    if (view.getUint32(4) !== entryCount) return false;
    return view.getUint32(8) === crc32(this.#file.bytes(block), HEAD_SIZE, HEAD_SIZE + entryCount * ENTRY_SIZE);
  }

  #entriesIn(block: number): number {
    return Math.min(ENTRIES_PER_BLOCK, this.count - block * ENTRIES_PER_BLOCK);
  }
}

function blocksFor(count: number): number {
  return Math.ceil(count / ENTRIES_PER_BLOCK);
}

assert(HEAD_SIZE + ENTRIES_PER_BLOCK * ENTRY_SIZE === BLOCK_SIZE, 'a block is filled exactly');
