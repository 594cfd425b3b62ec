// Puts the client library and pushes on simulated time.
import { resolve } from 'node:path';
import type { PluginBuild } from 'esbuild';

const TIMERS = resolve('test/sim/push/timers.ts');
const NAMES = 'clearInterval, clearTimeout, performance, setImmediate, setInterval, setTimeout';

export function redirectTimerImports(onResolve: PluginBuild['onResolve']): void {
  onResolve({ filter: /^node:(timers|timers\/promises|perf_hooks)$/ }, ({ importer }) =>
    /\/src\/(client|features\/push)\//.test(importer) ? { path: TIMERS } : undefined,
  );
}

/** Pushes use the global timers. The client imports its own from src/client/timers.ts. */
export function withSimulatedGlobals(path: string, source: string): string {
  return path.includes('/src/features/push/')
    ? `import { ${NAMES} } from ${JSON.stringify(TIMERS)};${source}`
    : source;
}
