// Runs the programs that build and try a release.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const COMMAND_TIMEOUT_MS = 15 * 60_000;
const SERVER_TIMEOUT_MS = 5 * 60_000;

/** These variables could point a trial at the developer's own server, or at code in the checkout. */
const EXCLUDED_VARIABLES = /^(SIDELOG_(?!CI_)|NODE_PATH$|PYTHONPATH$|GOWORK$)/;
const environment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !EXCLUDED_VARIABLES.test(name)),
);

/**
 * Returns the command's trimmed output, or throws with all that it printed.
 * @param {string} cwd
 * @param {string[]} command
 * @param {Record<string, string>} [variables]
 * @returns {string}
 */
export function run(cwd, command, variables = {}) {
  const [program, ...args] = command;
  const { error, status, stdout, stderr } = spawnSync(program, args, {
    cwd,
    env: { ...environment, ...variables },
    encoding: 'utf8',
    timeout: COMMAND_TIMEOUT_MS,
    maxBuffer: 64 * 1024 * 1024,
  });
  if (error && 'code' in error && error.code === 'ENOENT')
    throw new Error(`${program} was not found; install it and add it to PATH`);
  if (status !== 0) throw new Error(`${command.join(' ')} failed:\n${error?.message ?? stdout + stderr}`);
  return stdout.trim();
}

/**
 * Fetches a pinned tool into the cache with its function in .ci/fetch/common.sh, and returns its path.
 * @param {'node26' | 'helm'} name
 * @returns {string}
 */
export function fetchTool(name) {
  const printPath = { node26: 'echo "$node26"', helm: 'type -P helm' }[name];
  return run(ROOT, ['bash', '-c', `source .ci/fetch/common.sh && fetch_${name} >&2 && ${printPath}`]);
}

/**
 * Runs `program serve` on a free port, with its data in `cwd`, while `use` runs.
 * @param {string} cwd
 * @param {string} program
 * @param {(variables: { SIDELOG_TO: string }) => void} use
 * @returns {Promise<void>}
 */
export async function withServer(cwd, program, use) {
  const server = spawn(program, ['serve', '--listen', '127.0.0.1:0', '--log-level', 'error'], {
    cwd,
    env: environment,
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: SERVER_TIMEOUT_MS,
  });
  const exited = once(server, 'exit');
  try {
    const [line] = await Promise.race([once(createInterface(server.stdout), 'line'), exited]);
    if (typeof line !== 'string') throw new Error(`${program} serve exited before it was ready`);
    use({ SIDELOG_TO: JSON.parse(line).address });
  } finally {
    server.kill();
    await exited;
  }
}
