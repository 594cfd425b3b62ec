// Fairness settings for the groups of other simulations.
import type { GroupChanges } from '../../../src/wire/group-settings.ts';
import { Prng } from '../../support/prng.ts';
import type { Stage } from '../delivery/stage.ts';

/** All groups of a run get the same settings, and half of the runs get none. */
export function fairnessOf({ options }: Stage): GroupChanges {
  const prng = new Prng(options.seed ^ 0xfa12);
  if (prng.chance(0.5)) return {};
  return prng.pick([{ fair: true }, { fair: true, maxHeldPerKey: 2 }, { maxHeldPerKey: 2 }]);
}
