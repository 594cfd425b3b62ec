// Makes a backup see a node as if it ran release 0.10, so that only the checks of handoffs protect the backup.
import type { SimDisk } from './sim-disk.ts';

export function hideSyncNote(disk: SimDisk): void {
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => open(path === 'sync.json' ? 'no-such-file' : path, mode);
}
