// Puts the client library and pushes on simulated time. Their sources are found by their text, like those of patches.
import { dirname, relative, resolve } from 'node:path';
import type { Plugin } from 'esbuild';
import { located, type Patch, planting } from '../../planted/plant.ts';

const TIMERS = resolve('test/sim/push/timers.ts');
const NAMES = 'clearInterval, clearTimeout, performance, setImmediate, setInterval, setTimeout';

/** The client's timers, which it imports from Node's modules. */
const CLIENT_TIMERS = marker('src/client/timers.ts', 'function original<Owner,');
const PUSH = marker('src/features/push/push.ts', 'export class Push ');
/** The other users of the global timers. They stay on simulated time if they leave the folder of `PUSH`. */
const PUSH_PARTS = [
  marker('src/features/push/breaker.ts', 'export class Breaker '),
  marker('src/features/push/claims.ts', 'export class GatedRequests '),
  marker('src/features/push/failure-log.ts', 'export class FailureLog '),
  marker('src/features/push/http-endpoint.ts', 'export class HttpEndpoint '),
  marker('src/features/push/sender.ts', 'export class Sender '),
];

/** A patch that changes nothing. The build still fails unless it finds the text and loads that source. */
function marker(file: string, find: string): Patch {
  return { file, find, replace: find };
}

/** Returns the plugins of a build that has these patches and runs on simulated time. */
export function plantingOnSimulatedTime(patches: readonly Patch[]): Plugin[] {
  const markers = located([CLIENT_TIMERS, PUSH, ...PUSH_PARTS]);
  const [clientTimers, push, ...pushParts] = markers.map(({ file }) => file);
  const isPush = (file: string): boolean => isBeside(push!, file) || pushParts.includes(file);
  const timerImports: Plugin = {
    name: 'simulated-timer-imports',
    setup: ({ onResolve }) =>
      onResolve({ filter: /^node:(timers|timers\/promises|perf_hooks)$/ }, ({ importer }) => {
        const file = relative('.', importer);
        return isBeside(clientTimers!, file) || isPush(file) ? { path: TIMERS } : undefined;
      }),
  };
  const timerGlobals = (file: string): string =>
    isPush(file) ? `import { ${NAMES} } from ${JSON.stringify(TIMERS)};` : '';
  return [timerImports, planting([...patches, ...markers], '.', timerGlobals)];
}

/** Whether `file` is in the folder of `source`, or below it. */
function isBeside(source: string, file: string): boolean {
  return file.startsWith(`${dirname(source)}/`);
}
