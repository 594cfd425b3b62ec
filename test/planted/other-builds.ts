// These sources as a later or an earlier build, to run beside the one that ships.
import { join } from 'node:path';
import { build } from 'esbuild';
import { temporaryFolder } from '../support/sidecar.ts';
import { planting } from './plant.ts';

/** The build "next", which understands one version more. Resolves with the command that runs it. */
export function nextBuild(): Promise<string[]> {
  return buildWith('next', { MAX: '1 +' });
}

/** The build "former", which understands versions up to 6, and never raises one. */
export function formerBuild(): Promise<string[]> {
  return buildWith('former', { MAX: '6 ||', MIN: '1 ||' });
}

/** Each prefix is put before the value of its `ACTIVE_VERSION_` constant. */
async function buildWith(version: string, prefixes: Record<string, string>): Promise<string[]> {
  const outfile = join(temporaryFolder(), `${version}.cjs`);
  const patches = Object.entries(prefixes).map(([name, prefix]) => {
    const find = `const ACTIVE_VERSION_${name} =`;
    return { file: 'src/catalog/types.ts', find, replace: `${find} ${prefix}` };
  });
  await build({
    entryPoints: ['src/main.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    plugins: [planting(patches)],
    define: { __SIDELOG_VERSION__: JSON.stringify(version) },
    logLevel: 'error',
  });
  return [process.execPath, outfile];
}
