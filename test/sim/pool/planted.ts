// Builds the worlds of a pool with its planted bugs, all switched off.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { PRELUDE, planting } from '../../planted/plant.ts';
import { poolBugs } from '../../planted/pool-bugs.ts';
import type { runWorld } from './world.ts';

/** Resolves with a way to run a world with one of them on. */
export async function plantedWorlds(): Promise<(bug: string, seed: number) => ReturnType<typeof runWorld>> {
  const outfile = resolve('build/sim/pool.mjs');
  await build({
    entryPoints: ['test/sim/pool/world.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    banner: { js: PRELUDE },
    plugins: [planting(poolBugs)],
  });
  const planted = await import(pathToFileURL(outfile).href);
  return (bug, seed) => {
    Object.assign(globalThis, { sidelogMutant: bug });
    return planted.runWorld(seed);
  };
}
