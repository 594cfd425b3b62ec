// Planted bugs against what a backup promises. The worlds of `--forwards` must show every one.
import type { Patch } from './plant.ts';

export const backupBugs: readonly Patch[] = [
  {
    file: 'src/node/backup/copy-order.ts',
    find: 'other.isDue = true;',
    replace: "other.isDue ||= !MUT('dead-letters-copied-first');",
  },
];
