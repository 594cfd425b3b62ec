// Fairness settings for the groups of other simulations.
import type { GroupChanges } from '../../../src/wire/groups/group-settings.ts';
import type { Stage } from '../delivery/stage.ts';

const SETTINGS = [{ fair: true }, { fair: true, maxHeldPerKey: 2 }, { maxHeldPerKey: 2 }];

/** Runs with an odd seed use no fairness, so that even two consecutive seeds cover both kinds of groups. */
export function fairnessOf({ options: { seed } }: Stage): GroupChanges {
  return seed % 2 === 0 ? SETTINGS[(seed / 2) % SETTINGS.length]! : {};
}
