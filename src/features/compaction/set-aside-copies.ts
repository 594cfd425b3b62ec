// Finds the files of a compacted log that this node has set aside. Only an operator may delete them, because they can
// have acknowledged records that exist nowhere else, so erasure does not reach them.
import { type Disk, DiskError, readWholeFile } from '../../index/disk.ts';
import { SET_ASIDE } from '../../replica/catch-up/set-aside.ts';
import { ignoreError } from '../../wire/errors.ts';

const FILE_SIZE_MAX = 64 * 1024;
/** A folder has the note of a diverged replica, or is the unchanged folder of a damaged log. */
const NAMING_FILES = { 'set-aside.json': 'log', 'log.json': 'name' } as const;

/** Resolves with paths relative to the data directory. Skips what cannot be read. */
export async function setAsideCopies(disk: Disk, log: string): Promise<string[]> {
  const found: string[] = [];
  for (const name of await disk.list(SET_ASIDE).catch(ignoreError(DiskError, []))) {
    const folder = `${SET_ASIDE}/${name}`;
    for (const [file, field] of Object.entries(NAMING_FILES)) {
      const bytes = await readWholeFile(disk, `${folder}/${file}`, FILE_SIZE_MAX).catch(
        ignoreError(DiskError, []),
      );
      if (bytes.toString().includes(`"${field}":${JSON.stringify(log)}`)) found.push(folder);
    }
  }
  return found;
}
