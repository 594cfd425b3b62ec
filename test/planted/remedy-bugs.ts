// Planted bugs that make a remedy lose intact data. The runs of test/sim/remedies must show them.
import type { Patch } from './plant.ts';

export const remedyBugs: readonly Patch[] = [
  {
    file: 'src/segment/head.ts',
    find: 'source[at + AT_HAS_SUCCESSOR] === 1',
    replace: "source[at + AT_HAS_SUCCESSOR] === 1 && !MUT('missing-newest-unnoticed')",
  },
];
