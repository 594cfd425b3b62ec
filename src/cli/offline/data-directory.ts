// Opens a data directory for the commands that look into it without a server. It is locked meanwhile, so
// no server runs on it and none starts.
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { environmentName } from '../../start/config.ts';
import { DiskError } from '../../index/disk.ts';
import { IdentityError, refuseNewer } from '../../node/identity.ts';
import { messageOf } from '../../segment/damage.ts';
import { lockDirectory } from '../../segment/lock/lock.ts';
import type { DirectoryLock } from '../../segment/lock/lock.ts';
import { CannotLockError, DirectoryInUseError } from '../../segment/lock/lock-holds.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { LockWatch } from '../../segment/lock/ownership.ts';
import { CliError, Exit } from '../command.ts';
import type { OptionSpec, OptionValues } from '../command.ts';

export const DATA_DIR_OPTION: OptionSpec = { type: 'string', hint: 'DIR', help: 'the data directory (default ./data)' };

export function dataDirOf(values: OptionValues): string {
  return (values['data-dir'] as string | undefined) ?? (process.env[environmentName('dataDir')] || './data');
}

/** The path of --data-dir. Throws CliError unless it is a data directory. */
export function existingDataDir(values: OptionValues): string {
  const path = dataDirOf(values);
  if (!existsSync(path)) throw new CliError(`--data-dir ${path}: there is no such directory`, Exit.usage);
  if (!['node.json', 'logs'].some((name) => existsSync(join(path, name)))) {
    throw new CliError(`--data-dir ${path}: this is not a data directory of sidelog`, Exit.usage);
  }
  return path;
}

/** Runs `use` on the directory of --data-dir while it is locked. Throws CliError. */
export async function withDataDirectory<T>(values: OptionValues, use: (disk: NodeDisk) => Promise<T>): Promise<T> {
  const path = existingDataDir(values);
  try {
    const lock = await lockUnlessReadOnly(path);
    // A server that starts on another host of a shared file system asks whether the holder is alive.
    const watch = lock && new LockWatch(lock, () => undefined);
    try {
      const disk = new NodeDisk(path, 'heap');
      await refuseNewer(disk);
      return await use(disk);
    } finally {
      await watch?.close();
      await lock?.release();
    }
  } catch (error) {
    if (error instanceof DirectoryInUseError || error instanceof IdentityError) throw new CliError(error.message, Exit.failed, { cause: error });
    const { code } = error as NodeJS.ErrnoException;
    if (error instanceof DiskError || code !== undefined) throw new CliError(`--data-dir ${path}: ${messageOf(error)}`, Exit.failed, { cause: error });
    throw error;
  }
}

/** No server can run on a read-only file system, so there no lock is needed. */
async function lockUnlessReadOnly(path: string): Promise<DirectoryLock | null> {
  try {
    return await lockDirectory(path);
  } catch (error) {
    const cause = (error as Error).cause as NodeJS.ErrnoException | undefined;
    if (error instanceof CannotLockError && cause?.code === 'EROFS') return null;
    throw error;
  }
}

/** Of a node, a cluster or a log. */
export function newId(): string {
  return randomBytes(16).toString('hex');
}
