// The disk port on node:fs, for everything under one data directory. It adds no durability beyond the port's
// contract, and repeats only reads and writes that the kernel did in part.
//
// Invariant: a descriptor is closed only when no call on it is in progress (a reused number would write into another
// file), and never while a part of the file is mapped.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { checkDiskPath, DiskError, WRITE_NOW_SIZE_MAX } from '../../index/disk.ts';
import type { Disk, DiskFile, DiskSpace, Mapping } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import { Descriptors } from './node-disk-descriptors.ts';
import { diskError, loadMmap, MirrorMapping, mmapIsSafeOn, MmapMapping, writeSyncWhole } from './node-disk-map.ts';
import type { Mmap, NodeMapping } from './node-disk-map.ts';
import { blockSizeOf } from './node-disk-space.ts';
import { createAs, type Owner } from './owner.ts';

export type IndexBackend = 'auto' | 'mmap' | 'heap';

/** Only the user that runs the server may read the data. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
/**
 * Up to this size a file is closed at once, which costs far less than the way through the thread pool. Closing a
 * larger one may take long, because the blocks of a removed file are freed then.
 */
const CLOSE_NOW_SIZE_MAX = 128 * 1024;

export class NodeDisk implements Disk {
  /** Absolute path of the data directory. */
  readonly root: string;
  readonly mapBackend: 'mmap' | 'heap';
  readonly #mmap: Mmap | null;
  readonly #base: string;
  readonly #descriptors: Descriptors;
  readonly #owner: Owner | null;

  /**
   * `root` must exist. `base` is another path to the same directory, which stays valid when `root` is moved
   * (DirectoryLock.stablePath). Backend 'auto' takes mmap if this Node has it and the file system overwrites blocks in
   * place; 'mmap' throws an Error when there is none. New files and folders belong to `owner`, and creating them blocks.
   */
  constructor(root: string, backend: IndexBackend = 'auto', base?: string, descriptors = new Descriptors(), owner: Owner | null = null) {
    this.#owner = owner;
    this.#descriptors = descriptors;
    this.root = fs.realpathSync(root);
    this.#base = base ?? this.root;
    this.#mmap = backend === 'heap' ? null : loadMmap();
    if (backend === 'mmap' && this.#mmap === null) {
      throw new Error('index backend mmap: this Node has no node:ffi that works, or its libc no mmap; use heap or auto');
    }
    if (backend === 'auto' && this.#mmap !== null && !mmapIsSafeOn(fs.statfsSync(this.root).type)) this.#mmap = null;
    this.mapBackend = this.#mmap === null ? 'heap' : 'mmap';
  }

  get crowded(): boolean {
    return this.#descriptors.crowded;
  }

  async open(path: string, mode: 'read' | 'write' | 'create'): Promise<DiskFile> {
    const flags = mode === 'read' ? 'r' : mode === 'write' ? 'r+' : 'wx+';
    const open = (): Promise<number> => (mode === 'create' && this.#owner !== null
      ? this.#createAsOwner('open', path, (at) => fs.openSync(at, flags, FILE_MODE))
      : this.#call('open', path, (at, done) => fs.open(at, flags, FILE_MODE, done)));
    const fd = await this.#descriptors.open(path, open);
    return new NodeFile(fd, path, this.#mmap, this.#descriptors);
  }

  async list(path: string): Promise<string[]> {
    const read = (): Promise<string[]> => this.#call('list', path, (at, done) => fs.readdir(at, done));
    const names = await this.#descriptors.open(path, read);
    this.#descriptors.closed();
    return names.sort();
  }

  async exists(path: string): Promise<boolean> {
    try {
      await this.#call<fs.Stats>('exists', path, (at, done) => fs.lstat(at, done));
      return true;
    } catch (error) {
      if (error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'ENOTDIR')) return false;
      throw error;
    }
  }

  makeDirectory(path: string): Promise<void> {
    if (this.#owner !== null) return this.#createAsOwner('makeDirectory', path, (at) => fs.mkdirSync(at, DIRECTORY_MODE));
    return this.#call('makeDirectory', path, (at, done) => fs.mkdir(at, DIRECTORY_MODE, done));
  }

  rename(from: string, to: string): Promise<void> {
    const target = this.#resolve(to);
    return this.#call('rename', from, (at, done) => fs.rename(at, target, done));
  }

  unlink(path: string): Promise<void> {
    return this.#call('unlink', path, (at, done) => fs.unlink(at, done));
  }

  removeTree(path: string): Promise<void> {
    assert(path !== '', 'the data directory itself is never removed');
    return this.#call('removeTree', path, (at, done) => fs.rm(at, { recursive: true, force: true }, done));
  }

  async syncDirectory(path: string): Promise<void> {
    const fd = await this.#descriptors.openFolder(path, () => this.#call<number>('syncDirectory', path, (at, done) => fs.open(at, 'r', done)));
    try {
      await this.#call<void>('syncDirectory', path, (_at, done) => fs.fsync(fd, done));
    } finally {
      closeNow(fd, path, this.#descriptors);
    }
  }

  async space(): Promise<DiskSpace> {
    const stats = await this.#call<fs.StatsFs>('space', '', (at, done) => fs.statfs(at, done));
    const { bavail, blocks, files, ffree } = stats;
    const size = blockSizeOf(stats);
    return { freeBytes: bavail * size, totalBytes: blocks * size, freeFiles: files === 0 ? Infinity : ffree };
  }

  #resolve(path: string): string {
    return join(this.#base, checkDiskPath(path));
  }

  async #createAsOwner<T>(name: string, path: string, create: (at: string) => T): Promise<T> {
    const at = this.#resolve(path);
    try {
      return createAs(this.#owner, () => create(at));
    } catch (error) {
      throw diskError(error as NodeJS.ErrnoException, name, path);
    }
  }

  #call<T>(
    name: string,
    path: string,
    start: (at: string, done: (error: NodeJS.ErrnoException | null, result?: T) => void) => void,
  ): Promise<T> {
    const at = this.#resolve(path);
    return new Promise((resolve, reject) => {
      start(at, (error, result) => {
        if (error) reject(diskError(error, name, path));
        else resolve(result as T);
      });
    });
  }
}

/** Throws DiskError. The descriptor is free even then. */
function closeNow(fd: number, path: string, descriptors: Descriptors): void {
  try {
    fs.closeSync(fd);
  } catch (error) {
    throw diskError(error as NodeJS.ErrnoException, 'close', path);
  } finally {
    descriptors.closed();
  }
}

class NodeFile implements DiskFile {
  readonly path: string;
  readonly #fd: number;
  readonly #mmap: Mmap | null;
  readonly #descriptors: Descriptors;
  readonly #mappings = new Set<NodeMapping>();
  #callsUnderWay = 0;
  #closing: (() => void) | null = null;
  #closed = false;
  /** After a truncate the new size must be stored too: a full fsync instead of fdatasync. */
  #sizeChanged = false;
  /** Some file systems report 0 links for every file. */
  readonly #countsLinks: boolean;
  #hasProc = true;
  /** The largest size that it has had through this descriptor. */
  #extent: number;

  constructor(fd: number, path: string, mmap: Mmap | null, descriptors: Descriptors) {
    this.#descriptors = descriptors;
    const { nlink, size } = fs.fstatSync(fd);
    this.#countsLinks = nlink > 0;
    this.#extent = size;
    this.#fd = fd;
    this.path = path;
    this.#mmap = mmap;
  }

  read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    assert(offset + length <= target.length, 'read past the target');
    this.#begin('read');
    return new Promise((resolve, reject) => {
      let done = 0;
      const step = (error: NodeJS.ErrnoException | null, bytesRead: number): void => {
        if (error) return this.#end(() => reject(diskError(error, 'read', this.path)));
        done += bytesRead;
        if (bytesRead === 0 || done === length) return this.#end(() => resolve(done));
        fs.read(this.#fd, target, offset + done, length - done, position + done, step);
      };
      fs.read(this.#fd, target, offset, length, position, step);
    });
  }

  write(source: Buffer, offset: number, length: number, position: number): Promise<void> {
    assert(offset + length <= source.length, 'write past the source');
    this.#begin('write');
    this.#extent = Math.max(this.#extent, position + length);
    return new Promise((resolve, reject) => {
      let done = 0;
      const step = (error: NodeJS.ErrnoException | null, bytesWritten: number): void => {
        if (error) return this.#end(() => reject(diskError(error, 'write', this.path)));
        done += bytesWritten;
        if (done === length) return this.#end(resolve);
        if (bytesWritten === 0) return this.#end(() => reject(new DiskError('EIO', 'write', this.path)));
        fs.write(this.#fd, source, offset + done, length - done, position + done, step);
      };
      fs.write(this.#fd, source, offset, length, position, step);
    });
  }

  writeNow(source: Buffer, offset: number, length: number, position: number): void {
    assert(length <= WRITE_NOW_SIZE_MAX, 'writeNow is for little');
    assert(!this.#closed, `writeNow on ${this.path}, which is closed`);
    this.#extent = Math.max(this.#extent, position + length);
    writeSyncWhole(this.#fd, source, offset, length, position, this.path);
  }

  sync(): Promise<void> {
    this.#begin('sync');
    const whole = this.#sizeChanged;
    this.#sizeChanged = false;
    return new Promise((resolve, reject) => {
      const done = (error: NodeJS.ErrnoException | null): void => {
        // The data of a removed file is gone when this process ends, synced or not.
        if (!error && this.#isRemoved) return this.#end(() => reject(new DiskError('ENOENT', 'sync', this.path)));
        if (!error) return this.#end(resolve);
        this.#sizeChanged ||= whole;
        this.#end(() => reject(diskError(error, 'sync', this.path)));
      };
      if (whole) fs.fsync(this.#fd, done);
      else fs.fdatasync(this.#fd, done);
    });
  }

  /**
   * Once its times were read, Linux stamps a file anew at the next write (since 6.13), which the next sync may have to store
   * too. So the name of the descriptor is looked at first (proc_pid_fd(5)).
   */
  get #isRemoved(): boolean {
    try {
      if (this.#hasProc && !fs.readlinkSync(`/proc/self/fd/${this.#fd}`).endsWith(' (deleted)')) return false;
    } catch {
      this.#hasProc = false;
    }
    return this.#countsLinks && fs.fstatSync(this.#fd).nlink === 0;
  }

  truncate(size: number): Promise<void> {
    for (const mapping of this.#mappings) assert(mapping.end <= size, `${this.path} truncated under a mapping`);
    this.#begin('truncate');
    return new Promise((resolve, reject) => {
      fs.ftruncate(this.#fd, size, (error) => {
        this.#sizeChanged = true;
        this.#end(() => (error ? reject(diskError(error, 'truncate', this.path)) : resolve()));
      });
    });
  }

  size(): Promise<number> {
    assert(!this.#closed, `size of ${this.path}, which is closed`);
    // The kernel holds the inode of an open file in memory, so this does not wait for the disk.
    return new Promise((resolve) => resolve(this.#statSize('size')));
  }

  map(position: number, length: number): Mapping {
    assert(!this.#closed, `map on ${this.path}, which is closed`);
    // The first access to a page past the end of the file is SIGBUS, which ends the process.
    assert(position + length <= this.#statSize('map'), `${this.path} mapped past its end`);
    const mapping: NodeMapping =
      this.#mmap === null
        ? new MirrorMapping(this.#fd, this.path, position, length, this.#mappings)
        : new MmapMapping(this.#mmap, this.#fd, this.path, position, length, this.#mappings);
    this.#mappings.add(mapping);
    return mapping;
  }

  close(): Promise<void> {
    assert(this.#mappings.size === 0, `${this.path} closed with ${this.#mappings.size} mappings`);
    assert(!this.#closed, `${this.path} closed twice`);
    this.#closed = true;
    return new Promise((resolve, reject) => {
      const isQuick = this.#callsUnderWay === 0 && this.#extent <= CLOSE_NOW_SIZE_MAX;
      if (isQuick) return resolve(closeNow(this.#fd, this.path, this.#descriptors));
      this.#closing = () => {
        fs.close(this.#fd, (error) => {
          this.#descriptors.closed();
          if (error) reject(diskError(error, 'close', this.path));
          else resolve();
        });
      };
      if (this.#callsUnderWay === 0) this.#closing();
    });
  }

  #statSize(call: string): number {
    try {
      return fs.fstatSync(this.#fd).size;
    } catch (error) {
      throw diskError(error as NodeJS.ErrnoException, call, this.path);
    }
  }

  #begin(call: string): void {
    assert(!this.#closed, `${call} on ${this.path}, which is closed`);
    this.#callsUnderWay++;
  }

  #end(answer: () => void): void {
    this.#callsUnderWay--;
    if (this.#closing !== null && this.#callsUnderWay === 0) this.#closing();
    answer();
  }
}
