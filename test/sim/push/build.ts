// Builds the simulation of pushes, with the client and the push on simulated time.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { type Patch, PRELUDE } from '../../planted/plant.ts';
import { plantingOnSimulatedTime } from './time-plugin.ts';

/** Builds a file of this folder, and resolves with its exports. */
export async function buildModule(name: string, bugs: readonly Patch[] = []) {
  const outfile = resolve(`build/sim/push-${name}${bugs.length > 0 ? '-planted' : ''}.mjs`);
  await build({
    entryPoints: [`test/sim/push/${name}.ts`],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    define: { __SIDELOG_VERSION__: '"sim"' },
    banner: { js: PRELUDE },
    plugins: plantingOnSimulatedTime(bugs),
  });
  return import(pathToFileURL(outfile).href);
}

/** Resolves with a function that runs one simulation, with the named bug or with none. */
export async function buildWorlds(
  bugs: readonly Patch[] = [],
): Promise<(seed: number, bug?: string) => Promise<string | null>> {
  const { runWorld } = await buildModule('world', bugs);
  return (seed, bug) => {
    Object.assign(globalThis, { sidelogMutant: bug });
    return runWorld(seed);
  };
}
