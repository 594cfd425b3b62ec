// Planted bugs that show only where two features meet. The combined simulation must catch each.
import type { Patch } from './plant.ts';

export const mixBugs: readonly Patch[] = [
  {
    file: 'src/node/backup/copy-logs.ts',
    find: 'if (!this.#extensions.hasBegun(stage)) continue;',
    replace: `if (!this.#extensions.hasBegun(stage) || MUT('backup-ignores-redrives')) continue;
      if (MUT('backup-not-extended')) continue;`,
  },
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
    file: 'src/node/backup/gaps.ts',
    find: 'return hasRecords ? []',
    replace: "return hasRecords || MUT('backup-ignores-lag') ? []",
  },
  {
    file: 'src/node/backup/gaps.ts',
    find: 'if (isGone) return [];',
    replace: "if (isGone && !MUT('backup-waits-for-former-target')) return [];",
  },
  {
    file: 'src/features/groups/leader.ts',
    find: 'if (handoff !== null) this.#handoffs.push(handoff);',
    replace: `const isMove = 'nextOffset' in target && !target.log.endsWith('.results');
    if (handoff !== null && !(isMove && MUT('move-handoff-not-recorded'))) this.#handoffs.push(handoff);`,
  },
  {
    file: 'src/features/groups/dead-letters/redrive.ts',
    find: 'if (handoff !== null) await',
    replace: "if (handoff !== null && !MUT('move-handoff-not-recorded')) await",
  },
  {
    file: 'src/features/groups/results/result-writer.ts',
    find: 'leader.nowMs + WRITE_MS_MAX;',
    replace: "leader.nowMs + (MUT('result-dropped-after-4-s') ? 4_000 : WRITE_MS_MAX);",
  },
  {
    file: 'src/replica/modules/groups/group-rows.ts',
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
