// The changes to the sources that the combined simulation needs in the simulator's build.
import type { Patch } from '../../planted/plant.ts';

const ADJUSTABLE_LIMIT: Patch = {
  file: 'src/wire/groups/job-outcomes.ts',
  find: 'export const OUTCOME_RANGES_MAX = 10_000;',
  replace: `export let OUTCOME_RANGES_MAX = 10_000;
    globalThis.setOutcomeRangesMax = (limit = 10_000) => { OUTCOME_RANGES_MAX = limit; };`,
};

/** The workers of a process share one scheduler. Each run needs its own, or it would depend on earlier runs. */
const RESETTABLE_SCHEDULER: Patch = {
  file: 'src/client/groups/scheduler.ts',
  find: 'export const scheduler = new Scheduler();',
  replace: `export let scheduler = new Scheduler();
    globalThis.resetWorkerScheduler = () => { scheduler = new Scheduler(); };`,
};

export const MIX_PATCHES: readonly Patch[] = [ADJUSTABLE_LIMIT, RESETTABLE_SCHEDULER];
