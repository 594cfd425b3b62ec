// The changes to the sources that the combined simulation needs in the simulator's build.
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { Plugin } from 'esbuild';
import { type Patch, plant } from '../../planted/plant.ts';
import { redirectTimerImports, withSimulatedGlobals } from '../push/time-plugin.ts';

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

/** Puts the client library and pushes on simulated time, and makes the limit of outcome ranges adjustable. */
export function mixPlugin(bugs: readonly Patch[]): Plugin {
  const patches = [...bugs, ADJUSTABLE_LIMIT, RESETTABLE_SCHEDULER];
  return {
    name: 'mix',
    setup({ onLoad, onResolve }) {
      redirectTimerImports(onResolve);
      onLoad(
        { filter: /\/src\/(client\/.*|features\/push\/.*|wire\/groups\/job-outcomes)\.ts$/ },
        ({ path }) => {
          const errors: { text: string }[] = [];
          const source = readFileSync(path, 'utf8');
          const planted = plant(patches, relative('.', path), source, (text) => errors.push({ text }));
          return {
            contents: withSimulatedGlobals(path, planted),
            loader: 'ts',
            errors,
          };
        },
      );
    },
  };
}
