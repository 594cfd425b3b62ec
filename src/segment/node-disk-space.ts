// The size of a file system in bytes, from what statfs tells.
import type { StatsFs } from 'node:fs';

/**
 * The unit of `blocks` and `bavail`. It is `frsize`, which newer versions of Node tell. `bsize` is only the
 * best size of a transfer: mostly the same, but 1 MiB on the bind mounts of Docker Desktop.
 */
export function blockSizeOf({ bsize, frsize }: Pick<StatsFs, 'bsize'> & { frsize?: number }): number {
  return frsize !== undefined && frsize > 0 ? frsize : bsize;
}
