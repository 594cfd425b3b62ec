// A planted bug for each rule about stalled disks and broken paths. The runs of test/sim/partial must show them.
import type { Patch } from './plant.ts';

export const partialBugs: readonly Patch[] = [
  {
    file: 'src/node/cluster/evacuation.ts',
    find: 'if (!isNeeded ||',
    replace: "if (MUT('stalled-leader-stays') || !isNeeded ||",
  },
  {
    file: 'src/node/cluster/evacuation.ts',
    find: 'if (longestMs < APART_MS)',
    replace: "if (MUT('cut-off-leader-stays') || longestMs < APART_MS)",
  },
  {
    file: 'src/node/cluster/evacuation.ts',
    find: '(impairments & DISK_STUCK) === 0;',
    replace: "(MUT('shared-stall-moves-leaders') || (impairments & DISK_STUCK) === 0);",
  },
  {
    file: 'src/node/cluster/leads.ts',
    find: '!peers.impairmentsOf?.(nodeId) &&',
    replace: "(MUT('impaired-node-gets-leads') || !peers.impairmentsOf?.(nodeId)) &&",
  },
  {
    file: 'src/node/disk/disk-health.ts',
    find: "if (this.#stall === null) return '';",
    replace: "if (MUT('stalled-disk-not-reported') || this.#stall === null) return '';",
  },
  {
    file: 'src/node/cluster/disk-readiness.ts',
    find: 'return working.length * 2 > servers.length;',
    replace: "return MUT('shared-stall-makes-unready') || working.length * 2 > servers.length;",
  },
  {
    file: 'src/node/cluster/own-catalog.ts',
    find: 'diskHealth.hadError &&',
    replace: "!MUT('stopped-catalog-not-borrowed') && diskHealth.hadError &&",
  },
];
