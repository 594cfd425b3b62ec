// What the parts of bench/interfaces.mjs share: the processes, their folder, and readings of their processor time.
import { readFileSync } from 'node:fs';

const TICKS_PER_SECOND = 100;

/** `processes` is a Processes, and `redis` the path of redis-server. Both are set before the first cell runs. */
export const site = { processes: null, redis: null };

/** Starts a program that ends with the benchmark. `env` adds to the environment. */
export function start([program, ...args], { env, stdio = ['ignore', 'ignore', 'inherit'] } = {}) {
  return site.processes.start(program, args, { env: { ...process.env, ...env }, stdio }).child;
}

/** Returns a function that calls `make` only once for each first argument. */
export function cached(make) {
  const made = new Map();
  return (key, ...rest) => (made.has(key) ? made : made.set(key, make(key, ...rest))).get(key);
}

/** Unlike the scheduler's statistics, this includes the threads that have ended. */
export function cpuSeconds(pids) {
  return pids.reduce((sum, pid) => sum + statSeconds(pid, 11), 0);
}

export function cpuSecondsOfEndedChildren() {
  return statSeconds('self', 13);
}

/** Adds the user time at `index`, counted from the field after the program's name, and the system time after it. */
function statSeconds(pid, index) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1).split(' ');
  return (Number(fields[index]) + Number(fields[index + 1])) / TICKS_PER_SECOND;
}
