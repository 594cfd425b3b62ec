// The changes to the sources that the combined simulation needs in the simulator's build.
import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import type { Plugin } from 'esbuild';
import { type Patch, plant } from '../../planted/plant.ts';

const TIMERS = resolve('test/sim/push/timers.ts');
const NAMES = 'clearInterval, clearTimeout, performance, setImmediate, setInterval, setTimeout';

const ADJUSTABLE_LIMIT: Patch = {
  file: 'src/wire/job-outcomes.ts',
  find: 'export const OUTCOME_RANGES_MAX = 10_000;',
  replace: `export let OUTCOME_RANGES_MAX = 10_000;
    globalThis.setOutcomeRangesMax = (limit = 10_000) => { OUTCOME_RANGES_MAX = limit; };`,
};

/** Puts the client library and pushes on simulated time, and makes the limit of outcome ranges adjustable. */
export function mixPlugin(bugs: readonly Patch[]): Plugin {
  return {
    name: 'mix',
    setup({ onLoad, onResolve }) {
      onResolve({ filter: /^node:timers\/promises$/ }, ({ importer }) =>
        /\/src\/(client|features\/push)\//.test(importer) ? { path: TIMERS } : undefined,
      );
      onLoad({ filter: /\/src\/(client\/.*|features\/push\/.*|wire\/job-outcomes)\.ts$/ }, ({ path }) => {
        const errors: { text: string }[] = [];
        const source = readFileSync(path, 'utf8');
        const planted = plant([...bugs, ADJUSTABLE_LIMIT], relative('.', path), source, (text) =>
          errors.push({ text }),
        );
        return {
          contents: `import { ${NAMES} } from ${JSON.stringify(TIMERS)};${planted}`,
          loader: 'ts',
          errors,
        };
      });
    },
  };
}
