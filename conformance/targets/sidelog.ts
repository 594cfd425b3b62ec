// Our own server as a target for `run`, and the command behind its hooks.
//   init FOLDER [--test-build] [--no-tls | --cluster | --guarded]   makes FOLDER/target.json and starts the server, or three
//     --smallest-limits            sets every limit to its minimum
//   HOOK FOLDER [name=value ...]   what target.json calls
//   end FOLDER                     kills the server and removes FOLDER
// Build it with `node conformance/build.mjs`; it lies in build/conformance/target.mjs then.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { endInOrder } from '../engine/ending.ts';
import { LOGS_NEEDED } from '../net/client.ts';
import { HOOK_NAMES } from '../engine/hooks.ts';
import type { HookName } from '../engine/hooks.ts';
import { buildTestServer } from '../selftest/build-server.ts';
import { freePorts, OwnCluster } from '../selftest/own-cluster.ts';
import type { OwnClusterOptions } from '../selftest/own-cluster.ts';
import { OwnServer } from '../selftest/own-server.ts';
import type { OwnServerOptions } from '../selftest/own-server.ts';

const VARS: Partial<Record<HookName, string[]>> = {
  damage: ['log={log}'], slowsync: ['ms={ms}'], failsync: ['on={on}'], clock: ['ms={ms}'],
  topic: ['log={log}'], unfence: ['log={log}'], mirror: ['log={log}', 'source={source}'],
};

/**
 * The minimums of §12. The other limits there are fixed, or at their minimum by default. The limit of logs has no
 * minimum, so it is the number that the suite needs.
 */
const SMALLEST_LIMITS = {
  flags: [
    '--max-batch', '64KiB', '--max-frame', '72KiB', '--max-inflight', '1', '--idle', '5s', '--segment-bytes', '1MiB',
    '--max-logs', String(LOGS_NEEDED),
  ],
  limits: { logs: LOGS_NEEDED },
};

function serverOf(options: OwnServerOptions | OwnClusterOptions): OwnServer | OwnCluster {
  return 'ports' in options ? new OwnCluster(options) : new OwnServer(options);
}

async function main([action, where, ...rest]: string[]): Promise<void> {
  if (action === undefined || where === undefined) throw new Error('usage: target.mjs init|end|HOOK FOLDER');
  const folder = resolve(where);
  const settings = join(folder, 'options.json');
  if (action === 'init') {
    const isTestBuild = rest.includes('--test-build');
    const program = isTestBuild ? await buildTestServer(process.cwd()) : resolve('dist/sidelog.cjs');
    const common = { folder, program, isTestBuild, ...(rest.includes('--smallest-limits') ? SMALLEST_LIMITS : {}) };
    const options = rest.includes('--cluster') ? { ...common, ports: await freePorts() } : { ...common, tls: !rest.includes('--no-tls'), isGuarded: rest.includes('--guarded') };
    const server = serverOf(options);
    writeFileSync(settings, JSON.stringify(options));
    await server.start();
    const command = (name: HookName): string[] => [process.execPath, resolve('build/conformance/target.mjs'), name, folder, 'node={node}', ...(VARS[name] ?? [])];
    const hooks = Object.fromEntries(HOOK_NAMES.filter((name) => server.has(name)).map((name) => [name, command(name)]));
    writeFileSync(join(folder, 'target.json'), `${JSON.stringify(server.manifest(hooks), null, 1)}\n`);
    process.stdout.write(`${join(folder, 'target.json')}\n`);
    return;
  }
  if (!existsSync(settings)) throw new Error(`${folder} was not made by init`);
  const server = serverOf(JSON.parse(readFileSync(settings, 'utf8')) as OwnServerOptions | OwnClusterOptions);
  if (action === 'end') return server.destroy();
  const vars = Object.fromEntries(rest.map((word) => word.split('=') as [string, string]));
  process.stdout.write(`${JSON.stringify(await server.run(action as HookName, vars))}\n`);
}

endInOrder(1);
main(process.argv.slice(2)).catch((error: unknown) => {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exit(1);
});

