// Planted bugs that use a value after an `await` during which it can change. Only a slow disk operation shows them.
import type { Patch } from './plant.ts';

export const stallBugs: readonly Patch[] = [
  {
    file: 'src/replica/group/log-port.ts',
    find: 'Math.min(Math.max(at, log.firstIndex), log.lastIndex)',
    replace: "MUT('terms-read-past-a-trim') ? at : Math.min(Math.max(at, log.firstIndex), log.lastIndex)",
  },
];
