// Lets a script that has no build step import a TypeScript file of the tests.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';

/** Bundles `test/NAME.ts` into `build/NAME.mjs`, and resolves with its exports. */
export async function importBundled(source) {
  const outfile = resolve(source.replace(/^test\/(.*)\.ts$/, 'build/$1.mjs'));
  await build({
    entryPoints: [source],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    sourcemap: 'linked',
    define: { __SIDELOG_VERSION__: '"test"' },
    logLevel: 'warning',
  });
  process.setSourceMapsEnabled(true);
  return import(pathToFileURL(outfile));
}
