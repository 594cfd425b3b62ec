// Tests of cloud credentials run in a network namespace that has only loopback, where the host permits that, so
// that a bug cannot send a request to a real metadata or identity service.
import { spawnSync } from 'node:child_process';

const ISOLATED = /\/bucket\/stores\/(credentials|providers|settings|identity-commands)\.test\./;
const UNSHARE = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];

/** Returns the program and the arguments that run a built test file. */
export function commandFor(path) {
  const isIsolated = ISOLATED.test(path) && spawnSync('unshare', [...UNSHARE, 'true']).status === 0;
  return isIsolated ? ['unshare', [...UNSHARE, process.execPath, path]] : [process.execPath, [path]];
}
