// Lets a run lower the limits of lanes in the simulator's build, so that a few hundred jobs reach them.
import type { Patch } from '../../planted/plant.ts';

export interface LaneLimits {
  /** The jobs in one slice of reading ahead. */
  readonly sliceJobs?: number | undefined;
  /** The waiting rows at which a by-key group starts to skip jobs. */
  readonly waitingRows?: number | undefined;
  /** The lanes and the jobs at which reading ahead pauses. */
  readonly lanes?: number | undefined;
  readonly jobs?: number | undefined;
}

export const LANE_LIMIT_PATCHES: readonly Patch[] = [
  adjustable('sliceJobs', 'lanes/read-ahead.ts', 'jobs <', 'SLICE_JOBS_MAX'),
  adjustable('waitingRows', 'leader.ts', 'groupMax:', 'OPEN_PER_GROUP_MAX'),
  adjustable('lanes', 'lanes/lanes.ts', 'this.waitingLanes >=', 'WAITING_LANES_MAX'),
  adjustable('jobs', 'lanes/lanes.ts', 'this.waitingJobs >=', 'WAITING_JOBS_MAX'),
];

/** An omitted limit has the value that ships. */
export function setLaneLimits(laneLimits: LaneLimits): void {
  Object.assign(globalThis, { laneLimits });
}

function adjustable(limit: keyof LaneLimits, file: string, before: string, constant: string): Patch {
  return {
    file: `src/features/groups/${file}`,
    find: `${before} ${constant}`,
    replace: `${before} (globalThis.laneLimits?.${limit} ?? ${constant})`,
  };
}
