// Builds the simulator and runs it: see main.ts for the arguments. `--node PATH` runs it on another Node,
// `--build-only` runs nothing, `--built` runs what the last call built, `--profile FOLDER` writes a CPU profile there.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { outputFor } from './build.mjs';

const words = process.argv.slice(2);
const node = take('--node') ?? process.execPath;
const profile = take('--profile');
const output = outputFor(words);

if (!words.includes('--built') || !existsSync(output)) {
  const { buildSim } = await import('./build.mjs');
  await buildSim();
}
if (words.includes('--build-only')) process.exit(0);
const flags = profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profile}`];
// Node 26.15 has aborted a long run inside Buffer.copy: "Lazy deopt after a fast API call with return value is unsupported".
const engine = ['--max-semi-space-size=64', '--no-turbo-fast-api-calls'];
const { status } = spawnSync(node, ['--enable-source-maps', ...engine, ...flags, output, ...words.filter((word) => word !== '--built')], { stdio: 'inherit' });
process.exit(status ?? 1);

/** Takes an option and its value out of the arguments. */
function take(name) {
  const at = words.indexOf(name);
  return at < 0 ? undefined : words.splice(at, 2)[1];
}
