// Tests of cloud credentials run in a network namespace that has only loopback, where the host permits that, so
// that a bug cannot send a request to a real metadata or identity service.
import { spawnSync } from 'node:child_process';

const ISOLATED = /\/bucket\/stores\/(credentials|providers|settings|identity-commands)\.test\./;
const UNSHARE = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];

/** Node 25 and 26 can abort without this flag (src/start/v8-flags.ts). */
export const ENGINE_FLAGS = ['--no-turbo-fast-api-calls'];

export function isIsolated(path) {
  return ISOLATED.test(path);
}

/** Returns the program and the arguments that run a built test file. */
export function commandFor(path) {
  const unshares = isIsolated(path) && spawnSync('unshare', [...UNSHARE, 'true']).status === 0;
  const args = [...ENGINE_FLAGS, path];
  return unshares ? ['unshare', [...UNSHARE, process.execPath, ...args]] : [process.execPath, args];
}
