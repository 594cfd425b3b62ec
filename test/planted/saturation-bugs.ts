// A planted bug for each rule that keeps saturated nodes writing. The runs of test/sim/saturation must show them.
import type { Patch } from './plant.ts';

export const saturationBugs: readonly Patch[] = [
  {
    file: 'src/segment/memory-gate.ts',
    find: 'this.paused && this.localBytes >',
    replace: "this.paused && (MUT('peers-wait-for-passed-bytes') ? this.bytes : this.localBytes) >",
  },
  {
    file: 'src/tls/connection.ts',
    find: 'if (paused) ordered.sort(',
    replace: "if (!MUT('clients-resume-in-fixed-order') && paused) ordered.sort(",
  },
];
