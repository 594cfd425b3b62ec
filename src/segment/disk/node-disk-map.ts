// Parts of files as memory, on the real disk: MirrorMapping is an image that is written back, MmapMapping the pages of
// the file themselves. Both begin with the content of the file, and `unmap` loses nothing that was flushed. Also
// libc's mmap, munmap, msync, flock and allocator controls through node:ffi (Node 26 and later, experimental there). All numbers of
// platforms and all calls of node:ffi are in this file. Without node:ffi, on an unknown platform, or after a failed
// trial, `loadMmap` returns null and callers use a mirror.
//
// Invariant: the ArrayBuffer of a mapping is detached before its pages are unmapped, so that no view ever points
// at unmapped memory.
import * as fs from 'node:fs';
import { constants } from 'node:os';
import { DiskError } from '../../index/disk.ts';
import type { Mapping } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';

/** The part of node:ffi that is used. It is declared here because older @types/node do not have it. */
interface Ffi {
  dlopen(
    path: null,
    functions: Record<string, { arguments: string[]; return: string }>,
  ): { functions: Record<string, (...values: (number | bigint)[]) => number | bigint> };
  // A field: a build on a Node without this module would take a method for one of ours, and shorten its name.
  toArrayBuffer: (address: bigint, length: number, copy: boolean) => ArrayBuffer;
  getInt32(address: bigint, offset: number): number;
}

interface Platform {
  PROT_READ: number;
  PROT_WRITE: number;
  MAP_SHARED: number;
  MAP_ANONYMOUS: number;
  MS_ASYNC: number;
  LOCK_EX: number;
  LOCK_NB: number;
  /** The function that returns the address of errno. */
  errnoLocation: string;
  /** fdatasync stores changes made through a mapping without an msync before it. */
  syncCoversMappings: boolean;
}

// Linux uses the same values on x64 and arm64 (asm-generic); Darwin's are those of its sys/mman.h.
const LINUX: Platform = {
  PROT_READ: 1, PROT_WRITE: 2, MAP_SHARED: 1, MAP_ANONYMOUS: 0x20, MS_ASYNC: 1, LOCK_EX: 2, LOCK_NB: 4,
  errnoLocation: '__errno_location', syncCoversMappings: true,
};
const DARWIN: Platform = { ...LINUX, MAP_ANONYMOUS: 0x1000, errnoLocation: '__error', syncCoversMappings: false };
const PLATFORMS: Record<string, Platform> = {
  'linux-x64': LINUX, 'linux-arm64': LINUX, 'darwin-x64': DARWIN, 'darwin-arm64': DARWIN,
};

/** A parameter of glibc's mallopt. */
const M_MMAP_THRESHOLD = -3;

const TRIAL_SIZE = 4096;
const TRIAL_VALUE = 0x1234_5678;

/** MAP_FAILED is (void *) −1. */
const MAP_FAILED = 0xffff_ffff_ffff_ffffn;

/**
 * File systems (statfs f_type) that overwrite blocks in place, so that a page with real zeros behind it can always be
 * written back: ext2–4, XFS, tmpfs. On others (copy-on-write, network, overlay) a page without space is SIGBUS, which ends
 * the process; a mirror gets ENOSPC.
 */
const SAFE_FILE_SYSTEMS: ReadonlySet<number> = new Set([0xef53, 0x58465342, 0x01021994]);

/** Whether 'auto' may map files on a file system of this statfs type. */
export function mmapIsSafeOn(fileSystemType: number): boolean {
  return process.platform === 'linux' && SAFE_FILE_SYSTEMS.has(fileSystemType);
}

export class Mmap {
  readonly syncCoversMappings: boolean;
  readonly #ffi: Ffi;
  readonly #platform: Platform;
  readonly #libc: Record<string, (...values: (number | bigint)[]) => number | bigint>;

  constructor(ffi: Ffi, platform: Platform) {
    this.#ffi = ffi;
    this.#platform = platform;
    this.syncCoversMappings = platform.syncCoversMappings;
    // size_t and off_t are 64 bits wide on all platforms listed; addresses are passed as integers.
    this.#libc = ffi.dlopen(null, {
      mmap: { arguments: ['uint64', 'uint64', 'int32', 'int32', 'int32', 'int64'], return: 'pointer' },
      munmap: { arguments: ['uint64', 'uint64'], return: 'int32' },
      msync: { arguments: ['uint64', 'uint64', 'int32'], return: 'int32' },
      flock: { arguments: ['int32', 'int32'], return: 'int32' },
      [platform.errnoLocation]: { arguments: [], return: 'pointer' },
    }).functions;
  }

  /** Maps a part of a file, shared, for reading and writing; or returns the errno code. */
  map(fd: number, position: number, length: number): { address: bigint; bytes: Uint8Array } | string {
    const { PROT_READ, PROT_WRITE, MAP_SHARED } = this.#platform;
    const address = this.#call('mmap', 0n, BigInt(length), PROT_READ | PROT_WRITE, MAP_SHARED, fd, BigInt(position)) as bigint;
    if (address === MAP_FAILED || address === 0n) return this.#errnoCode();
    return { address, bytes: new Uint8Array(this.#ffi.toArrayBuffer(address, length, false)) };
  }

  /** Unmaps; every view of the memory has length 0 afterwards. */
  unmap(address: bigint, bytes: Uint8Array): void {
    const length = bytes.length;
    structuredClone(bytes.buffer, { transfer: [bytes.buffer as ArrayBuffer] });
    this.#call('munmap', address, BigInt(length));
  }

  /** Asks the kernel to begin writing the pages back, for systems whose fsync leaves them out. */
  startFlush(address: bigint, length: number): void {
    this.#call('msync', address, BigInt(length), this.#platform.MS_ASYNC);
  }

  /** flock(fd, LOCK_EX | LOCK_NB): '' = locked, else the errno code (EAGAIN: another has it). */
  tryLock(fd: number): string {
    return this.#call('flock', fd, this.#platform.LOCK_EX | this.#platform.LOCK_NB) === 0 ? '' : this.#errnoCode();
  }

  /**
   * Makes each call once, on memory that belongs to no file. node:ffi is experimental, and if it copied the memory or
   * reported errors differently, writes would be lost. May also throw.
   */
  passesTrial(): boolean {
    const { PROT_READ, PROT_WRITE, MAP_SHARED, MAP_ANONYMOUS } = this.#platform;
    if (this.tryLock(-1) !== 'EBADF') return false;
    const map = (flags: number): number | bigint =>
      this.#call('mmap', 0n, BigInt(TRIAL_SIZE), PROT_READ | PROT_WRITE, flags, -1, 0n);
    if (map(MAP_SHARED) !== MAP_FAILED) return false;
    const address = map(MAP_SHARED | MAP_ANONYMOUS);
    if (typeof address !== 'bigint' || address === MAP_FAILED || address === 0n) return false;
    const bytes = new Uint8Array(this.#ffi.toArrayBuffer(address, TRIAL_SIZE, false));
    new Int32Array(bytes.buffer)[1] = TRIAL_VALUE;
    const isShared = bytes.length === TRIAL_SIZE && this.#ffi.getInt32(address, 4) === TRIAL_VALUE;
    this.startFlush(address, TRIAL_SIZE);
    this.unmap(address, bytes);
    return isShared && bytes.byteLength === 0;
  }

  #call(name: string, ...values: (number | bigint)[]): number | bigint {
    return (this.#libc[name] as (...values: (number | bigint)[]) => number | bigint)(...values);
  }

  #errnoCode(): string {
    const errno = this.#ffi.getInt32(this.#call(this.#platform.errnoLocation) as bigint, 0);
    for (const [code, value] of Object.entries(constants.errno)) if (value === errno) return code;
    return 'EIO';
  }
}

let loaded: Mmap | null | undefined;
let allocator: ReturnType<Ffi['dlopen']>['functions'] | null | undefined;

/** libc's calls; null if this Node or platform cannot call them. */
export function loadMmap(): Mmap | null {
  if (loaded !== undefined) return loaded;
  loaded = null;
  const platform = PLATFORMS[`${process.platform}-${process.arch}`];
  if (platform === undefined) return null;
  try {
    const ffi = loadFfi();
    const mmap = ffi && new Mmap(ffi, platform);
    if (mmap?.passesTrial()) loaded = mmap;
  } catch {
    // node:ffi is switched off (permission model, --no-experimental-ffi) or has changed, or libc has no such functions.
  }
  return loaded;
}

/** Returns the free memory of glibc's allocator to the kernel. Does nothing without node:ffi or with another libc. */
export function trimAllocator(): void {
  callAllocator('malloc_trim', 0n);
}

/**
 * Makes glibc map each allocation of at least `bytes` separately, so that freeing it returns it to the kernel. By default
 * glibc raises this threshold, and the one for shrinking its heaps, whenever such an allocation is freed.
 */
export function fixMmapThreshold(bytes: number): void {
  callAllocator('mallopt', M_MMAP_THRESHOLD, bytes);
}

/** These calls only save memory, so the first failure disables them. */
function callAllocator(name: string, ...values: (number | bigint)[]): void {
  try {
    loadAllocator()?.[name]!(...values);
  } catch {
    allocator = null;
  }
}

function loadAllocator(): typeof allocator {
  if (allocator !== undefined) return allocator;
  allocator = null;
  if (loadMmap() === null) return null;
  try {
    allocator = loadFfi()?.dlopen(null, {
      malloc_trim: { arguments: ['uint64'], return: 'int32' },
      mallopt: { arguments: ['int32', 'int32'], return: 'int32' },
    }).functions ?? null;
  } catch {
    // node:ffi is switched off, or this libc is not glibc.
  }
  return allocator;
}

/** Loads node:ffi without showing its ExperimentalWarning. Other warnings are not suppressed. */
function loadFfi(): Ffi | null {
  const host = process as unknown as { getBuiltinModule?: (name: string) => unknown };
  const emitWarning = process.emitWarning;
  process.emitWarning = ((warning: string | Error, ...rest: unknown[]) => {
    if (rest[0] === 'ExperimentalWarning') return;
    (emitWarning as (...values: unknown[]) => void).call(process, warning, ...rest);
  }) as typeof process.emitWarning;
  try {
    return (host.getBuiltinModule?.('node:ffi') as Ffi | undefined) ?? null;
  } finally {
    process.emitWarning = emitWarning;
  }
}

export interface NodeMapping extends Mapping {
  /** Position after its last byte. */
  readonly end: number;
}

/** An image of a part of a file; `flush` writes it back. */
export class MirrorMapping implements NodeMapping {
  bytes: Buffer;
  readonly end: number;
  readonly #fd: number;
  readonly #path: string;
  readonly #position: number;
  readonly #owner: Set<NodeMapping>;

  constructor(fd: number, path: string, position: number, length: number, owner: Set<NodeMapping>) {
    this.#fd = fd;
    this.#path = path;
    this.#position = position;
    this.end = position + length;
    this.#owner = owner;
    this.bytes = Buffer.from(new ArrayBuffer(length)); // not from the pool, whose slices are not aligned
    readSyncWhole(fd, this.bytes, length, position, path);
  }

  flush(start: number, end: number): void {
    writeSyncWhole(this.#fd, this.bytes, start, end - start, this.#position + start, this.#path);
  }

  unmap(): void {
    assert(this.#owner.delete(this), `${this.#path} unmapped twice`);
    this.bytes = Buffer.alloc(0);
  }
}

/** The file's own pages. After `unmap` every view of them has length 0, so a late access is an error, not a crash. */
export class MmapMapping implements NodeMapping {
  bytes: Uint8Array;
  readonly end: number;
  readonly #mmap: Mmap;
  readonly #address: bigint;
  readonly #owner: Set<NodeMapping>;
  readonly #path: string;

  constructor(mmap: Mmap, fd: number, path: string, position: number, length: number, owner: Set<NodeMapping>) {
    // An unreadable sector under a mapping is SIGBUS, which ends the process. Read here, it is EIO.
    // (SIGBUS remains possible for a sector that goes bad later, while its page is not in memory.)
    readSyncWhole(fd, Buffer.allocUnsafe(length), length, position, path);
    const mapped = mmap.map(fd, position, length);
    if (typeof mapped === 'string') throw new DiskError(mapped, 'map', path);
    this.#mmap = mmap;
    this.#address = mapped.address;
    this.bytes = mapped.bytes;
    this.end = position + length;
    this.#owner = owner;
    this.#path = path;
  }

  flush(): void {
    // The pages are the page cache itself, and fdatasync on the file stores them.
    if (!this.#mmap.syncCoversMappings) this.#mmap.startFlush(this.#address, this.bytes.length);
  }

  unmap(): void {
    assert(this.#owner.delete(this), `${this.#path} unmapped twice`);
    const bytes = this.bytes;
    this.bytes = new Uint8Array(0);
    this.#mmap.unmap(this.#address, bytes);
  }
}

function readSyncWhole(fd: number, target: Buffer, length: number, position: number, path: string): void {
  try {
    for (let done = 0; done < length; ) {
      const bytesRead = fs.readSync(fd, target, done, length - done, position + done);
      if (bytesRead === 0) throw new DiskError('EIO', 'map', path);
      done += bytesRead;
    }
  } catch (error) {
    throw error instanceof DiskError ? error : diskError(error as NodeJS.ErrnoException, 'map', path);
  }
}

/** fs.writeSync until all is written. Throws DiskError. */
export function writeSyncWhole(fd: number, source: Buffer, offset: number, length: number, position: number, path: string): void {
  try {
    for (let done = 0; done < length; ) {
      const bytesWritten = fs.writeSync(fd, source, offset + done, length - done, position + done);
      if (bytesWritten === 0) throw new DiskError('EIO', 'write', path);
      done += bytesWritten;
    }
  } catch (error) {
    throw error instanceof DiskError ? error : diskError(error as NodeJS.ErrnoException, 'write', path);
  }
}

/** A node:fs error as a DiskError. `path` is relative, so that messages do not depend on where the data directory is. */
export function diskError(error: NodeJS.ErrnoException, call: string, path: string): DiskError {
  return new DiskError(errnoName(error), call, path, { cause: error });
}

/** libuv calls errors like EDQUOT and ESTALE UNKNOWN, but keeps their number. */
function errnoName({ code, errno }: NodeJS.ErrnoException): string {
  if (code !== undefined && /^E[A-Z0-9]+$/.test(code)) return code;
  const name = Object.entries(constants.errno).find(([, number]) => number === Math.abs(errno ?? 0))?.[0];
  return name ?? `errno ${errno ?? 0}`;
}
