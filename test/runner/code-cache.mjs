// Prepares the environment in which the processes of tests use preload.cjs. Run as a script, it prints that
// environment as shell commands, for the other steps of `.ci/run` and `.ci/long`.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { temporaryFolderIn } from '../support/launcher.mjs';

const ROOT = resolve(import.meta.dirname, '../..');
const BUILT = resolve(ROOT, process.env.SIDELOG_BUILT ?? 'dist/sidelog.cjs');
const PARENT = join(ROOT, 'build/code-cache');
const PRELOAD = `--require ${JSON.stringify(join(import.meta.dirname, 'preload.cjs'))}`;
const WARM_UP_TIMEOUT_MS = 60_000;

/** These tests measure startup or memory, or check how the program is loaded, so they start it as users do. */
const WITHOUT_CACHE =
  /^test\/(light|memory|hostile|deploy)\/|^test\/(cli\/package|faults\/many-logs|features\/key-streams\/operating)\./;

/** Returns the variables that give a process the code cache, which this call fills if the program has changed. */
export function codeCacheVariables() {
  const { NODE_OPTIONS = '', NODE_V8_COVERAGE } = process.env;
  const options = NODE_OPTIONS.includes(PRELOAD) ? NODE_OPTIONS : `${NODE_OPTIONS} ${PRELOAD}`.trim();
  // Coverage needs the program as Node loads it.
  if (NODE_V8_COVERAGE || !existsSync(BUILT)) return { NODE_OPTIONS: options };
  const build = String(statSync(BUILT, { bigint: true }).ctimeNs);
  const variables = { NODE_OPTIONS: options, TEST_CODE_CACHE: join(PARENT, build) };
  if (!existsSync(variables.TEST_CODE_CACHE)) rmSync(PARENT, { recursive: true, force: true });
  mkdirSync(variables.TEST_CODE_CACHE, { recursive: true });
  if (!readdirSync(variables.TEST_CODE_CACHE).some((name) => name.endsWith(`${process.version}-server`))) {
    warmUp(variables);
  }
  return variables;
}

/** A failure only makes the starts slower, and the tests report a program that does not work. */
function warmUp(variables) {
  const args = [join(import.meta.dirname, 'warm-up.cjs'), BUILT, join(temporaryFolderIn(), 'data')];
  const env = { PATH: process.env.PATH, ...variables };
  spawnSync(process.execPath, args, {
    env,
    stdio: 'ignore',
    timeout: WARM_UP_TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
}

export function usesCodeCache(source) {
  return !WITHOUT_CACHE.test(source);
}

if (process.argv[1] === import.meta.filename) {
  for (const [name, value] of Object.entries(codeCacheVariables())) {
    console.log(`export ${name}='${value.replaceAll("'", "'\\''")}'`);
  }
}
