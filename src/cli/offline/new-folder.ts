// Opens the folder that `sidelog backup` or `sidelog restore` fills.
//
// Invariant: the folder was empty, or has only what an interrupted run of the same command has left. It is locked, so a
// repeated command never removes the files of one that is still running.
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Disk } from '../../index/disk.ts';
import { findIdentity } from '../../node/identity.ts';
import { type CopyCommand, canRepeat, fillFolder } from '../../node/unfinished.ts';
import { messageOf } from '../../segment/damage.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { otherOwnerOf } from '../../segment/disk/owner.ts';
import { isLockFile } from '../../segment/lock/lock.ts';
import { CannotLockError, DirectoryInUseError } from '../../segment/lock/lock-holds.ts';
import { makeDurableDirectory } from '../../start/durable-directory.ts';
import { CliError, Exit } from '../command.ts';
import { withLockedDisk } from './data-directory.ts';
import { MANIFEST } from './manifest.ts';

/** Runs `fill` on the folder at `path`, as `fillFolder` does. `sources` name what is copied. Throws CliError. */
export async function fillNew<T>(
  command: CopyCommand,
  path: string,
  sources: readonly Pick<NodeDisk, 'root'>[],
  fill: (target: Disk) => Promise<T>,
): Promise<T> {
  const outer = sources.find(({ root }) => `${resolve(path)}/`.startsWith(`${resolve(root)}/`));
  if (outer !== undefined)
    throw new CliError(`${path} lies in ${outer.root}: give a folder elsewhere`, Exit.usage);
  try {
    makeDurableDirectory(path);
    // The first check keeps the lock's files out of a folder that has other contents.
    await refuseUsed(command, path, true);
    // A backup belongs to whoever takes it, because no server runs on it.
    const owner = command === 'restore' ? otherOwnerOf(path) : null;
    // A folder for backups may be on a file system without locks.
    const mayLackLock = (error: unknown): boolean => error instanceof CannotLockError;
    return await withLockedDisk(path, { owner, mayLackLock }, async (target, isLocked) => {
      await refuseUsed(command, path, isLocked);
      return fillFolder(target, command, () => fill(target));
    });
  } catch (error) {
    if (error instanceof DirectoryInUseError)
      throw new CliError(error.message, Exit.failed, { cause: error });
    if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    const from = sources.map(({ root }) => root).join(', ');
    throw new CliError(`nothing was copied from ${from} to ${path}: ${messageOf(error)}`, Exit.failed, {
      cause: error,
    });
  }
}

async function refuseUsed(command: CopyCommand, path: string, mayRepeat: boolean): Promise<void> {
  const names = readdirSync(path).filter((name) => name !== 'lost+found' && !isLockFile(name));
  if (names.length === 0 || (mayRepeat && canRepeat(names, command))) return;
  throw new CliError(
    `${path} is not empty, and nothing is overwritten: ${await adviceFor(command, path, names)}`,
    Exit.usage,
  );
}

/** A command that is interrupted just before it exits has finished its work, but its user cannot know that. */
async function adviceFor(command: CopyCommand, path: string, names: readonly string[]): Promise<string> {
  if (command === 'backup') {
    return names.includes(MANIFEST)
      ? 'it has a finished backup; for another one, give a new folder'
      : 'give a new folder';
  }
  const identity = await findIdentity(new NodeDisk(path, 'heap')).catch(() => null);
  return identity?.startCount === 0
    ? 'a restore has already finished there, so start the server on it, or give a new folder'
    : 'give a new folder';
}
