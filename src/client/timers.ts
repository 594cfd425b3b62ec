// The real timers and clock. An application's tests may replace the global ones with fakes, but the server's
// time keeps running, so the client must still send requests and extend leases.
import * as hooks from 'node:perf_hooks';
import * as timers from 'node:timers';

/**
 * Fakes can be installed before this module is loaded. Vitest and Jest both use @sinonjs/fake-timers, whose
 * fakes have a `clock` that holds the original functions.
 */
function original<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const { clock } = owner[name] as { clock?: Record<string, Owner[Name]> };
  return clock?.[`_${name}`] ?? owner[name];
}

export const setTimeout: typeof timers.setTimeout = original(timers, 'setTimeout');
export const clearTimeout: typeof timers.clearTimeout = original(timers, 'clearTimeout');
export const setInterval: typeof timers.setInterval = original(timers, 'setInterval');
export const clearInterval: typeof timers.clearInterval = original(timers, 'clearInterval');
export const setImmediate: typeof timers.setImmediate = original(timers, 'setImmediate');
export const nextTick: (callback: () => void) => void = original(process, 'nextTick');
export const queueMicrotask: (callback: () => void) => void = original(globalThis, 'queueMicrotask');
export const performance: { now(): number } = hooks.performance;

/** Resolves in the event loop's next check phase. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
