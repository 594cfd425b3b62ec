// A file used as memory: a list of 64 KiB blocks. Each is first filled with real zeros, then mapped on its own
// through the disk port (shared mmap, or a heap copy that is written back). Blocks are only added. This file knows
// nothing of their content.
//
// A `deferred` one keeps its first block in plain memory, and makes its file only for a second block or at `store`.
// So a short log costs no inode, descriptor or write for an index that the next start would build again anyway. That
// memory starts small and grows as it is written.
//
// Invariants: every mapped block has stored bytes behind it, so writing to it never needs space; blocks are
// unmapped only by `unload` or after the last release.
import { assert } from '../wire/assert.ts';
import { DiskError, recreateFile } from './disk.ts';
import type { Disk, DiskFile, Mapping } from './disk.ts';

/** One step of growth. With it, 1,000 logs with a small index each take 64 MiB, not 11 GB. */
export const BLOCK_SIZE = 65_536;

const DEFERRED_SIZE_FIRST = 1024;

const ZEROS = Buffer.alloc(BLOCK_SIZE);

export class MappedFile {
  readonly path: string;
  /** Blocks that the file has; they are mapped at first use. */
  blockCount: number;
  readonly #disk: Disk;
  /** Null while it is deferred. */
  #file: DiskFile | null;
  #storing: Promise<void> | null = null;
  readonly #mappings: (Mapping | undefined)[] = [];
  readonly #views: (DataView | undefined)[] = [];
  #holders = 1;
  #growth: Promise<void> | null = null;
  readonly #closed: Promise<void>;
  #settleClosed!: { resolve: () => void; reject: (error: unknown) => void };

  private constructor(disk: Disk, path: string, file: DiskFile | null, blockCount: number) {
    this.path = path;
    this.#disk = disk;
    this.#file = file;
    this.blockCount = blockCount;
    this.#closed = new Promise((resolve, reject) => {
      this.#settleClosed = { resolve, reject };
    });
    this.#closed.catch(() => {}); // close() returns the error
  }

  /** Makes an empty file, and replaces an existing one. Throws DiskError. */
  static async create(disk: Disk, path: string): Promise<MappedFile> {
    return new MappedFile(disk, path, await recreateFile(disk, path), 0);
  }

  /** One block of zeros that has no file yet. */
  static deferred(disk: Disk, path: string): MappedFile {
    const deferred = new MappedFile(disk, path, null, 1);
    deferred.#views[0] = new DataView(new ArrayBuffer(DEFERRED_SIZE_FIRST));
    return deferred;
  }

  /** Opens the first `blockCount` blocks of a file; null when it is missing or shorter. Throws DiskError. */
  static async open(disk: Disk, path: string, blockCount: number): Promise<MappedFile | null> {
    let file: DiskFile;
    try {
      file = await disk.open(path, 'write');
    } catch (error) {
      if (error instanceof DiskError && error.code === 'ENOENT') return null;
      throw error;
    }
    if ((await file.size()) >= blockCount * BLOCK_SIZE) return new MappedFile(disk, path, file, blockCount);
    await file.close();
    return null;
  }

  /** Block `number` as memory, valid until the last release. Throws DiskError when it cannot be mapped. */
  view(number: number): DataView {
    return this.#views[number] ?? this.#map(number);
  }

  /** Like `view`, for writing bytes below `end`. The view of a deferred block covers only what was asked for here. */
  writableView(number: number, end: number): DataView {
    const view = this.view(number);
    return this.#file !== null || end <= view.byteLength ? view : this.#growDeferred(Math.min(4 * end, BLOCK_SIZE));
  }

  /** Unmaps a block whose changes were all flushed. The next `view` maps it again. */
  unload(number: number): void {
    const mapping = this.#mappings[number];
    if (mapping === undefined) return;
    mapping.unmap();
    this.#mappings[number] = this.#views[number] = undefined;
  }

  /** False after the last release. */
  get isOpen(): boolean {
    return this.#holders > 0;
  }

  /** The same block as bytes. */
  bytes(number: number): Buffer {
    const view = this.view(number);
    return Buffer.from(view.buffer, view.byteOffset, view.byteLength);
  }

  /** Adds a block of zeros; one at a time. Throws DiskError: ENOSPC here instead of SIGBUS later. */
  grow(): Promise<void> {
    assert(this.#growth === null, 'a mapped file grows one block at a time');
    this.#growth = this.#addBlock().finally(() => {
      this.#growth = null;
    });
    return this.#growth;
  }

  /** Writes the bytes [start, end) of a block to the page cache, if the block is a copy on the heap. */
  flush(number: number, start = 0, end = BLOCK_SIZE): void {
    this.#mappings[number]?.flush(start, end);
  }

  /** Gives a deferred one its file, unsynced, in place of an existing one. Throws DiskError; it stays usable. */
  async store(): Promise<void> {
    if (this.#file !== null) return;
    this.#storing ??= this.#makeFile().finally(() => {
      this.#storing = null;
    });
    await this.#storing;
  }

  /** Makes what was flushed durable. Throws DiskError. */
  sync(): Promise<void> {
    assert(this.#file !== null, 'a deferred file is stored before it is synced');
    return this.#file.sync();
  }

  /** Keeps the blocks mapped until the matching release. */
  retain(): void {
    assert(this.#holders > 0, 'retained after the last release');
    this.#holders++;
  }

  release(): void {
    assert(this.#holders > 0, 'released more often than retained');
    this.#holders--;
    if (this.#holders > 0) return;
    for (const mapping of this.#mappings) mapping?.unmap();
    this.#mappings.length = 0;
    this.#views.length = 0;
    const closing = this.#file?.close() ?? this.#storing?.catch(() => {}) ?? Promise.resolve();
    closing.then(this.#settleClosed.resolve, this.#settleClosed.reject);
  }

  /** Releases the first holder; resolves when all others have released too and the file is closed. */
  close(): Promise<void> {
    this.release();
    return this.#closed;
  }

  async #makeFile(): Promise<void> {
    const file = await recreateFile(this.#disk, this.path);
    try {
      this.#checkHeld();
      // In one step, so that no change of the block is lost between memory and file.
      this.#growDeferred(BLOCK_SIZE);
      file.writeNow(this.bytes(0), 0, BLOCK_SIZE, 0);
      this.#mapFrom(file, 0);
    } catch (error) {
      await file.close().catch(() => {});
      throw error;
    }
    this.#file = file;
  }

  #growDeferred(size: number): DataView {
    const larger = new Uint8Array(size);
    larger.set(this.bytes(0));
    this.#views[0] = new DataView(larger.buffer);
    return this.#views[0];
  }

  /** Growing in advance is not waited for, so the last release may come in between. */
  #checkHeld(): void {
    if (this.#holders === 0) throw new DiskError('EBADF', 'write', this.path);
  }

  async #addBlock(): Promise<void> {
    if (this.#file === null) await this.store();
    this.#checkHeld();
    await this.#file!.write(ZEROS, 0, BLOCK_SIZE, this.blockCount * BLOCK_SIZE);
    this.blockCount++;
  }

  #map(number: number): DataView {
    assert(this.#holders > 0, 'mapped after the last release');
    assert(number >= 0 && number < this.blockCount, 'no such block');
    return this.#mapFrom(this.#file!, number);
  }

  #mapFrom(file: DiskFile, number: number): DataView {
    const mapping = file.map(number * BLOCK_SIZE, BLOCK_SIZE);
    const { buffer, byteOffset } = mapping.bytes;
    const view = new DataView(buffer, byteOffset, BLOCK_SIZE);
    this.#mappings[number] = mapping;
    this.#views[number] = view;
    return view;
  }
}
