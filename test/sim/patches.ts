// All changes to the sources in the simulator's builds.
import type { Plugin } from 'esbuild';
import { bugs } from '../planted/bugs.ts';
import type { Patch } from '../planted/plant.ts';
import { WITHOUT_ASSERTIONS } from '../planted/without-assertions.ts';
import { LANE_LIMIT_PATCHES } from './fair/limits.ts';
import { MIX_PATCHES } from './mix/patches.ts';
import { plantingOnSimulatedTime } from './push/time-plugin.ts';

/** These let a run lower limits and reset shared state. They plant no bug. */
const ADJUSTMENTS: readonly Patch[] = [...LANE_LIMIT_PATCHES, ...MIX_PATCHES];

export const SIMULATOR_PATCHES: readonly Patch[] = [...bugs, WITHOUT_ASSERTIONS, ...ADJUSTMENTS];

export function simulatorPlugins(hasBugs: boolean): Plugin[] {
  return plantingOnSimulatedTime(hasBugs ? SIMULATOR_PATCHES : ADJUSTMENTS);
}
