// Planted bugs that make a remedy lose intact data. The runs of test/sim/remedies must show them.
import type { Patch } from './plant.ts';

export const remedyBugs: readonly Patch[] = [
  {
    file: 'src/segment/head.ts',
    find: 'source[at + AT_HAS_SUCCESSOR] === 1',
    replace: "source[at + AT_HAS_SUCCESSOR] === 1 && !MUT('missing-newest-unnoticed')",
  },
  {
    file: 'src/replica/salvage/rules/block-map.ts',
    find: 'since: Math.max(bounds.since, exposedEnd),',
    replace: "since: Math.max(bounds.since, MUT('orphan-copies-hidden') ? 0 : exposedEnd),",
  },
  {
    file: 'src/features/compaction/scan.ts',
    find: 'if (nextOffset <= baseOffset)',
    replace: "if (nextOffset <= baseOffset || MUT('accepted-gap-stops-passes'))",
  },
  {
    file: 'src/replica/salvage/salvage.ts',
    find: 'for (const encoded of changes) {',
    replace: "for (const encoded of this.isInDoubt && MUT('gap-drops-later-changes') ? [] : changes) {",
  },
  {
    file: 'src/replica/salvage/rules/mirror.ts',
    find: 'this.#tableProgress(newest)',
    replace: "(MUT('table-mirror-not-reloaded') ? newest : this.#tableProgress(newest))",
  },
];
