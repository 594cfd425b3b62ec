// Builds the simulation of pushes: with the planted bugs, and with the client and the push on simulated time.
import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { PRELUDE, plant } from '../../planted/plant.ts';
import { pushBugs } from '../../planted/push-bugs.ts';
import { redirectTimerImports, withSimulatedGlobals } from './time-plugin.ts';

const simulated: Plugin = {
  name: 'simulated-time',
  setup({ onLoad, onResolve }) {
    redirectTimerImports(onResolve);
    onLoad({ filter: /\/src\/(client|features\/push)\/.*\.ts$/ }, ({ path }) => {
      const errors: { text: string }[] = [];
      const source = readFileSync(path, 'utf8');
      const planted = plant(pushBugs, relative('.', path), source, (text) => errors.push({ text }));
      return {
        contents: withSimulatedGlobals(path, planted),
        loader: 'ts',
        errors,
      };
    });
  },
};

/** Builds a file of this folder, and resolves with its exports. */
export async function buildModule(name: string) {
  const outfile = resolve(`build/sim/push-${name}.mjs`);
  await build({
    entryPoints: [`test/sim/push/${name}.ts`],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    define: { __SIDELOG_VERSION__: '"sim"' },
    banner: { js: PRELUDE },
    plugins: [simulated],
  });
  return import(pathToFileURL(outfile).href);
}

/** Resolves with a function that runs one simulation, with the named bug or with none. */
export async function buildWorlds(): Promise<(seed: number, bug?: string) => Promise<string | null>> {
  const { runWorld } = await buildModule('world');
  return (seed, bug) => {
    Object.assign(globalThis, { sidelogMutant: bug });
    return runWorld(seed);
  };
}
