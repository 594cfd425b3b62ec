// Builds the simulator twice: without the planted bugs for ordinary runs, and with them for the runs that turn one on.
import { build } from 'esbuild';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';

export const OUTPUT = 'build/sim/main.mjs';
const PLANTED_OUTPUT = 'build/sim/planted.mjs';

/** Returns the build that runs these arguments of the simulator. */
export function outputFor(args) {
  return args.includes('--mutant') || args.includes('--mutants') ? PLANTED_OUTPUT : OUTPUT;
}

const COMMON = { bundle: true, platform: 'node', target: 'node20.19', format: 'esm', packages: 'external', logLevel: 'warning' };

/** Rejects when a planted bug has lost its place in the sources. */
export async function buildSim() {
  // The bugs are TypeScript, which the oldest supported Node does not read: they are built first.
  await buildWhole({
    ...COMMON,
    stdin: { contents: "export * from './plant.ts'; export * from '../sim/patches.ts';", resolveDir: 'test/planted' },
    outfile: 'build/sim/bugs.mjs',
  });
  const { PRELUDE, simulatorPlugins } = await import(pathToFileURL('build/sim/bugs.mjs').href);
  const program = { ...COMMON, entryPoints: ['test/sim/main.ts'], sourcemap: 'linked', define: { __SIDELOG_VERSION__: '"sim"' } };
  await Promise.all([
    buildWhole({ ...program, outfile: OUTPUT, plugins: simulatorPlugins(false) }),
    buildWhole({ ...program, outfile: PLANTED_OUTPUT, banner: { js: PRELUDE }, plugins: simulatorPlugins(true) }),
  ]);
}

/** Another process may be starting from these files, and must never find half of one. */
async function buildWhole(options) {
  const { outputFiles } = await build({ ...options, write: false });
  mkdirSync('build/sim', { recursive: true });
  for (const { path, contents } of outputFiles) {
    writeFileSync(`${path}.${process.pid}`, contents);
    renameSync(`${path}.${process.pid}`, path);
  }
}
