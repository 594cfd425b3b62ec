// Builds the Raft model checker together with the core. The tests cannot import it directly, because it must read the
// core's private state, and the sources have no accessor for that.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { growthBugs } from './growth-bugs.ts';
import { type Patch, PRELUDE, planting } from './plant.ts';
import type { Report, Task } from '../raft/exhaustive/check.ts';

const EXPOSED_STATE: Patch = {
  file: 'src/raft/node.ts',
  find: 'readonly #s: RaftState;',
  replace: 'readonly #s: RaftState; get exposedState(): RaftState { return this.#s; }',
};

export const MODEL_CHECKER_PATCHES: readonly Patch[] = [EXPOSED_STATE, ...growthBugs];

/** `name` keeps the files of two tests apart. */
export function buildChecker(name: string): Promise<(task: Task) => Report> {
  return load(name, [EXPOSED_STATE]);
}

export async function buildCheckerWithBugs(name: string): Promise<(bug: string, task: Task) => Report> {
  const check = await load(`${name}-bugs`, MODEL_CHECKER_PATCHES);
  return (bug, task) => {
    Object.assign(globalThis, { sidelogMutant: bug });
    return check(task);
  };
}

async function load(name: string, patches: readonly Patch[]): Promise<(task: Task) => Report> {
  const outfile = resolve(`build/model-checker/${name}.mjs`);
  await build({
    entryPoints: ['test/raft/exhaustive/check.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    banner: { js: PRELUDE },
    plugins: [planting(patches)],
  });
  return (await import(pathToFileURL(outfile).href)).check;
}
