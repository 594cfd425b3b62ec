// Converts the block counts that statfs reports for a file system into bytes.
import type { StatsFs } from 'node:fs';

/**
 * Returns the unit of `blocks` and `bavail`. That unit is `frsize`, which newer versions of Node report.
 * `bsize` is only the preferred transfer size: usually the same, but 1 MiB on Docker Desktop bind mounts.
 */
export function blockSizeOf({ bsize, frsize }: Pick<StatsFs, 'bsize'> & { frsize?: number }): number {
  return frsize !== undefined && frsize > 0 ? frsize : bsize;
}
