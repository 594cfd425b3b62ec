// A new or renamed file survives a power failure only after its directory has been synced. These functions
// are for paths outside a data directory, and for the data directory itself.
import { closeSync, fsyncSync, mkdirSync, openSync, realpathSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

/** Windows and some file systems cannot sync a directory, and a user may lack permission to read one. */
const UNSUPPORTED: ReadonlySet<unknown> = new Set([
  'EACCES',
  'EBADF',
  'EINVAL',
  'EISDIR',
  'ENOTSUP',
  'EPERM',
  'EROFS',
]);

/** Syncs the directory that contains `path`. */
export function syncParentDirectory(path: string): void {
  try {
    const descriptor = openSync(dirname(resolve(path)), 'r');
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    if (!UNSUPPORTED.has((error as NodeJS.ErrnoException).code)) throw error;
  }
}

/** Makes the whole path to a directory durable. Whoever created a part of it may not have synced its name. */
export function syncAncestors(path: string): void {
  for (let name = realpathSync(path); name !== dirname(name); name = dirname(name)) syncParentDirectory(name);
}

/** Creates a directory and its missing parents durably, accessible only to their owner. */
export function makeDurableDirectory(path: string): void {
  mkdirSync(resolve(path), { recursive: true, mode: 0o700 });
  syncAncestors(path);
}
