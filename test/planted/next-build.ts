// A sidelog of the future, to run beside the one that ships.
import { join } from 'node:path';
import { build } from 'esbuild';
import { temporaryFolder } from '../support/sidecar.ts';
import { planting } from './plant.ts';

/** These sources as the build "next", which understands one version more. Resolves with the command that runs it. */
export async function nextBuild(): Promise<string[]> {
  const outfile = join(temporaryFolder(), 'next.cjs');
  const plugins = [planting([{ file: 'src/catalog/types.ts', find: 'const ACTIVE_VERSION_MAX =', replace: 'const ACTIVE_VERSION_MAX = 1 +' }])];
  await build({ entryPoints: ['src/main.ts'], outfile, bundle: true, platform: 'node', plugins, define: { __SIDELOG_VERSION__: '"next"' }, logLevel: 'error' });
  return [process.execPath, outfile];
}
