// Lets root run an offline command on the data directory of another user, whose server must be able to read the result.
//
// Each file, folder and socket is created with the owner's effective ids. A `chown` after the creation would leave a
// file of root whenever the command is killed between the two calls.
import { lstatSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { tryOr } from '../../wire/errors.ts';

const ROOT = 0;
const GROUP_ACCESS = 0o060;
const OTHERS_ACCESS = 0o006;

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/**
 * Returns the user whose server runs on `directory`, if this process is root and that user is not. The server creates
 * `logs`, so its owner counts first: the directory itself may be a volume that every user can write to.
 */
export function otherOwnerOf(directory: string): Owner | null {
  if (process.geteuid?.() !== ROOT) return null;
  const { uid, gid } = tryOr(() => statSync(join(directory, 'logs')), null) ?? statSync(directory);
  return uid === ROOT ? null : { uid, gid };
}

/**
 * Runs `create`, which must be synchronous, as `owner`. Runs it as root if the owner has no permission there, or if this
 * process may not change its ids. `findFileOfRoot` then finds the result.
 */
export function createAs<T>(owner: Owner | null, create: () => T): T {
  if (owner === null) return create();
  const gid = process.getegid!();
  try {
    if (assume(owner)) return create();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error;
  } finally {
    if (process.geteuid!() !== ROOT) process.seteuid!(ROOT);
    if (process.getegid!() !== gid) process.setegid!(gid);
  }
  return create();
}

function assume({ uid, gid }: Owner): boolean {
  try {
    process.setegid!(gid);
    process.seteuid!(uid);
    return true;
  } catch {
    return false;
  }
}

/** Returns a path below `folder` that belongs to root and that `owner` cannot read and write, or null. */
export function findFileOfRoot(folder: string, owner: Owner): string | null {
  for (const name of tryOr(() => readdirSync(folder), [])) {
    const path = join(folder, name);
    const stats = tryOr(() => lstatSync(path), null);
    if (stats === null || name === 'lost+found') continue;
    const access = stats.gid === owner.gid ? GROUP_ACCESS : OTHERS_ACCESS;
    if (stats.uid === ROOT && (stats.mode & access) !== access) return path;
    const below = stats.isDirectory() ? findFileOfRoot(path, owner) : null;
    if (below !== null) return below;
  }
  return null;
}
