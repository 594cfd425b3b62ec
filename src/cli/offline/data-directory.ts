// Opens a data directory for the commands that look into it without a server. It is locked meanwhile, so
// no server runs on it and none starts.
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { environmentName } from '../../start/config.ts';
import { DiskError } from '../../index/disk.ts';
import { IdentityError, refuseNewer } from '../../node/identity.ts';
import { whyUnfinished } from '../../node/unfinished.ts';
import { messageOf } from '../../segment/damage.ts';
import { findFileOfRoot, otherOwnerOf, type Owner } from '../../segment/disk/owner.ts';
import { lockDirectory } from '../../segment/lock/lock.ts';
import { CannotLockError, DirectoryInUseError } from '../../segment/lock/lock-holds.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { LockWatch } from '../../segment/lock/ownership.ts';
import { printable } from '../../text/printable.ts';
import { tryOr } from '../../wire/errors.ts';
import { CliError, Exit } from '../command.ts';
import type { OptionSpec, OptionValues } from '../command.ts';
import { writeWarning } from '../output/stdout.ts';

export const DATA_DIR_OPTION: OptionSpec = { type: 'string', hint: 'DIR', help: 'the data directory (default ./data)' };

export function dataDirOf(values: OptionValues): string {
  return (values['data-dir'] as string | undefined) ?? (process.env[environmentName('dataDir')] || './data');
}

/** The path of --data-dir. Throws CliError unless it is a data directory. */
export function existingDataDir(values: OptionValues): string {
  const path = dataDirOf(values);
  if (!existsSync(path)) throw new CliError(`--data-dir ${path}: there is no such directory`, Exit.usage);
  const unfinished = whyUnfinished(tryOr(() => readdirSync(path), []), path);
  if (unfinished !== '') throw new CliError(unfinished);
  if (!['node.json', 'logs'].some((name) => existsSync(join(path, name)))) {
    throw new CliError(`--data-dir ${path}: this is not a data directory of sidelog`, Exit.usage);
  }
  return path;
}

/** Runs `use` on the directory of --data-dir while it is locked. Throws CliError. */
export async function withDataDirectory<T>(values: OptionValues, use: (disk: NodeDisk) => Promise<T>): Promise<T> {
  const path = existingDataDir(values);
  try {
    return await withLockedDisk(path, { owner: otherOwnerOf(path), mayLackLock: isReadOnly }, async (disk) => {
      await refuseNewer(disk);
      return use(disk);
    });
  } catch (error) {
    if (error instanceof DirectoryInUseError || error instanceof IdentityError) throw new CliError(error.message, Exit.failed, { cause: error });
    const { code } = error as NodeJS.ErrnoException;
    if (error instanceof DiskError || code !== undefined) throw new CliError(`--data-dir ${path}: ${messageOf(error)}`, Exit.failed, { cause: error });
    throw error;
  }
}

interface Locking {
  /** The user to whom new files belong, if that is not the user of this process. */
  readonly owner: Owner | null;
  /** Whether the command continues without the lock after this error. */
  readonly mayLackLock: (error: unknown) => boolean;
}

/** Every offline command writes through this disk. Rejects like `use` and `lockDirectory`. */
export async function withLockedDisk<T>(
  path: string, { owner, mayLackLock }: Locking, use: (disk: NodeDisk, isLocked: boolean) => Promise<T>,
): Promise<T> {
  const lock = await lockDirectory(path, { owner }).catch((error: unknown) => (mayLackLock(error) ? null : Promise.reject(error)));
  // A server that starts on another host of a shared file system asks whether the holder is alive.
  const watch = lock && new LockWatch(lock, () => undefined);
  try {
    // The stable path also works if the owner may not enter a parent of the directory.
    return await use(new NodeDisk(path, 'heap', lock?.stablePath, undefined, owner), lock !== null);
  } finally {
    await watch?.close();
    await lock?.release();
    if (owner !== null) warnOfFileOfRoot(path, owner);
  }
}

/** No server can run on a read-only file system, so there no lock is needed. */
function isReadOnly(error: unknown): boolean {
  return error instanceof CannotLockError && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'EROFS';
}

/** Root can read a file that it has copied there by hand, so the command itself would not notice the problem. */
function warnOfFileOfRoot(path: string, owner: Owner): void {
  const file = findFileOfRoot(path, owner);
  if (file === null) return;
  const problem = `${printable(file)} belongs to root, so a server that runs as user ${owner.uid} cannot use it`;
  writeWarning(`${problem}: give the data directory to that user (chown -R ${owner.uid}:${owner.gid})`);
}

/** Of a node, a cluster or a log. */
export function newId(): string {
  return randomBytes(16).toString('hex');
}
