// Planted bugs that show only where two features meet. The combined simulation must catch each.
import type { Patch } from './plant.ts';

export const mixBugs: readonly Patch[] = [
  {
    file: 'src/node/backup/copy-logs.ts',
    find: 'order.hasHandedOff(found);',
    replace: "order.hasHandedOff(found) && !MUT('backup-ignores-redrives');",
  },
  {
    file: 'src/node/backup/feeds.ts',
    find: 'if (queue === undefined) return NO_LINKS;',
    replace: "if (queue === undefined || MUT('backup-ignores-redrives')) return NO_LINKS;",
  },
  {
    file: 'src/features/groups/results/result-writer.ts',
    find: 'leader.nowMs + WRITE_MS_MAX;',
    replace: "leader.nowMs + (MUT('result-dropped-after-4-s') ? 4_000 : WRITE_MS_MAX);",
  },
  {
    file: 'src/replica/modules/group-rows.ts',
    find: 'voids.add({ offset,',
    replace: "if (!MUT('earlier-result-not-voided')) voids.add({ offset,",
  },
  {
    file: 'src/features/groups/results/result-reader.ts',
    find: 'const isDone = outcome === JobOutcome.DONE;',
    replace:
      "const isDone = outcome === JobOutcome.DONE; if (!isDone && MUT('result-forgotten-with-outcome')) return null;",
  },
];
