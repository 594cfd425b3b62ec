// A time limit that only detects a hang must not fail a correct test on a busy host, so it grows with the host's
// load. A limit that a test asserts belongs on simulated time instead.
import { availableParallelism, loadavg } from 'node:os';

const CORES = availableParallelism();

/** Returns `ms` multiplied by the number of processes that currently share each core. */
export function patienceMs(ms, load = loadavg()[0]) {
  return Math.ceil(ms * Math.max(1, load / CORES));
}

/**
 * Calls `onHang` with the time that has passed once `patienceMs(ms)` is over, and returns a function that cancels
 * the call. The load average rises slowly, so the limit is computed again whenever it is reached.
 */
export function afterPatience(ms, onHang, timers = globalThis, limitOf = patienceMs) {
  let timer;
  const wait = (waitedMs) => {
    const limitMs = limitOf(ms);
    if (limitMs <= waitedMs) onHang(waitedMs);
    else timer = timers.setTimeout(() => wait(limitMs), limitMs - waitedMs);
  };
  wait(0);
  return () => timers.clearTimeout(timer);
}
