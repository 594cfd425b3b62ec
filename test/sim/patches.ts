// All changes to the sources in the simulator's build.
import type { Plugin } from 'esbuild';
import { bugs } from '../planted/bugs.ts';
import type { Patch } from '../planted/plant.ts';
import { LANE_LIMIT_PATCHES } from './fair/limits.ts';
import { MIX_PATCHES } from './mix/patches.ts';
import { plantingOnSimulatedTime } from './push/time-plugin.ts';

export const SIMULATOR_PATCHES: readonly Patch[] = [...bugs, ...LANE_LIMIT_PATCHES, ...MIX_PATCHES];

export function simulatorPlugins(): Plugin[] {
  return plantingOnSimulatedTime(SIMULATOR_PATCHES);
}
