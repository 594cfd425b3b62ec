// The disk port: everything that sidelog does to files goes through Disk and DiskFile, so that the simulator
// can tear writes, lose unsynced data and fail any call under the code that ships. It stands here because
// index/ is its lowest user; `segment/disk/node-disk.ts` is the real one.
//
// Contract: what `write` stored is durable only after a later `sync` resolved; before that, any subset of its
// 512-byte sectors may survive. A name (create, rename, unlink) is durable only after `syncDirectory` of its
// folder. Paths are relative to the data directory, with `/`; '' is the data directory itself.
import { assert } from '../wire/assert.ts';

/** Why a disk call failed; `code` is the errno name (`ENOSPC`, `EIO`, `ENOENT`, …). */
export class DiskError extends Error {
  override name = 'DiskError';
  readonly code: string;
  /** The method of the disk port that failed. */
  readonly call: string;
  readonly path: string;

  constructor(code: string, call: string, path: string, options?: ErrorOptions) {
    super(`${call} ${path}: ${code}`, options);
    this.code = code;
    this.call = call;
    this.path = path;
  }
}

/** Errors for a lack of space, quota, inodes, file descriptors or memory. */
const SHORTAGE_CODES: ReadonlySet<string> = new Set([
  'ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS', 'EAGAIN', 'EINTR',
]);

/**
 * The host lacked something: the only disk error that can pass. Callers must not ask about a failed sync: what it left
 * on disk is unknown, whatever the code.
 */
export function isShortage(error: unknown): boolean {
  return error instanceof DiskError && SHORTAGE_CODES.has(error.code);
}

export function isIoError(error: unknown): error is DiskError {
  return error instanceof DiskError && error.code === 'EIO';
}

/** The disk could not read a file's bytes. The cause may be one bad block, or the whole volume. */
export function isUnreadable(error: unknown): boolean {
  return isIoError(error) && error.call === 'read';
}

/** A 64 KiB (or other fixed-size) window of a file that is read and written as memory. */
export interface Mapping {
  readonly bytes: Uint8Array;
  /** Writes [start, end) into the page cache of the file; a no-op where the mapping is the file. */
  flush(start: number, end: number): void;
  /** Ends the mapping; `bytes` is empty afterwards, and no view of it may be touched. */
  unmap(): void;
}

/** The largest write that may block the event loop: copying it costs less than the way through the thread pool. */
export const WRITE_NOW_SIZE_MAX = 64 * 1024;

export interface DiskFile {
  readonly path: string;
  /** Reads up to `length` bytes at `position` into `target` at `offset`; fewer only at the end of the file. */
  read(target: Buffer, offset: number, length: number, position: number): Promise<number>;
  /**
   * Writes all of source[offset, offset + length) at `position`, or rejects with DiskError: then any part may have
   * been written. The bytes must not change until it ends.
   */
  write(source: Buffer, offset: number, length: number, position: number): Promise<void>;
  /** The same for at most WRITE_NOW_SIZE_MAX bytes, synchronously. Throws DiskError. */
  writeNow(source: Buffer, offset: number, length: number, position: number): void;
  /** fdatasync: resolves when all writes that ended before the call are durable. ENOENT when the file was removed. */
  sync(): Promise<void>;
  /** Durable after the next `sync`; never below the end of a mapping. */
  truncate(size: number): Promise<void>;
  size(): Promise<number>;
  /** Maps [position, position + length), which must exist, as memory (shared mmap, or a copy on the heap). */
  map(position: number, length: number): Mapping;
  /** Closes the file after the calls in progress. There must be no mapping left. */
  close(): Promise<void>;
}

export interface Disk {
  /** Which backend `DiskFile.map` uses. */
  readonly mapBackend: 'mmap' | 'heap';
  /** Descriptors are scarce: close files that are open only for speed. */
  readonly crowded: boolean;
  /** `read`: must exist. `write`: must exist, read and write. `create`: must not exist (EEXIST). */
  open(path: string, mode: 'read' | 'write' | 'create'): Promise<DiskFile>;
  /** Names in a folder, sorted; ENOENT when it is missing. */
  list(path: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  /** EEXIST when it is there, ENOENT when its parent is not. */
  makeDirectory(path: string): Promise<void>;
  /** Replaces a file of the new name; atomic, also across folders (then sync both). */
  rename(from: string, to: string): Promise<void>;
  /** Removes a file. */
  unlink(path: string): Promise<void>;
  /** Removes a folder and all in it; not atomic; nothing to remove is no error. */
  removeTree(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  space(): Promise<DiskSpace>;
}

/** About the file system that holds the data directory. */
export interface DiskSpace {
  /** Bytes that an ordinary user can still write. */
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Files that can still be made; Infinity if the file system does not count them. */
  readonly freeFiles: number;
}

/** Calls `use` with a file or journal once it is open, and closes it afterwards, also after an error. */
export async function withOpen<Opened extends Pick<DiskFile, 'close'>, Result>(
  opening: Promise<Opened>,
  use: (opened: Opened) => Promise<Result>,
): Promise<Result> {
  const opened = await opening;
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}

/** The ending of an unfinished file. One that a crash left is overwritten by the next. */
export const TEMPORARY_SUFFIX = '.tmp';

/**
 * Replaces the whole file at `path`: `bytes` are written under a temporary name, synced and renamed, then the folder is
 * synced. After a crash the file has the old content or the new one; after `replaceFile` resolved, the new one. There must
 * be one writer per path at a time. Throws DiskError; then the old content counts.
 */
export async function replaceFile(disk: Disk, path: string, bytes: Buffer): Promise<void> {
  const temporary = path + TEMPORARY_SUFFIX;
  await unlinkIfThere(disk, temporary);
  const file = await disk.open(temporary, 'create');
  try {
    await file.write(bytes, 0, bytes.length, 0);
    await file.sync();
  } catch (error) {
    await file.close().catch(() => {});
    await unlinkIfThere(disk, temporary).catch(() => {}); // frees its space, if it can
    throw error;
  }
  await file.close();
  await disk.rename(temporary, path);
  await disk.syncDirectory(parentPath(path));
}

/** All of a file of at most `sizeMax` bytes. Throws DiskError (ENOENT when missing, EFBIG when larger). */
export async function readWholeFile(disk: Disk, path: string, sizeMax: number): Promise<Buffer> {
  return withOpen(disk.open(path, 'read'), async (file) => {
    const size = await file.size();
    if (size > sizeMax) throw new DiskError('EFBIG', 'read', path);
    const bytes = Buffer.alloc(size);
    const read = await file.read(bytes, 0, size, 0);
    assert(read <= size, 'read more than asked for');
    return bytes.subarray(0, read);
  });
}

/** Removes a file, if it exists. Throws DiskError. */
export async function unlinkIfThere(disk: Disk, path: string): Promise<void> {
  try {
    await disk.unlink(path);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'ENOENT') throw error;
  }
}

/** Creates an empty file, and replaces any existing one. Throws DiskError. */
export async function recreateFile(disk: Disk, path: string): Promise<DiskFile> {
  try {
    return await disk.open(path, 'create');
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'EEXIST') throw error;
  }
  await disk.unlink(path);
  return disk.open(path, 'create');
}

/** Bytes a path may have in all, and a part of it: below every limit of Linux and macOS. */
const PATH_BYTES_MAX = 1024;
const PART_BYTES_MAX = 255;

/** Asserts that `path` stays inside the data directory, and returns it. A bad path is a bug of sidelog, not of a user. */
export function checkDiskPath(path: string): string {
  if (path === '') return path;
  assert(path.length <= PATH_BYTES_MAX, `path longer than ${PATH_BYTES_MAX}`);
  assert(!path.includes('\0'), 'NUL in path');
  for (const part of path.split('/')) {
    assert(part !== '' && part !== '.' && part !== '..', `bad path ${path}`);
    assert(part.length <= PART_BYTES_MAX, `part of a path longer than ${PART_BYTES_MAX}`);
  }
  return path;
}

/** The folder that holds `path`; '' for a name in the data directory itself. */
export function parentPath(path: string): string {
  const slash = path.lastIndexOf('/');
  return slash < 0 ? '' : path.slice(0, slash);
}

/** The last part of `path`. */
export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}
